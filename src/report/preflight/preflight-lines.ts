/** The checks of `roomfence check --pre`, which use the API server only. Pure. */
import { firstNames } from '../../consensus/protocol/reasons.ts'
import { type ControlPlaneFacts, controlPlaneProblems } from '../../domain/failover/capacity/control-plane.ts'
import type { NodeView } from '../../lib/kubernetes/resources.ts'
import { type CheckFinding, type CheckLine, fail, warn, when } from '../conditions/check-line.ts'
import { linstorLines, type Stored } from './linstor-lines.ts'
import { longhornLines } from './longhorn-lines.ts'
import { medik8sLines } from './medik8s-lines.ts'
import { neighbourLines, type Neighbours } from './neighbour-lines.ts'
import { piraeusLines, type WithPiraeus } from './piraeus-lines.ts'
import { type Placement, placementLines } from './placement-lines.ts'

export interface ClusterNode extends NodeView {
  /** Empty if the Node does not report it. */
  readonly kernel: string
  readonly architecture: string
  readonly isKept: boolean
  readonly hasMachine?: boolean
}

export interface Cluster extends Neighbours, Stored, Placement, WithPiraeus {
  readonly roomLabel: string
  readonly nodes: readonly ClusterNode[]
  readonly pods: Neighbours['pods']
  /** `namespace/name` of pods that would find no node, by the room that is lost; undefined: not counted. */
  readonly unplaced: ReadonlyMap<string, readonly string[]> | undefined
  /** Absent if the pods were not read, as in `roomfence init`, which must not depend on it. */
  readonly controlPlane?: Pick<ControlPlaneFacts, 'found' | 'stated' | 'hasTakeover'>
  /** What a failover may need, and would lose with a room. */
  readonly dependencies?: readonly { readonly room: string; readonly reason: string; readonly next: string }[]
}

const OLDEST_KERNEL = [5, 14] as const

const isOld = (kernel: string): boolean => {
  const [major = 0, minor = 0] = kernel.split('.').map((part) => Number.parseInt(part, 10))
  return major < OLDEST_KERNEL[0] || (major === OLDEST_KERNEL[0] && minor < OLDEST_KERNEL[1])
}

export const roomsOf = ({ nodes, roomLabel }: Pick<Cluster, 'nodes' | 'roomLabel'>): readonly string[] =>
  [...new Set(nodes.map(({ labels }) => labels[roomLabel] ?? ''))].filter((room) => room !== '').sort()

const controlPlaneLine: CheckLine<Cluster> = {
  group: 'rooms',
  claim: 'the control plane survives the loss of either room',
  findings: ({ controlPlane, ...cluster }) => {
    const rooms = roomsOf(cluster)
    const found = (controlPlane ? rooms : []).flatMap((room) => {
      const { obstacles, unknowns } = controlPlaneProblems(room, {
        found: undefined,
        stated: {},
        hasTakeover: false,
        ...controlPlane,
        rooms,
      })
      return [
        ...obstacles.map(({ reason, next }) => fail(`NO for ${room}: ${reason}`, next)),
        ...unknowns.map(({ reason, next }) => warn(`unknown: ${reason}`, next)),
      ]
    })
    return [...new Map(found.map((finding) => [finding.reason, finding])).values()]
  },
}

