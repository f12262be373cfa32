/** The DRBD checks of `roomfence check --pre`, based on LINSTOR's configuration. Pure. */
import { firstNames } from '../../consensus/protocol/reasons.ts'
import { type CheckFinding, type CheckLine, fail, warn, when } from '../conditions/check-line.ts'
import { RUN_PIRAEUS } from './piraeus-lines.ts'

export interface Replica {
  readonly node: string
  /** It holds data, or will soon. */
  readonly hasData: boolean
  readonly isTieBreaker: boolean
  /** DRBD's disk state, if the satellite reports one. */
  readonly disk?: string | undefined
}

export interface DrbdResource {
  readonly name: string
  readonly group: string
  /** The node labels across which the resource group spreads new replicas. */
  readonly spreadBy: readonly string[]
  /** How many replicas its group asks for. */
  readonly placeCount: number
  /** Its StorageClass has a `layerList` without DRBD. */
  readonly isWithoutDrbd?: boolean
  /** LINSTOR's balance task deletes replicas beyond that count. */
  readonly isBalanced: boolean
  /** Otherwise LINSTOR turns quorum on as soon as a third node attaches. */
  readonly isQuorumFixed: boolean
  /** Set on the resource itself, as linstor-csi does for a live migration. */
  readonly allowsTwoPrimaries?: boolean
  readonly replicas: readonly Replica[]
  /** The effective option, from the resource, its group or the cluster. */
  readonly optionOf: (name: string) => string | undefined
  /** The effective option on the connection between two nodes. */
  readonly connectionOptionOf: (name: string, nodes: readonly [string, string]) => string | undefined
}

interface LinstorNode {
  readonly name: string
  /** Whether its replicas are being removed permanently. */
  readonly isGivenUp: boolean
  /** Set on the node itself, by their names without `DrbdOptions/`. */
  readonly options: Readonly<Record<string, string>>
}

export interface Linstor {
  /** Why LINSTOR could not be read. There are no resources in that case. */
  readonly problem: string | undefined
  readonly resources: readonly DrbdResource[]
  readonly nodes: readonly LinstorNode[]
  /** The controller sets freeze mode, also for volumes that do not exist yet. */
  readonly isFreezing?: boolean
  /** Satellites outside the hosts' network: DRBD's connections end with their pods. */
  readonly podNetwork: readonly string[]
}

export type OddVolume = { readonly volume: string } & (
  | { readonly kind: 'unknown-form'; readonly unknown: string }
  /** The node rebooted before its pod was deleted. The kubelet cannot unmount the volume, and keeps its back-off for the next mount. */
  | { readonly kind: 'stale-in-kubelet'; readonly node: string }
)

export interface Stored {
  readonly oddVolumes?: readonly OddVolume[]
  /** The resources that are attached to several nodes, as in a live migration. Absent if attachments could not be read. */
  readonly attachedTwice?: ReadonlySet<string>
  readonly roomLabel: string
  /** The room of each node. */
  readonly rooms: ReadonlyMap<string, string>
  /** Undefined if LINSTOR is absent or was not queried. */
  readonly linstor: Linstor | undefined
}

const MAX_LISTED = 3

interface Problem {
  readonly resource: string
  readonly finding: CheckFinding
}

/** Resources with the same finding are named together. */
const together = (problems: readonly Problem[]): readonly CheckFinding[] =>
  [...Map.groupBy(problems, ({ finding }) => `${finding.reason}\n${finding.next}`).values()].flatMap((ones) => {
    const [first] = ones
    if (!first) return []
    const names = ones.map(({ resource }) => resource)
    return [{ ...first.finding, reason: `${firstNames(names, MAX_LISTED)}: ${first.finding.reason}` }]
  })

type Judge = (resource: DrbdResource, rooms: Stored['rooms'], roomLabel: string) => readonly CheckFinding[]

/** A check that needs LINSTOR's answers. Without them it warns, because nothing is known. */
const linstorLine = (claim: string, findings: (linstor: Linstor, stored: Stored) => readonly CheckFinding[]): CheckLine<Stored> => ({
  group: 'storage',
  claim,
  findings: (stored) => {
    if (stored.linstor === undefined) return []
    return stored.linstor.problem === undefined ? findings(stored.linstor, stored) : [warn('not checked', 'add --linstor URL')]
  },
})

