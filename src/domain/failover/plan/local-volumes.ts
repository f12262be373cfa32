/**
 * Finds the volumes of a DRBD driver that have no DRBD layer. LINSTOR serves those from one node's own disk, and their PersistentVolumes
 * look like all others (docs/protocol/execution.md). Pure.
 */
import { claimsOf } from '../../../lib/kubernetes/pod.ts'
import { HOST_LABELS, type PersistentVolumeView } from '../../../lib/kubernetes/volumes.ts'
import { writePathOf } from './write-path.ts'
import type { PlanInput } from './plan-input.ts'

type Evidence = Pick<PlanInput, 'snapshot' | 'dataGate' | 'config'>

/** Its node affinity names only the lost node that uses it, and no node reports it although every survivor has reported. */
function isLocal(volume: PersistentVolumeView, { snapshot, dataGate, config }: Evidence): boolean {
  const { name, claim, onlyHost } = volume
  if (onlyHost === undefined) return false
  const node = [...snapshot.nodes.values()].find((one) => one.name === onlyHost || HOST_LABELS.some((key) => one.labels[key] === onlyHost))
  const path = writePathOf(volume, config)
  if (node === undefined || path.kind !== 'drbd') return false
  const gate = dataGate([path.name])
  if (gate.isOpen || gate.isUnreported !== true) return false
  const users = [
    ...snapshot.pods.filter((pod) => pod.namespace === claim?.namespace && claimsOf(pod).includes(claim.name)),
    ...snapshot.volumeAttachments.filter(({ persistentVolume }) => persistentVolume === name),
  ]
  return users.every(({ nodeName }) => nodeName === node.name)
}

export function withLocalVolumes<Input extends Evidence>(input: Input): Input {
  const { volumes } = input.snapshot
  const local = [...volumes].flatMap(([key, volume]) => (isLocal(volume, input) ? [[key, { ...volume, isNodeLocal: true }] as const] : []))
  return local.length === 0 ? input : { ...input, snapshot: { ...input.snapshot, volumes: new Map([...volumes, ...local]) } }
}
