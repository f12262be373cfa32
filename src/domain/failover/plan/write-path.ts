/**
 * Classifies a volume by the path that its writes take. Every decision about a volume's proof starts here, because the name of a driver
 * is not enough: LINSTOR's driver serves both DRBD devices and NFS exports. Pure.
 */
import { type PersistentVolumeView, volumeFormOf } from '../../../lib/kubernetes/volumes.ts'
import type { VolumeName } from '../fence/proofs.ts'
import type { FailoverConfig } from './config.ts'

/** `name` is what the data gate is asked about. For a DRBD driver, its handle is the DRBD resource. */
export type SharedPath = { readonly name: VolumeName } & (
  | { readonly kind: 'drbd' }
  /** The storage can block a fenced node. */
  | { readonly kind: 'closable' }
  /** Only the end of the node's kernel stops its writes. */
  | { readonly kind: 'kernel'; readonly why: string }
)

/** No other node can write a `local` volume, and no node can write a `read-only` one. */
export type WritePath = SharedPath | { readonly kind: 'local' | 'read-only' }

export type Drivers = Pick<FailoverConfig, 'drbdDrivers' | 'closedDrivers' | 'localDrivers'>

/** A volume that is defined inside a pod has only a driver. */
export type Volume = Pick<PersistentVolumeView, 'driver'> & Partial<PersistentVolumeView>

export const isShared = (path: WritePath): path is SharedPath => 'name' in path

export function writePathOf(volume: Volume, { drbdDrivers, closedDrivers = [], localDrivers }: Drivers): WritePath {
  const { driver, handle = '', accessModes = [], attributes = [] } = volume
  if (accessModes.length > 0 && accessModes.every((mode) => mode === 'ReadOnlyMany')) return { kind: 'read-only' }
  if (volume.isNodeLocal || localDrivers.includes(driver)) return { kind: 'local' }
  if (handle === '' || !drbdDrivers.includes(driver)) {
    const name = { driver, handle }
    if (handle !== '' && closedDrivers.includes(driver)) return { kind: 'closable', name }
    return { kind: 'kernel', name, why: `its storage (${driver}) is not DRBD` }
  }
  const form = volumeFormOf(handle, attributes)
  const name = { driver, handle: form.resource }
  if (form.kind === 'device') return { kind: 'drbd', name }
  const why =
    form.kind === 'nfs-export'
      ? `it writes to ${form.resource} through NFS`
      : `its volume ${form.resource} has ${form.unknown}, which this version of roomfence does not know`
  return { kind: 'kernel', name, why }
}