/** A check of each resource. */
const line = (claim: string, judge: Judge): CheckLine<Stored> => ({
  detail: ({ linstor }) => (linstor?.resources.length === 0 ? 'there is no volume yet' : ''),
  ...linstorLine(claim, ({ resources }, { rooms, roomLabel }) =>
    together(resources.flatMap((resource) => judge(resource, rooms, roomLabel).map((finding) => ({ resource: resource.name, finding })))),
  ),
})

/** linstor-csi takes a fast failover for a live migration, and then leaves the option on. */
function twoPrimaries({ resources }: Linstor, { attachedTwice }: Stored): readonly CheckFinding[] {
  const names = resources.filter(({ name, allowsTwoPrimaries }) => allowsTwoPrimaries && !attachedTwice?.has(name)).map(({ name }) => name)
  const unset = 'linstor resource-definition drbd-options --unset-allow-two-primaries'
  const command = names.length === 1 ? `${unset} ${names.join()}` : `for volume in ${names.join(' ')}; do ${unset} $volume; done`
  return when(names.length > 0, () =>
    warn(
      `${firstNames(names, MAX_LISTED)}: allow-two-primaries is on, so DRBD would not refuse a second writer`,
      attachedTwice === undefined ? `unless a live migration is under way: ${command}` : command,
    ),
  )
}

const nodeFindings = ({ name, isGivenUp, options }: LinstorNode): readonly CheckFinding[] => [
  ...when(isGivenUp, () =>
    warn(
      `${name} gets no replica, and loses those that it had: it was evicted or evacuated`,
      `when it is well: linstor node restore ${name}`,
    ),
  ),
  ...['AutoEvictAllowEviction', 'auto-diskful']
    .filter((option) => !['false', ''].includes(options[option]?.toLowerCase() ?? ''))
    .map((option) =>
      warn(
        `${option} is set on ${name} itself: its replicas change while a room is lost`,
        `linstor node set-property ${name} DrbdOptions/${option}`,
      ),
    ),
]

const oddFinding = (odd: OddVolume): CheckFinding =>
  odd.kind === 'unknown-form'
    ? warn(`${odd.unknown} is unknown to roomfence, so its pods wait for the slowest proof`, 'upgrade roomfence, or report this form')
    : warn(
        `the kubelet of ${odd.node} lists it as in use without a VolumeAttachment, which can delay a failover to that node by minutes`,
        `unless a pod is starting or stopping there now, restart the kubelet of ${odd.node}`,
      )

const withData = ({ replicas }: Pick<DrbdResource, 'replicas'>): readonly string[] =>
  replicas.filter(({ hasData }) => hasData).map(({ node }) => node)

const spreadCommand = ({ group }: Pick<DrbdResource, 'group'>, roomLabel: string): string =>
  `linstor resource-group modify ${group} --place-count 2 --replicas-on-different topology/${roomLabel}`

type Pair = readonly [string, string]

/** A VM may attach without a disk on any node, so each replica can get a connection to each node. */
function pairsOf(resource: DrbdResource, rooms: Stored['rooms'], isAcross: boolean): readonly Pair[] {
  const pairs = withData(resource).flatMap((a) => [...rooms.keys()].map((b): Pair => [a, b]))
  return pairs.filter(([a, b]) => a !== b && (rooms.get(a) !== rooms.get(b)) === isAcross)
}

const DEFAULTS: Readonly<Record<string, string>> = { fencing: 'dont-care', protocol: 'C' }

/** The first value of a network option on these connections that is not `wanted`. */
const otherValue = ({ connectionOptionOf }: DrbdResource, pairs: readonly Pair[], option: string, wanted: string): string | undefined =>
  pairs.map((pair) => connectionOptionOf(`Net/${option}`, pair) ?? DEFAULTS[option] ?? 'not set').find((value) => value !== wanted)

const FREEZING = 'resource-and-stonith'

