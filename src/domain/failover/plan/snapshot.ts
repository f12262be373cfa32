/** The cluster state that a plan is made from, as plain data. */
import type { VirtualMachineInstanceView, VirtualMachineView } from '../../../lib/kubernetes/kubevirt.ts'
import type { NodeView } from '../../../lib/kubernetes/node.ts'
import type { PodView, UnboundPodView } from '../../../lib/kubernetes/pod.ts'
import type { LeaseView } from '../../../lib/kubernetes/resources.ts'
import type { PersistentVolumeView, VolumeAttachmentView } from '../../../lib/kubernetes/volumes.ts'
import type { FenceStatus } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import type { Medik8s } from '../fence/medik8s-marks.ts'

export interface Snapshot {
  /** The nodes of the fence that exist; a node whose object is gone is absent. */
  readonly nodes: ReadonlyMap<string, NodeView>
  /** All pods bound to nodes of the fence. */
  readonly pods: readonly PodView[]
  /** Pods of the whole cluster that have no node and were made since the fence. */
  readonly unbound: readonly UnboundPodView[]
  /** By name; all of the cluster, also those that no claim has any more. */
  readonly volumes: ReadonlyMap<string, PersistentVolumeView>
  /** By `namespace/name`; all of the cluster. Empty where KubeVirt is not installed. */
  readonly vms: ReadonlyMap<string, VirtualMachineView>
  readonly vmis: ReadonlyMap<string, VirtualMachineInstanceView>
  /** Those of the fence's nodes. */
  readonly volumeAttachments: readonly VolumeAttachmentView[]
  /** Those of other nodes that were made since the fence. */
  readonly newAttachments?: readonly Pick<VolumeAttachmentView, 'state'>[]
  /** The creation time of the Fence, by the API server's clock, in whole seconds. */
  readonly since: string
  /** Leader-election Leases: all but the kubelets' own. */
  readonly leases: readonly LeaseView[]
  /** Absent where it is not installed. */
  readonly medik8s?: Medik8s | undefined
  /** What the Fence object says was known and done before. */
  readonly recorded: FenceStatus
}

/** By `namespace/claim`. A recreated claim may briefly have two volumes, until the old one is Released. Both are checked. */
export const volumesByClaim = ({ volumes }: Pick<Snapshot, 'volumes'>): ReadonlyMap<string, readonly PersistentVolumeView[]> =>
  Map.groupBy(
    [...volumes.values()].filter(({ claim }) => claim !== undefined),
    ({ claim }) => (claim === undefined ? '' : fullName(claim)),
  )
