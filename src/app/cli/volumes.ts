/** `roomfence volumes`: each VM's claims, DRBD resources and replicas, with the next step. */
import { inColumns } from '../../report/conditions/columns.ts'
import { progressText, resyncText } from '../../report/resync-text.ts'
import type { Replica } from '../../report/volume-steps.ts'
import type { SiteVolumes, Volume } from '../../report/volumes.ts'
import { type AnswerOptions, answerAndPrint, askAgent } from './read-agent.ts'

const NAMES = {
  current: [],
  outdated: ['No API server answers, so these are the VMs and claims that were last seen. The replicas are current.'],
  unread: ['This agent has not read the VMs, so it knows only the DRBD resources.'],
} as const

/** A name may be that of a VM or a claim, with or without its namespace, or that of a resource. */
export function selected(site: SiteVolumes, name: string): SiteVolumes {
  const isNamed = ({ vm, claim, resource }: Volume): boolean =>
    [vm, claim, resource].some((one) => one === name || one.endsWith(`/${name}`))
  return name === '' ? site : { ...site, volumes: site.volumes.filter(isNamed) }
}

const detailOf = ({ isWriter, isFrozen, isFenced, resync }: Replica): string =>
  [isWriter && (isFrozen ? 'writer, FROZEN' : 'writer'), isFenced && 'fenced', resync && progressText(resync)].filter(Boolean).join(', ')

function rowsOf({ vm, claim, resource, replicas }: Volume): readonly (readonly string[])[] {
  const names = [vm, vm === '' ? claim : claim.replace(/.*\//, ''), resource].map((name) => name || '-')
  if (replicas.length === 0) return [[...names, '-', '-', 'unknown', 'no node reports a DRBD resource for it']]
  return replicas.map((one, index) => [...(index === 0 ? names : ['', '', '']), one.node, one.room || '-', one.verdict, detailOf(one)])
}

/** Volumes with the same step are named together. */
function stepLines(volumes: readonly Volume[]): readonly string[] {
  const open = volumes.flatMap(({ step, vm, resource }) => (step ? [{ ...step, name: vm === '' ? resource : `${vm} (${resource})` }] : []))
  return [...Map.groupBy(open, ({ reason, next }) => `${reason}\n    next: ${next}`)].map(
    ([text, group]) => `  - ${group.map(({ name }) => name).join(', ')}: ${text}`,
  )
}

export function volumesText({ node, names, volumes, resync }: SiteVolumes, name = ''): string {
  const steps = stepLines(volumes)
  const none =
    name === ''
      ? `${node} knows no DRBD volume and no VM with a claim.`
      : `${node} knows no VM, claim or DRBD resource named ${name}. ${names === 'current' ? '' : 'For a VM that is off, name one of its claims. '}To list all: roomfence volumes`
  const table = inColumns([['VM', 'CLAIM', 'RESOURCE', 'NODE', 'ROOM', 'REPLICA', 'DETAIL'], ...volumes.flatMap(rowsOf)])
  const paragraphs = [
    NAMES[names],
    volumes.length === 0 ? [none] : table,
    resync ? [`In the whole site, ${resyncText(resync)}`] : [],
    steps,
    steps.some((step) => step.includes('kubectl'))
      ? ['Run commands with kubectl on a workstation. They need an API server. Without one: docs/drbd-repairs.md, "Where the tools are"']
      : [],
  ]
  return `${paragraphs.flatMap((lines) => (lines.length === 0 ? [] : [lines.join('\n')])).join('\n\n')}\n`
}

/** @returns the exit code, which is 1 for a name that the agent does not know */
export const runVolumes = async (name: string, { config, output }: AnswerOptions): Promise<number> =>
  answerAndPrint(
    async () => selected((await askAgent(config, '/volumes')) as SiteVolumes, name),
    output,
    (site) => volumesText(site, name),
    ({ volumes }) => (name !== '' && volumes.length === 0 ? 1 : 0),
  )
