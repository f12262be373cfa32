/** The placement checks of `roomfence check --pre`, for the pods that a failover or a returning node depends on. Pure. */
import { CONTROLLERS, controllersInOneRoom } from '../../domain/failover/capacity/dependencies.ts'
import { FENCED_TAINT_KEY, OUT_OF_SERVICE_TAINT_KEY } from '../../domain/failover/fence/names.ts'
import { type CheckFinding, type CheckLine, fail, warn, when } from '../conditions/check-line.ts'
import type { NeighbourPod } from './neighbour-lines.ts'
import { RUN_PIRAEUS } from './piraeus-lines.ts'

export interface Placement {
  /** The room of each node. */
  readonly rooms: ReadonlyMap<string, string>
  /** Undefined if pods were not listed. */
  readonly pods: readonly NeighbourPod[] | undefined
  readonly nodes: readonly {
    readonly name: string
    /** The cluster autoscaler leaves it alone. */
    readonly isKept: boolean
    readonly labels?: Readonly<Record<string, string>>
    /** It belongs to a Machine of Cluster API or OpenShift, whose controller may run in another cluster. */
    readonly hasMachine?: boolean
  }[]
}

/** Every node needs these pods for its volumes and VMs. */
const ON_NODE = /(?:^|-)(linstor-satellite|linstor-csi-node|virt-handler|csi-[\w-]*(?:node|plugin))[-.]/
const DESCHEDULER = /(?:^|\/)descheduler(?:[:@]|$)/
const DECKHOUSE_FENCING = 'node-manager.deckhouse.io/fencing-enabled'
const AUTOSCALER = /cluster-autoscaler|karpenter/

const shortName = ({ name }: NeighbourPod): string => name.slice(name.indexOf('/') + 1)
const programOf = (pod: NeighbourPod, names: RegExp): string | undefined => names.exec(shortName(pod))?.[1]

const together = ({ pods = [], rooms }: Placement): readonly CheckFinding[] =>
  controllersInOneRoom(pods.map((pod) => ({ name: shortName(pod), room: rooms.get(pod.node) }))).map(({ reason, next }) =>
    warn(reason, next),
  )

/** The failover does not delete a pod that tolerates its taint, and no volume is attached without these two. */
function tolerantControllers({ pods = [], rooms }: Placement): readonly CheckFinding[] {
  const staying = pods.filter((pod) => pod.isToleratingFence && rooms.has(pod.node) && programOf(pod, CONTROLLERS)?.startsWith('linstor-'))
  return when(staying.length > 0, () =>
    fail(
      `${staying.map(({ name }) => name).join(', ')}: tolerates the taint of a fenced node, so it would stay in a lost room and no VM would start`,
      'remove { operator: Exists } from spec.tolerations of the LinstorCluster, and then run roomfence piraeus',
    ),
  )
}

function intolerant({ pods = [] }: Placement): readonly CheckFinding[] {
  const kept = pods.filter((pod) => !pod.isToleratingFence && programOf(pod, ON_NODE) !== undefined)
  const programs = [...new Set(kept.map((pod) => programOf(pod, ON_NODE)))]
  return when(programs.length > 0, () =>
    warn(
      `${programs.join(', ')}: a fenced node gets no replacement for this pod, and cannot return without it`,
      `let these DaemonSets tolerate ${FENCED_TAINT_KEY} and ${OUT_OF_SERVICE_TAINT_KEY}. For Piraeus, ${RUN_PIRAEUS}`,
    ),
  )
}

function bound({ pods = [] }: Placement): readonly CheckFinding[] {
  const ones = pods.filter(({ isBoundToRoom }) => isBoundToRoom)
  return when(ones.length > 0, () =>
    warn(
      `${ones.length} pods, ${ones[0]?.name ?? ''} first, may run in their room alone, or want as many in each room: they stay down with it`,
      'prefer a room instead of requiring it; whenUnsatisfiable: ScheduleAnyway, or nodeTaintsPolicy: Honor',
    ),
  )
}

function movers({ pods = [], nodes, rooms }: Placement): readonly CheckFinding[] {
  const runs = (image: RegExp): boolean => pods.some(({ images }) => images.some((one) => image.test(one)))
  const removable = nodes.filter(({ name, isKept }) => rooms.has(name) && !isKept).map(({ name }) => name)
  const members = nodes.filter(({ name }) => rooms.has(name))
  return [
    ...when(
      members.some(({ hasMachine }) => hasMachine),
      () =>
        warn(
          'nodes belong to Machines: a MachineHealthCheck would delete a silent node without a proof',
          'exclude these Machines from every MachineHealthCheck, also in a management cluster',
        ),
    ),
    ...when(
      members.some(({ labels = {} }) => DECKHOUSE_FENCING in labels),
      () => warn("Deckhouse's fencing is on: it deletes the pods of a silent node without a proof", 'remove fencing from the NodeGroup'),
    ),
    ...when(runs(DESCHEDULER), () =>
      warn(
        'the descheduler runs: it may evict what a fence holds back, and Kubernetes then starts that elsewhere',
        'docs/operations.md, "Descheduler and autoscaler"',
      ),
    ),
    ...when(runs(AUTOSCALER) && removable.length > 0, () =>
      warn(
        `an autoscaler runs, and may remove ${removable.length} nodes: idle ones, on which a lost room's VMs would start, and silent ones without a proof`,
        `kubectl annotate node ${removable[0]} cluster-autoscaler.kubernetes.io/scale-down-disabled=true; for Karpenter karpenter.sh/do-not-disrupt=true`,
      ),
    ),
  ]
}

export const placementLines: readonly CheckLine<Placement>[] = [
  { group: 'surroundings', claim: 'nothing else moves VMs or removes their nodes', findings: movers },
  {
    group: 'surroundings',
    claim: 'the components that start VMs run in each room',
    findings: (placement) => [...tolerantControllers(placement), ...together(placement)],
  },
  { group: 'surroundings', claim: 'the pods that a fenced node needs for its return may run there', findings: intolerant },
  { group: 'surroundings', claim: 'no pod is bound to its room', findings: bound },
]
