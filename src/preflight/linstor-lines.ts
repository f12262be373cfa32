/** Lines of `roomfence check --pre` about DRBD, resource by resource, as LINSTOR is configured: before any agent can ask the kernel. Pure. */
import { firstNames } from '../protocol/first-names.ts'
import { type CheckFinding, type CheckLine, fail, warn, when } from '../conditions/check-line.ts'

export interface Replica {
  readonly node: string
  /** It holds data, or will soon. */
  readonly hasData: boolean
  readonly isTieBreaker: boolean
  /** DRBD's words for its disk; undefined: its satellite does not say. */
  readonly disk?: string | undefined
}

export interface DrbdResource {
  readonly name: string
  readonly group: string
  /** Labels of nodes in which the replicas of new volumes of its group differ. */
  readonly spreadBy: readonly string[]
  readonly replicas: readonly Replica[]
  /** The option in force: of the resource, its group, or the cluster. */
  readonly optionOf: (name: string) => string | undefined
  /** The same on the connection of two nodes. */
  readonly connectionOptionOf: (name: string, nodes: readonly [string, string]) => string | undefined
}

interface LinstorNode {
  readonly name: string
  /** It lost its replicas for good, or is to lose them. */
  readonly isGivenUp: boolean
  /** Set on the node itself, by their names without `DrbdOptions/`. */
  readonly options: Readonly<Record<string, string>>
}

export interface Linstor {
  /** Why it says nothing; then there are no resources. */
  readonly problem: string | undefined
  readonly resources: readonly DrbdResource[]
  readonly nodes: readonly LinstorNode[]
  /** Satellites outside the hosts' network: DRBD's connections end with their pods. */
  readonly podNetwork: readonly string[]
}

export interface Stored {
  readonly roomLabel: string
  /** By node. */
  readonly rooms: ReadonlyMap<string, string>
  /** Undefined: there is no LINSTOR, or nobody asked it. */
  readonly linstor: Linstor | undefined
}

const NAMED = 3
const FREEZE_PAGE = 'docs/linstor.md'

interface Problem {
  readonly resource: string
  readonly finding: CheckFinding
}

/** Resources that have the same to say are named together. */
const together = (problems: readonly Problem[]): readonly CheckFinding[] =>
  [...Map.groupBy(problems, ({ finding }) => `${finding.reason}\n${finding.next}`).values()].flatMap((ones) => {
    const [first] = ones
    if (!first) return []
    const names = ones.map(({ resource }) => resource)
    return [{ ...first.finding, reason: `${firstNames(names, NAMED)}: ${first.finding.reason}` }]
  })

type Judge = (resource: DrbdResource, rooms: Stored['rooms']) => readonly CheckFinding[]

const line = (claim: string, judge: Judge): CheckLine<Stored> => ({
  group: 'storage',
  claim,
  findings: ({ linstor, rooms }) =>
    together(
      (linstor?.resources ?? []).flatMap((resource) => judge(resource, rooms).map((finding) => ({ resource: resource.name, finding }))),
    ),
})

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

const withData = ({ replicas }: DrbdResource): readonly string[] => replicas.filter(({ hasData }) => hasData).map(({ node }) => node)

/** Pairs of replicas in different rooms: each has a connection that must freeze. */
function pairsAcross(resource: DrbdResource, rooms: Stored['rooms']): readonly (readonly [string, string])[] {
  const nodes = withData(resource)
  return nodes.flatMap((a, index) => nodes.slice(index + 1).flatMap((b) => (rooms.get(a) === rooms.get(b) ? [] : [[a, b] as const])))
}

