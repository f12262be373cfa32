/** The views of a PersistentVolume and a VolumeAttachment. Pure. */
import { at, listAt, mapAt, textAt, texts } from './reading.ts'
import { isTerminating, named } from './resources.ts'

/** Volume sources that are storage shared over the network. */
export const NETWORK_SOURCES = [
  'nfs',
  'iscsi',
  'rbd',
  'cephfs',
  'fc',
  'glusterfs',
  'azureDisk',
  'azureFile',
  'awsElasticBlockStore',
  'gcePersistentDisk',
  'cinder',
  'portworxVolume',
  'quobyte',
  'scaleIO',
  'storageos',
  'vsphereVolume',
  'flexVolume',
  'flocker',
] as const

export type PersistentVolumeView = Readonly<ReturnType<typeof persistentVolumeView>>

export function persistentVolumeView(object: unknown) {
  const claim = { namespace: textAt(object, 'spec', 'claimRef', 'namespace'), name: textAt(object, 'spec', 'claimRef', 'name') }
  const isBound = textAt(object, 'status', 'phase') === 'Bound'
  const onlyHost = onlyHostOf(at(object, 'spec', 'nodeAffinity', 'required'))
  const otherSource = [...NETWORK_SOURCES, 'local', 'hostPath'].find((kind) => at(object, 'spec', kind) !== undefined)
  return {
    ...named(object),
    /** Undefined for a `Released` volume, whose old claim name may now belong to another volume. */
    claim: isBound && claim.name !== '' ? claim : undefined,
    // It names a claim without being bound to it: not yet, or no longer.
    ...(!isBound && claim.name !== '' && { unboundClaim: claim }),
    ...(onlyHost !== undefined && { onlyHost }),
    accessModes: texts(listAt(object, 'spec', 'accessModes')),
    /** CSI driver, or the kind of another source (`nfs`, `local`). */
    driver: textAt(object, 'spec', 'csi', 'driver') || (otherSource ?? 'unknown'),
    /** Empty for other sources than CSI. */
    handle: textAt(object, 'spec', 'csi', 'volumeHandle'),
    /** Only the keys. */
    attributes: Object.keys(volumeAttributes(object)),
    /** On one node's own disk: no other node can ever write it. */
    isNodeLocal: at(object, 'spec', 'local') !== undefined || at(object, 'spec', 'hostPath') !== undefined,
  }
}

/** linstor-csi writes its own key into the node affinity of a volume. */
export const HOST_LABELS: readonly string[] = ['kubernetes.io/hostname', 'linbit.com/hostname']

/** The one host that every term of a node selector names, if there is one. */
export function onlyHostOf(selector: unknown): string | undefined {
  const hostOf = (term: unknown): string | undefined => {
    const rules = [
      ...listAt(term, 'matchExpressions').filter((rule) => HOST_LABELS.includes(textAt(rule, 'key'))),
      ...listAt(term, 'matchFields').filter((rule) => textAt(rule, 'key') === 'metadata.name'),
    ]
    const rule = rules.find((one) => textAt(one, 'operator') === 'In' && listAt(one, 'values').length === 1)
    return texts(listAt(rule, 'values'))[0]
  }
  const [host, ...others] = new Set(listAt(selector, 'nodeSelectorTerms').map(hostOf))
  return others.length === 0 ? host : undefined
}

export const volumeAttributes = (object: unknown) => mapAt(object, 'spec', 'csi', 'volumeAttributes')

export type VolumeAttachmentView = Readonly<ReturnType<typeof volumeAttachmentView>>

export const volumeAttachmentView = (object: unknown) => ({
  ...named(object),
  attacher: textAt(object, 'spec', 'attacher'),
  nodeName: textAt(object, 'spec', 'nodeName'),
  persistentVolume: textAt(object, 'spec', 'source', 'persistentVolumeName'),
  isTerminating: isTerminating(object),
  finalizers: texts(listAt(object, 'metadata', 'finalizers')),
  createdAt: textAt(object, 'metadata', 'creationTimestamp'),
  state: attachStateOf(at(object, 'status')),
})

const attachStateOf = (status: unknown): 'attached' | 'failed' | 'requested' =>
  at(status, 'attached') === true ? 'attached' : at(status, 'attachError') === undefined ? 'requested' : 'failed'

// What a PersistentVolume of linstor-csi says about its DRBD resource, and about the way its pods write to it. Pure.

export type VolumeForm =
  /** Pods write to a DRBD device on their own node. */
  | { readonly kind: 'device'; readonly resource: string }
  /** Pods write through NFS to a server that may run on any node. Only the server uses DRBD. */
  | { readonly kind: 'nfs-export'; readonly resource: string }
  /** `unknown` is the handle or attribute that this version does not know. */
  | { readonly kind: 'unknown'; readonly resource: string; readonly unknown: string }

const PREFIX = 'linstor.csi.linbit.com/'
const NFS_EXPORT = `${PREFIX}nfs-export`

/** The attributes that linstor-csi writes, up to version 1.12, for a volume that is mounted from its device. */
const DEVICE_ATTRIBUTES: ReadonlySet<string> = new Set(
  ['uses-volume-context', 'mount-options', 'mkfs-options', 'post-mount-xfs-opts', 'remote-access-policy'].map((name) => PREFIX + name),
)

/** The volumes of a consistency group share one resource. All but the first have the handle `RESOURCE/NUMBER`. */
const HANDLE = /^[\w.-]+(?:\/\d+)?$/

/** The name of the PersistentVolume says nothing about the resource. */
export const resourceOfHandle = (handle: string): string => handle.replace(/\/.*/s, '')

/** @param attributes the keys of `spec.csi.volumeAttributes` */
export function volumeFormOf(handle: string, attributes: readonly string[]): VolumeForm {
  const resource = resourceOfHandle(handle)
  if (!HANDLE.test(handle)) return { kind: 'unknown', resource, unknown: `the handle "${handle}"` }
  if (attributes.includes(NFS_EXPORT)) return { kind: 'nfs-export', resource }
  // Without this marker, the driver ignores the other attributes. Its first versions copied them from the StorageClass.
  const used = attributes.includes(`${PREFIX}uses-volume-context`) ? attributes : []
  const other = used.find((name) => name.startsWith(PREFIX) && !DEVICE_ATTRIBUTES.has(name))
  return other === undefined ? { kind: 'device', resource } : { kind: 'unknown', resource, unknown: `the attribute ${other}` }
}

/** How a Node's `volumesInUse` names a CSI volume. */
export const inUseName = ({ driver, handle }: Pick<PersistentVolumeView, 'driver' | 'handle'>): string =>
  `kubernetes.io/csi/${driver}^${handle}`
