/** A Node's `status.volumesInUse`. Kubernetes does not detach a listed volume unless the node is out of service. Pure. */
import { listAt, texts } from './reading.ts'
import { type NodeView, nodeView, type PersistentVolumeView } from './resources.ts'

export const nodeWithVolumes = (object: unknown): NodeView => ({
  ...nodeView(object),
  volumesInUse: texts(listAt(object, 'status', 'volumesInUse')),
})

/** How the list names a CSI volume. */
export const inUseName = ({ driver, handle }: Pick<PersistentVolumeView, 'driver' | 'handle'>): string =>
  `kubernetes.io/csi/${driver}^${handle}`
