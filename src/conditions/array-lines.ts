/** Lines of `roomfence check` about storages that choose by themselves which room goes on after a cut. Pure. */
import { type CheckFinding, type CheckLine, fail, type Known, warn } from './check-line.ts'

type ArraySite = Known['arrays'][number]

const PAGE = 'docs/storage-hooks.md, "Arrays with Metro volumes"'

/** Of each driver that the configuration names. */
export const arraySites = (byDriver: Readonly<Record<string, string>>, preferred: Readonly<Record<string, string>>): readonly ArraySite[] =>
  [...new Set([...Object.keys(byDriver), ...Object.keys(preferred)])].map((driver) => ({ driver, prefers: preferred[driver] }))

export const arrayLines: readonly CheckLine[] = [
  {
    group: 'storage',
    claim: 'each array with Metro volumes prefers the same room as roomfence',
    findings: ({ arrays, state: { durable } }) => {
      const { membership } = durable
      return membership ? arrays.flatMap((array) => siteFindings(array, membership.preferredRoom)) : []
    },
  },
]

function siteFindings({ driver, prefers }: ArraySite, ours: string): readonly CheckFinding[] {
  if (prefers === ours || prefers === 'none') return []
  if (prefers === undefined)
    return [
      warn(
        `nobody has said which room the storage of ${driver} prefers after a cut; roomfence prefers ${ours}`,
        `storageHooks.preferredRooms in the configuration: the room, or none; ${PAGE}`,
      ),
    ]
  return [
    fail(
      `the array of ${driver} prefers ${prefers}, and roomfence ${ours}: after a cut VMs may start where their disks refuse writes`,
      `make ${ours} the preferred site in the array; ${PAGE}`,
    ),
  ]
}
