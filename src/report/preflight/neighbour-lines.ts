/** Lines of `roomfence check --pre` about programs beside roomfence that delete pods or fence nodes without a proof. Pure. */
import { type CheckFinding, type CheckLine, fail, warn, when } from '../conditions/check-line.ts'
import type { LonghornSettings } from './longhorn-lines.ts'
import type { Medik8sSettings } from './medik8s-lines.ts'

/** The fields of a pod that the checks need. */
export interface NeighbourPod {
  /** `namespace/name`. */
  readonly name: string
  readonly images: readonly string[]
  /** The command line, for programs that delete pods only with certain options. */
  readonly options?: readonly string[]
  readonly isVm: boolean
  /** It is an agent of roomfence. */
  readonly isAgent?: boolean
  readonly isInHostNetwork: boolean
  /** How long it may stay silent before a liveness probe kills it. Infinite or absent without a probe. */
  readonly livenessSeconds?: number
  /** When Kubernetes evicts it from an unreachable node. Undefined means never. */
  readonly unreachableSeconds: number | undefined
  /** Empty if the pod is not scheduled. */
  readonly node: string
  /** The scheduler may place it on a fenced node. */
  readonly isToleratingFence: boolean
  /** It must run in one room, or be spread evenly over both, whatever happens. */
  readonly isBoundToRoom: boolean
}

/** A pause can last as long as the restart of a switch. */
const LONG_PAUSE_SECONDS = 300

export interface FencingRook {
  readonly version: string
  readonly namespace: string
}

/**
 * Returns the version of a Rook operator image that can block a survivor. Those versions block the current user of an out-of-service node's
 * volumes (rook/rook#14832).
 */
export function fencingVersion(image: string): string | undefined {
  const [, version, minor, patch] = /(?:^|\/)rook\/ceph:v(1\.(\d+)\.(\d+))/.exec(image) ?? []
  const mendedIn: Readonly<Record<string, number>> = { 12: Infinity, 13: Infinity, 14: 12, 15: 5 }
  return Number(patch) < (mendedIn[minor ?? ''] ?? 0) ? version : undefined
}

export interface Neighbours {
  /** Undefined if it is not installed or was not queried. */
  readonly medik8s: Medik8sSettings | undefined
  /** Undefined if pods were not listed. */
  readonly pods: readonly NeighbourPod[] | undefined
  /** Undefined if it is not installed or was not queried. */
  readonly longhorn: LonghornSettings | undefined
  /** Longhorn's `node-down-pod-deletion-policy`, undefined: there is no Longhorn. */
  readonly longhornDeletes: string | undefined
  /** A Rook operator that blocks storage clients by itself, if there is one. */
  readonly rook: FencingRook | undefined
  /** Harvester's `vm-force-reset-policy` as JSON, undefined: there is no Harvester. */
  readonly harvesterResets: string | undefined
}

const PIRAEUS = /piraeus-ha-controller/
const STORK = /(?:^|\/)stork(?:[:@]|$)/
const HPE = /(?:^|\/)hpestorage\/csi-driver(?:[:@]|$)/
export const isOptionalDeleter = (image: string): boolean => STORK.test(image) || HPE.test(image)
const PODMON = /(?:^|\/)podmon(?:[:@]|$)/

const runs = ({ pods = [] }: Neighbours, image: RegExp): boolean => pods.some(({ images }) => images.some((one) => image.test(one)))

const runsWith = ({ pods = [] }: Neighbours, image: RegExp, isDeleting: (options: readonly string[]) => boolean): boolean =>
  pods.some(({ images, options = [] }) => images.some((one) => image.test(one)) && isDeleting(options))

/** An empty value is Harvester's default, which is on. */
function isResetting(policy: string): boolean {
  try {
    return (JSON.parse(policy) as Readonly<Record<string, unknown>>)['enable'] !== false
  } catch {
    return true
  }
}