export const linstorLines: readonly CheckLine<Stored>[] = [
  {
    group: 'storage',
    claim: 'LINSTOR says how its volumes are configured',
    findings: ({ linstor }) =>
      linstor?.problem === undefined ? [] : [warn(linstor.problem, 'roomfence status says it for each volume, once agents run')],
  },
  line('LINSTOR calls its nodes as Kubernetes does', (resource, rooms) => {
    const unknown = resource.replicas.map(({ node }) => node).filter((node) => !rooms.has(node))
    return when(unknown.length > 0, () => fail(`${unknown.join(', ')} is no Node with a room`, 'write its name into drbd.peerNames'))
  }),
  line('every volume has a replica in each room', (resource, rooms) => {
    const inRooms = new Set(withData(resource).flatMap((node) => rooms.get(node) ?? []))
    return when(inRooms.size < new Set(rooms.values()).size, () =>
      warn(
        `replicas in ${[...inRooms].join(', ') || 'no room'} alone`,
        'replicasOnDifferent: topology.kubernetes.io/zone in its StorageClass; then a second replica: linstor resource create',
      ),
    )
  }),
  {
    group: 'storage',
    claim: 'new volumes get a replica in each room',
    findings: ({ linstor, roomLabel }) => {
      // Replicas differ anywhere in a label that no node has.
      const isSpreading = (label: string): boolean =>
        label.endsWith(roomLabel) && linstor?.nodes.some(({ options }) => options[label] !== undefined) === true
      const careless = (linstor?.resources ?? []).filter(({ spreadBy }) => !spreadBy.some(isSpreading))
      const groups = [...new Set(careless.map(({ group }) => group))]
      return when(groups.length > 0, () =>
        warn(
          `${firstNames(groups, NAMED)}: this resource group may put all replicas of a new volume into one room`,
          `replicasOnDifferent: ${roomLabel} in its StorageClass; linstor resource-group modify ${groups[0]} --replicas-on-different topology/${roomLabel}`,
        ),
      )
    },
  },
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
  line('LINSTOR neither adds nor gives up replicas by itself', ({ optionOf }) => [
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
  {
    group: 'storage',
    claim: 'LINSTOR has given up no node, and may not',
    findings: ({ linstor }) => (linstor?.nodes ?? []).flatMap(nodeFindings),
  },
  line('every volume has freeze mode between the rooms', (resource, rooms) => {
    const wrong = pairsAcross(resource, rooms).map((pair) => resource.connectionOptionOf('Net/fencing', pair) ?? 'dont-care')
    const found = wrong.find((value) => value !== 'resource-and-stonith')
    return when(found !== undefined, () => warn(`fencing is ${found}, must be resource-and-stonith`, FREEZE_PAGE))
  }),
  line("DRBD's quorum is off", ({ group, replicas, optionOf }, rooms) => {
    const quorum = optionOf('Resource/quorum') ?? 'off'
    const breaker = replicas.find(({ isTieBreaker }) => isTieBreaker)
    const where = breaker ? `, with the tie-breaker in ${rooms.get(breaker.node) ?? 'no room'}` : ''
    return when(quorum !== 'off', () =>
      warn(
        `quorum is ${quorum}${where}: without that room the writers of the other one stand still until the fence`,
        `linstor resource-group drbd-options --quorum off ${group}`,
      ),
    )
  }),
  line('DRBD notices a lost peer within a second, and reconnects by itself', ({ optionOf }) => {
    const wanted = { 'Net/ping-int': '1', 'Net/rr-conflict': 'retry-connect', 'Resource/on-suspended-primary-outdated': 'force-secondary' }
    return Object.entries(wanted).flatMap(([name, value]) =>
      when(optionOf(name) !== value, () =>
        warn(`${name.replace(/.*\//, '')} is ${optionOf(name) ?? 'not set'}, better ${value}`, FREEZE_PAGE),
      ),
    )
  }),
  {
    group: 'storage',
    claim: "DRBD uses the hosts' network",
    findings: ({ linstor }) => {
      const satellites = linstor?.podNetwork ?? []
      return when(satellites.length > 0, () =>
        warn(
          `${satellites.slice(0, NAMED).join(', ')} uses the pod network: DRBD's connections end with that pod`,
          'LinstorSatelliteConfiguration: spec.podTemplate.spec.hostNetwork: true',
        ),
      )
    },
  },
]
