/** Reads the PersistentVolumes of LINSTOR, and what the kubelets report of them. Adapter shell. */
import type { KubeClient } from '../kubernetes/client.ts'
import { isKubeError } from '../kubernetes/errors.ts'
import { volumeFormOf } from '../kubernetes/linstor-volume.ts'
import { paths, persistentVolumeView, volumeAttachmentView } from '../kubernetes/resources.ts'
import { inUseName, nodeWithVolumes } from '../kubernetes/volumes-in-use.ts'
import type { OddVolume } from './linstor-lines.ts'

const DRIVER = 'linstor.csi.linbit.com'

/** Empty without the permission to list them. */
export async function readOddVolumes(client: KubeClient): Promise<readonly OddVolume[]> {
  try {
    const { items } = await client.list(paths.persistentVolumes, { project: persistentVolumeView })
    const volumes = items.filter(({ driver }) => driver === DRIVER)
    if (volumes.length === 0) return []
    const nodes = await client.list(paths.nodes, { project: nodeWithVolumes })
    const attachments = await client.list(paths.volumeAttachments, { project: volumeAttachmentView })
    const attached = new Set(attachments.items.map(({ nodeName, persistentVolume }) => `${nodeName} ${persistentVolume}`))
    const byInUseName = new Map(volumes.map((volume) => [inUseName(volume), volume.name]))
    const unknown = volumes.flatMap(({ name, handle, attributes = [] }): readonly OddVolume[] => {
      const form = volumeFormOf(handle, attributes)
      return form.kind === 'unknown' ? [{ kind: 'unknown-form', volume: name, unknown: form.unknown }] : []
    })
    const stale = nodes.items.flatMap(({ name: node, isReady, volumesInUse = [] }) =>
      (isReady ? volumesInUse : [])
        .flatMap((name) => byInUseName.get(name) ?? [])
        .filter((volume) => !attached.has(`${node} ${volume}`))
        .map((volume): OddVolume => ({ kind: 'stale-in-kubelet', volume, node })),
    )
    return [...unknown, ...stale]
  } catch (error) {
    if (isKubeError(error, 'forbidden')) return []
    throw error
  }
}
