/** Lines of `roomfence check --pre` about Longhorn, which has no fence of its own (docs/integrations/storage-hooks.md, "Longhorn"). Pure. */
import { firstNames } from '../../consensus/protocol/reasons.ts'
import { type CheckFinding, type CheckLine, fail, warn, when } from '../conditions/check-line.ts'

export interface LonghornSettings {
  /** Missing settings have their defaults. */
  readonly settings: Readonly<Record<string, string>>
  /** The node of each replica, or an empty string if the replica failed or is unscheduled. */
  readonly nodesByVolume: ReadonlyMap<string, readonly string[]>
  /** Volumes that may have all replicas in one room, whatever the setting says. */
  readonly careless: readonly string[]
  /** Volumes that a share manager serves, to many nodes at once. */
  readonly shared: readonly string[]
  /** The nodes of each migratable volume that is attached to two. */
  readonly attachedTwice: ReadonlyMap<string, readonly string[]>
}

interface Subject {
  readonly longhorn: LonghornSettings | undefined
  /** The room of each node. */
  readonly rooms: ReadonlyMap<string, string>
}

const NAMED = 5

/** Volumes whose replicas are all in one room. */
function inOneRoom({ nodesByVolume }: LonghornSettings, rooms: ReadonlyMap<string, string>): readonly string[] {
  const isInOne = (nodes: readonly string[]): boolean => new Set(nodes.flatMap((node) => rooms.get(node) ?? [])).size < 2
  return [...nodesByVolume].filter(([, nodes]) => isInOne(nodes)).map(([volume]) => volume)
}

/** Some settings have a value for each data engine: `{"v1":"true","v2":"false"}`. */
const isTrue = (value: string): boolean => value === 'true' || (value.startsWith('{') && value.includes('"true"'))

function settingFindings({ settings, careless }: LonghornSettings): readonly CheckFinding[] {
  const isOn = (name: string, isByDefault: boolean): boolean => isTrue(settings[name] ?? String(isByDefault))
  return [
    ...when(isOn('rwx-volume-fast-failover', false), () =>
      fail(
        'Longhorn moves its share managers after 7 s without a proof that the old one has stopped (rwx-volume-fast-failover)',
        'set it to false',
      ),
    ),
    ...when(isOn('replica-zone-soft-anti-affinity', true), () =>
      warn(
        'Longhorn may put all replicas of a volume into one room (replica-zone-soft-anti-affinity)',
        'set it to false, with a replica for each room in the StorageClass',
      ),
    ),
    ...when(careless.length > 0, () =>
      warn(
        `${firstNames(careless, NAMED)}: Longhorn may put all replicas into one room, whatever its setting says`,
        'replicaZoneSoftAntiAffinity: ignored, in the volume and in its StorageClass',
      ),
    ),
    ...when(isOn('auto-salvage', true), () =>
      warn(
        'Longhorn may start a volume from an old replica when the newest one is in the lost room (auto-salvage)',
        'set it to false, or delete no VolumeAttachment by hand while a room is lost',
      ),
    ),
  ]
}

export const longhornLines: readonly CheckLine<Subject>[] = [
  {
    group: 'storage',
    claim: "Longhorn's settings suit two rooms",
    findings: ({ longhorn }) => (longhorn ? settingFindings(longhorn) : []),
  },
  {
    group: 'storage',
    claim: 'every Longhorn volume has a replica in each room',
    findings: ({ longhorn, rooms }) => {
      const found = longhorn ? inOneRoom(longhorn, rooms) : []
      return when(found.length > 0, () =>
        fail(
          `${found.length} are in one room alone: ${found.slice(0, NAMED).join(', ')}`,
          'replica-zone-soft-anti-affinity: false, then more replicas; docs/integrations/storage-hooks.md, "Longhorn"',
        ),
      )
    },
  },
  {
    group: 'storage',
    claim: 'Longhorn moves nothing without a proof',
    findings: ({ longhorn }) => {
      const shared = longhorn?.shared ?? []
      return when(shared.length > 0, () =>
        warn(
          `${firstNames(shared, NAMED)}: about a minute after the loss of its node Longhorn moves the share manager, which may still write`,
          'where pods need not share it: ReadWriteOnce, or migratable for VMs; docs/integrations/storage-hooks.md, "Which replica is used"',
        ),
      )
    },
  },
  {
    group: 'storage',
    claim: 'no Longhorn volume is left attached to two nodes',
    findings: ({ longhorn }) =>
      [...(longhorn?.attachedTwice ?? [])]
        .slice(0, NAMED)
        .map(([volume, nodes]) =>
          warn(
            `${volume} is attached to ${nodes.join(' and ')}: once it is detached there, Longhorn attaches it nowhere until one of both is left`,
            'if its VM is not migrating just now: delete the VolumeAttachment of the node on which it does not run',
          ),
        ),
  },
]