const setOnController = (option: string, value: string): string =>
  `set DrbdOptions/${option}=${value} on the controller, and remove other values from groups, definitions and node connections: docs/install.md`

const wrongOptions = (
  resource: DrbdResource,
  pairs: readonly Pair[],
  wanted: Readonly<Record<string, string>>,
  verb: string,
): readonly CheckFinding[] =>
  Object.entries(wanted).flatMap(([option, value]) => {
    const found = otherValue(resource, pairs, option, value)
    return when(found !== undefined, () => warn(`${option} is ${found}, ${verb} ${value}`, setOnController(`Net/${option}`, value)))
  })

const usesFreezeMode = (resource: DrbdResource, rooms: Stored['rooms']): boolean =>
  pairsOf(resource, rooms, true).some((pair) => resource.connectionOptionOf('Net/fencing', pair) === FREEZING)

export const linstorLines: readonly CheckLine<Stored>[] = [
  {
    group: 'storage',
    claim: 'LINSTOR says how its volumes are configured',
    findings: ({ linstor, oddVolumes = [] }) => [
      ...(linstor?.problem === undefined
        ? []
        : [
            warn(
              linstor.problem,
              'give its address with --linstor, as apiTLS and an external controller need: docs/integrations/linstor.md, "Check"',
            ),
          ]),
      ...together(oddVolumes.map((odd) => ({ resource: odd.volume, finding: oddFinding(odd) }))),
    ],
  },
  line('LINSTOR calls its nodes as Kubernetes does', (resource, rooms) => {
    const unknown = resource.replicas.map(({ node }) => node).filter((node) => !rooms.has(node))
    return when(unknown.length > 0, () => fail(`${unknown.join(', ')} is no Node with a room`, 'write its name into drbd.peerNames'))
  }),
  line('every volume has a replica in each room', (resource, rooms, roomLabel) => {
    if (resource.isWithoutDrbd)
      return [warn('it has no DRBD layer, so its pods never fail over', 'move the data to a StorageClass whose layerList has drbd')]
    const inRooms = new Set(withData(resource).flatMap((node) => rooms.get(node) ?? []))
    return when(inRooms.size < new Set(rooms.values()).size, () =>
      warn(
        `replicas in ${[...inRooms].join(', ') || 'no room'} alone`,
        `first ${spreadCommand(resource, roomLabel)}, and create no more volumes from its StorageClass, or LINSTOR deletes the new replica; then linstor resource create NODE VOLUME`,
      ),
    )
  }),
  linstorLine('new volumes get a replica in each room', ({ nodes, resources }, { roomLabel }) => {
    // A label that no node has does not constrain placement.
    const isSpreading = (label: string): boolean => label.endsWith(roomLabel) && nodes.some(({ options }) => options[label] !== undefined)
    const careless = resources.filter(({ spreadBy, placeCount }) => placeCount < 2 || !spreadBy.some(isSpreading))
    const groups = [...new Set(careless.map(({ group }) => group))]
    return careless
      .slice(0, 1)
      .map((first) =>
        warn(
          `${firstNames(groups, MAX_LISTED)}: this resource group may put all replicas of a new volume into one room`,
          `replace its StorageClass by one with placementCount: "2" and replicasOnDifferent: ${roomLabel}; then ${spreadCommand(first, roomLabel)}`,
        ),
      )
  }),
  line('every replica is UpToDate', ({ replicas }) =>
    replicas
      .filter(({ hasData, disk }) => hasData && disk !== 'UpToDate')
      .map(({ node, disk }) =>
        warn(
          disk === undefined ? `LINSTOR does not know the replica on ${node}` : `the replica on ${node} is ${disk}`,
          'drbdadm status, on that node: without it the loss of the other room costs data',
        ),
      ),
  ),
  line('LINSTOR neither adds nor gives up replicas by itself', ({ optionOf, ...resource }, _, roomLabel) => [
    ...when(resource.isBalanced && withData(resource).length > resource.placeCount, () =>
      warn(
        `the balance task deletes replicas beyond the place count of ${resource.placeCount}, possibly a room's only one`,
        `${spreadCommand(resource, roomLabel)}, or linstor controller set-property BalanceResourcesEnabled false`,
      ),
    ),
    ...when(optionOf('AutoEvictAllowEviction')?.toLowerCase() === 'true', () =>
      warn(
        'it gives up replicas of a lost room after a time (AutoEvictAllowEviction)',
        'linstor controller set-property DrbdOptions/AutoEvictAllowEviction false',
      ),
    ),
    ...when(optionOf('auto-diskful') !== undefined, () =>
      warn('it makes new replicas on survivors while a room is lost (auto-diskful)', 'unset DrbdOptions/auto-diskful where it is set'),
    ),
  ]),
  linstorLine('LINSTOR has evicted no node, and cannot evict one', ({ nodes }) => nodes.flatMap(nodeFindings)),
  linstorLine('no volume allows two Primaries outside a live migration', twoPrimaries),
  line('every volume has freeze mode between the rooms', (resource, rooms) =>
    wrongOptions(resource, pairsOf(resource, rooms, true), { fencing: FREEZING, protocol: 'C' }, 'must be'),
  ),
  linstorLine('new volumes get freeze mode', ({ isFreezing, resources }, { rooms }) =>
    when(isFreezing === false && !resources.some((resource) => usesFreezeMode(resource, rooms)), () =>
      warn('freeze mode is off', 'turn it on once the agents are armed: step 7 of docs/install.md'),
    ),
  ),
  line('freeze mode also covers connections inside a room', (resource, rooms) =>
    when(usesFreezeMode(resource, rooms) && otherValue(resource, pairsOf(resource, rooms, false), 'fencing', FREEZING) !== undefined, () =>
      warn('a VM on a node without a replica can leave the replica in its own room behind', setOnController('Net/fencing', FREEZING)),
    ),
  ),
  line("DRBD's quorum is off", (resource, rooms) => {
    const { replicas, optionOf, isQuorumFixed } = resource
    const quorum = optionOf('Resource/quorum') ?? 'off'
    const breaker = replicas.find(({ isTieBreaker }) => isTieBreaker)
    const where = breaker ? `, with the tie-breaker in ${rooms.get(breaker.node) ?? 'no room'}` : ''
    // With neither quorum nor fencing, drbd-reactor no longer moves an NFS export.
    const next = usesFreezeMode(resource, rooms)
      ? 'set DrbdOptions/Resource/quorum=off on the controller. LINSTOR up to 1.30 needs more: docs/integrations/linstor.md, "Older versions"'
      : 'keep quorum until you turn freeze mode on, and then change both together: docs/install.md'
    if (quorum !== 'off') return [warn(`quorum is ${quorum}${where}: without that room, the other room's writers wait for the fence`, next)]
    return when(!isQuorumFixed, () => warn('quorum is automatic: LINSTOR turns it on at the next diskless attach', next))
  }),
  line('DRBD notices a lost peer within a second, and reconnects by itself', (resource, rooms) => {
    const option = 'Resource/on-suspended-primary-outdated'
    const found = resource.optionOf(option) ?? 'not set'
    return [
      ...wrongOptions(resource, pairsOf(resource, rooms, true), { 'ping-int': '1', 'rr-conflict': 'retry-connect' }, 'better'),
      ...when(found !== 'force-secondary', () =>
        warn(`on-suspended-primary-outdated is ${found}, better force-secondary`, setOnController(option, 'force-secondary')),
      ),
    ]
  }),
  {
    group: 'storage',
    claim: "DRBD uses the hosts' network",
    findings: ({ linstor, rooms }) => {
      if (linstor === undefined || linstor.podNetwork.length === 0) return []
      const reason = `${firstNames(linstor.podNetwork, MAX_LISTED)} ${linstor.podNetwork.length === 1 ? 'uses' : 'use'} the pod network`
      const next = `give the satellites hostNetwork: true; ${RUN_PIRAEUS}`
      return linstor.isFreezing === true || linstor.resources.some((resource) => usesFreezeMode(resource, rooms))
        ? [fail(`${reason} in freeze mode: every satellite restart freezes the writers`, next)]
        : [warn(`${reason}: replication stops at every satellite restart`, next)]
    },
  },
]