function actors(known: Neighbours): readonly CheckFinding[] {
  const { longhornDeletes, harvesterResets, rook } = known
  return [
    ...when(rook !== undefined, () =>
      fail(
        `Rook ${rook?.version} closes the storage of nodes that are out of service, and may take it from survivors that use their volumes by then`,
        `kubectl -n ${rook?.namespace} patch configmap rook-ceph-operator-config --type merge -p '{"data":{"ROOK_WATCH_FOR_NODE_FAILURE":"false"}}'; or a newer Rook`,
      ),
    ),
    ...when(runs(known, PIRAEUS), () =>
      warn(
        "Piraeus' HA controller runs: it deletes pods where DRBD has lost its quorum, without roomfence's proofs",
        'keep it until the agents are armed. roomfence piraeus then prints its removal together with freeze mode',
      ),
    ),
    ...when(runs(known, PODMON), () =>
      warn(
        'podmon runs: it deletes pods with the label podmon.dellemc.com/driver by force when their node is silent',
        'take that label off workloads that roomfence is to bring back, or switch podmon off',
      ),
    ),
    ...when(
      runsWith(known, STORK, (options) => !options.includes('--health-monitor=false')),
      () =>
        warn(
          "Portworx' Stork runs: it deletes pods of nodes whose Portworx is silent, and their VolumeAttachments, without a proof",
          'StorageCluster: spec.stork.args: { health-monitor: "false" }',
        ),
    ),
    ...when(
      runsWith(known, HPE, (options) => options.includes('--pod-monitor')),
      () =>
        warn(
          "HPE's CSI driver deletes pods with the label monitored-by: hpe-csi when their node is silent, without a proof",
          'take that label off workloads that roomfence is to bring back, or --pod-monitor out of hpe-csi-controller',
        ),
    ),
    ...when(longhornDeletes !== undefined && longhornDeletes !== 'do-nothing', () =>
      warn(
        `Longhorn deletes pods of silent nodes by force (node-down-pod-deletion-policy: ${longhornDeletes})`,
        'set it to do-nothing: roomfence deletes them when they have stopped',
      ),
    ),
    ...when(harvesterResets !== undefined && isResetting(harvesterResets), () =>
      fail(
        'Harvester starts VMs of silent nodes elsewhere without a proof that they have stopped (vm-force-reset-policy), so a VM may run twice',
        'set vm-force-reset-policy to {"enable":false}',
      ),
    ),
  ]
}

export const neighbourLines: readonly CheckLine<Neighbours>[] = [
  { group: 'surroundings', claim: 'nothing else fences nodes or deletes their pods by force', findings: actors },
  {
    group: 'surroundings',
    claim: 'no liveness probe kills a paused VM',
    findings: ({ pods = [] }) => {
      const probed = pods.filter(({ isVm, livenessSeconds = Infinity }) => isVm && livenessSeconds < LONG_PAUSE_SECONDS)
      return when(probed.length > 0, () =>
        warn(
          `${probed.length} VMs, ${probed[0]?.name ?? ''} first: a node without a permit pauses them, and the kubelet kills what does not answer`,
          `give their livenessProbe at least ${LONG_PAUSE_SECONDS} s (periodSeconds x failureThreshold), or use a guest watchdog instead`,
        ),
      )
    },
  },
  {
    group: 'surroundings',
    claim: 'Kubernetes deletes no VM that runs on a node without an API server',
    findings: ({ pods = [] }) => {
      const evicted = pods.filter(({ isVm, unreachableSeconds }) => isVm && unreachableSeconds !== undefined)
      const seconds = Math.min(...evicted.map(({ unreachableSeconds = 0 }) => unreachableSeconds))
      return when(evicted.length > 0, () =>
        warn(
          `${evicted.length} VMs are deleted when their node has reached no API server for ${seconds} s, though they run`,
          'tolerations for node.kubernetes.io/unreachable and not-ready without tolerationSeconds in their templates',
        ),
      )
    },
  },
]