export const preflightLines: readonly CheckLine<Cluster>[] = [
  controlPlaneLine,
  {
    group: 'rooms',
    claim: 'every node that takes VMs has its room label',
    findings: ({ nodes, roomLabel }) => {
      const without = nodes.filter(
        ({ labels, taints }) => !labels[roomLabel] && !taints.some(({ effect }) => effect !== 'PreferNoSchedule'),
      )
      const text = `${firstNames(without.map(({ name }) => name))}: no label ${roomLabel}, so never fenced, and its VMs never come back`
      return when(without.length > 0, () => fail(text, `kubectl label node ${without[0]?.name ?? ''} ${roomLabel}=ROOM`))
    },
  },
  {
    group: 'rooms',
    claim: 'the labels name two rooms',
    detail: (cluster) =>
      `${roomsOf(cluster).join(' and ')}; ${defaultPreferredRoom(cluster.nodes, cluster.roomLabel)} wins a tie unless you set init.preferredRoom`,
    findings: (cluster) => {
      const rooms = roomsOf(cluster)
      return when(rooms.length !== 2, () => fail(`rooms: ${rooms.join(', ') || 'none'}`, roomLabelAdvice(cluster.nodes, cluster.roomLabel)))
    },
  },
  {
    group: 'rooms',
    claim: 'each room has capacity for the workloads of the other',
    findings: ({ unplaced }) =>
      unplaced
        ? [...unplaced]
            .filter(([, pods]) => pods.length > 0)
            .map(([room, pods]) =>
              warn(
                `without ${room}, ${pods.length} pods find no node: ${firstNames(pods)}`,
                'add nodes, or relax requests and placement rules',
              ),
            )
        : [warn('pods were not counted', 'roomfence check --pre, as a user who may list pods')],
  },
  {
    group: 'rooms',
    claim: 'no webhook, and no controller that tolerates a fence, runs in one room only',
    findings: ({ dependencies = [] }) => dependencies.map(({ room, reason, next }) => warn(`${room}: ${reason}`, next)),
  },
  {
    group: 'nodes',
    claim: 'every node has a processor and a kernel that roomfence knows',
    findings: ({ nodes }) => [...processorFindings(nodes), ...kernelFindings(nodes)],
  },
  ...neighbourLines,
  ...placementLines,
  ...medik8sLines,
  ...longhornLines,
  ...piraeusLines,
  ...linstorLines,
]

/** Omits the checks of products that the cluster does not have. */
export function linesFor(cluster: Cluster): readonly CheckLine<Cluster>[] {
  const { medik8s, longhorn, piraeus, linstor } = cluster
  const unused = new Set<CheckLine<Cluster>>([
    ...(cluster.controlPlane ? [] : [controlPlaneLine]),
    ...(medik8s ? [] : medik8sLines),
    ...(longhorn ? [] : longhornLines),
    ...(piraeus ? [] : piraeusLines),
    ...(linstor ? [] : linstorLines),
  ])
  return preflightLines.filter((line) => !unused.has(line) || line.findings(cluster).length > 0)
}

function processorFindings(nodes: readonly ClusterNode[]): readonly CheckFinding[] {
  const others = nodes.filter(({ architecture }) => architecture !== '' && architecture !== 'amd64').map(({ name }) => name)
  return when(others.length > 0, () =>
    fail(`${firstNames(others)}: not x86-64, and there is no image for it`, 'leave these nodes without VMs'),
  )
}

function kernelFindings(nodes: readonly ClusterNode[]): readonly CheckFinding[] {
  const old = nodes.filter(({ kernel }) => kernel !== '' && isOld(kernel)).map(({ name }) => name)
  return when(old.length > 0, () =>
    fail(`${firstNames(old)}: a kernel before ${OLDEST_KERNEL.join('.')}`, 'update the system of these nodes'),
  )
}

// Derives the room settings from the labels of the Nodes. Pure.

type Labelled = Pick<NodeView, 'labels'>

const countRole = (nodes: readonly Labelled[], role: string): number =>
  nodes.filter(({ labels }) => `node-role.kubernetes.io/${role}` in labels).length

/** The room that wins a tie needs an API server, so etcd and control plane nodes count first. Then the size decides, then the name. */
export function defaultPreferredRoom(nodes: readonly Labelled[], roomLabel: string): string {
  const rooms = [...Map.groupBy(nodes, ({ labels }) => labels[roomLabel] ?? '')].filter(([room]) => room !== '')
  const ranked = rooms.toSorted(
    ([name, one], [otherName, other]) =>
      countRole(other, 'etcd') - countRole(one, 'etcd') ||
      countRole(other, 'control-plane') - countRole(one, 'control-plane') ||
      other.length - one.length ||
      (name < otherName ? -1 : 1),
  )
  return ranked[0]?.[0] ?? ''
}

/** Suggests a label that splits the nodes in two. It is never used unasked, because wrong rooms would cause wrong fences. */
export function roomLabelAdvice(nodes: readonly Labelled[], roomLabel: string): string {
  const found = Object.keys(nodes[0]?.labels ?? {}).find((key) => {
    const values = new Set(nodes.map(({ labels }) => labels[key] ?? ''))
    return /room|zone|site|hall|region|datacent|location/i.test(key) && values.size === 2 && !values.has('')
  })
  return found === undefined
    ? `give every node its room: kubectl label node NODE ${roomLabel}=ROOM`
    : `if ${found} names your rooms, use --room-label ${found} here and --set roomLabel=${found} with Helm`
}
