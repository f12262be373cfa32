/** The StorageClasses that a site needs. A new class is a copy of the site's own, with a replica in each room. Pure. */
import { parse } from 'yaml'
import { listAt, mapAt, textAt } from '../../lib/kubernetes/reading.ts'
import { type ApiObject, LINSTOR_DRIVER, type Piraeus } from './objects.ts'
import { acrossRooms, isLabel, type Rooms, spansRooms } from './placement.ts'
import { dropsInheritedPeerOptions, linstorVersion, SAFE_RESYNC } from './versions.ts'

export interface ClassOptions {
  readonly roomLabel: string
  readonly rooms?: Rooms
  readonly storagePool?: string | undefined
}

export interface ClassPlan {
  /** The classes that an earlier plan created. */
  readonly kept: readonly ApiObject[]
  readonly added: readonly ApiObject[]
  readonly notes: readonly string[]
}

const CLASS_NAME = 'two-rooms'
const ENCRYPTED_CLASS_NAME = 'two-rooms-encrypted'
const DEFAULT_FOR_VMS = 'storageclass.kubevirt.io/is-default-virt-class'
const DEFAULT = ['storageclass.kubernetes.io/is-default-class', 'storageclass.beta.kubernetes.io/is-default-class']

// Reading a class.

/** linstor-csi ignores the case of a parameter's name, and accepts it without the driver's prefix. */
const shortName = (key: string): string => key.replace(new RegExp(`^(?:property\\.)?${LINSTOR_DRIVER}/`), '').toLowerCase()

const parameterOf = (storageClass: ApiObject | undefined, ...names: readonly string[]): string =>
  Object.entries(mapAt(storageClass, 'parameters')).find(([key]) => names.includes(shortName(key)))?.[1] ?? ''

const wordsOf = (storageClass: ApiObject | undefined, name: string): readonly string[] =>
  parameterOf(storageClass, name)
    .split(/\s+/)
    .filter((word) => word !== '')

const nameOf = ({ metadata }: ApiObject): string => metadata.name
const isLinstor = (storageClass: ApiObject): boolean => textAt(storageClass, 'provisioner') === LINSTOR_DRIVER
const layersOf = (storageClass: ApiObject | undefined) => wordsOf(storageClass, 'layerlist').map((layer) => layer.toLowerCase())
const hasDrbd = (storageClass: ApiObject | undefined) => layersOf(storageClass).length === 0 || layersOf(storageClass).includes('drbd')

/** The parameter `encrypted` is that of other drivers. */
const isEncrypted = (storageClass: ApiObject | undefined): boolean =>
  layersOf(storageClass).includes('luks') || /^(?:1|t|true)$/i.test(parameterOf(storageClass, 'encryption', 'encrypted'))

const replicaCount = (storageClass: ApiObject | undefined): number =>
  wordsOf(storageClass, 'nodelist').length || Number(parameterOf(storageClass, 'placementcount', 'autoplace')) || 1

/** `xReplicasOnDifferent` is a YAML map of the most replicas for each value of a label. */
function limitsOf(storageClass: ApiObject | undefined): readonly (readonly [label: string, max: number])[] {
  try {
    return Object.entries(mapAt(parse(parameterOf(storageClass, 'xreplicasondifferent')))).map(([label, max]) => [label, Number(max)])
  } catch {
    return []
  }
}

function isSpanning(storageClass: ApiObject, { roomLabel, rooms = new Map() }: ClassOptions): boolean {
  if (!isLinstor(storageClass) || !hasDrbd(storageClass)) return false
  const nodes = wordsOf(storageClass, 'nodelist')
  // A list of nodes replaces all other rules.
  if (nodes.length > 0) return new Set(nodes.flatMap((node) => rooms.get(node) ?? [])).size > 1
  // The other policies choose nodes by themselves, without the rules below.
  if (!/^(?:AutoPlace(?:Topology)?)?$/i.test(parameterOf(storageClass, 'placementpolicy'))) return false
  const limits = [...wordsOf(storageClass, 'replicasondifferent').map((label) => [label, 1] as const), ...limitsOf(storageClass)]
  const maxInRoom = Math.min(...limits.flatMap(([label, max]) => (isLabel(label, roomLabel) ? [max] : [])))
  return spansRooms({ count: replicaCount(storageClass), maxInRoom })
}

export const classesSpanningRooms = ({ storageClasses }: Piraeus, options: ClassOptions): readonly ApiObject[] =>
  storageClasses.filter((storageClass) => isSpanning(storageClass, options))

const createdMs = (storageClass: ApiObject): number => Date.parse(textAt(storageClass, 'metadata', 'creationTimestamp')) || 0

/** Of several defaults, Kubernetes takes the newest. */
const markedAs = ({ storageClasses }: Piraeus, ...annotations: readonly string[]): ApiObject | undefined =>
  storageClasses
    .filter((storageClass) => annotations.some((key) => textAt(storageClass, 'metadata', 'annotations', key) === 'true'))
    .sort((a, b) => createdMs(b) - createdMs(a))[0]

/** The class of VM disks that name none, and of persistent TPM and EFI state. */
const defaultOf = (piraeus: Piraeus): ApiObject | undefined => markedAs(piraeus, DEFAULT_FOR_VMS) ?? markedAs(piraeus, ...DEFAULT)

// Planning a new class.

/** The site's classes, in the order in which they suit as the model of a new one. A default for local scratch volumes does not come first. */
function modelsOf(piraeus: Piraeus, { storagePool }: ClassOptions): readonly ApiObject[] {
  const merits = (one: ApiObject): readonly (boolean | number)[] => [
    one === defaultOf(piraeus) && isEncrypted(one),
    storagePool !== undefined && wordsOf(one, 'storagepool').includes(storagePool),
    one === defaultOf(piraeus) && hasDrbd(one),
    hasDrbd(one),
    isEncrypted(one),
    replicaCount(one),
  ]
  const compare = (a: ApiObject, b: ApiObject): number =>
    merits(b)
      .map((merit, index) => Number(merit) - Number(merits(a)[index]))
      .find((difference) => difference !== 0) ?? 0
  return piraeus.storageClasses.filter(isLinstor).toSorted(compare)
}

function onlyPool({ configurations, satellites }: Piraeus): string {
  const declared = [...configurations, ...satellites].flatMap((object) => listAt(object, 'spec', 'storagePools'))
  const pools = [...new Set(declared.map((pool) => textAt(pool, 'name')))]
  const [pool, other] = pools
  if (pool !== undefined && other === undefined) return pool
  throw new Error(
    pool === undefined
      ? 'no LinstorSatelliteConfiguration has a storage pool. Add one, or name a pool that LINSTOR already has with --storage-pool NAME.'
      : `there are several storage pools: ${pools.join(', ')}. Choose the one for VM disks with --storage-pool NAME.`,
  )
}

/** A new class states these anew. It also gets a resource group of its own, because it would change the group of the old class. */
const RESTATED =
  /^(?:storagepool|autoplace|placementcount|x?replicasondifferent|replicasonsame|layerlist|resourcegroup|drbdoptions\/peerdevice\/resync-without-replication)$/
/** These would bind a volume to nodes or to one room, or override freeze mode. */
const UNSUITABLE =
  /^(?:nodelist|clientlist|placementpolicy|drbdoptions\/(?:auto-quorum|resource\/quorum|net\/(?:fencing|protocol|ping-int)))$/

/** A class without DRBD cannot allow remote access, so its setting was no choice. */
const isUnsuitable = (model: ApiObject | undefined, key: string): boolean =>
  UNSUITABLE.test(shortName(key)) || (shortName(key) === 'allowremotevolumeaccess' && !hasDrbd(model))

function parametersLike(model: ApiObject | undefined, piraeus: Piraeus, { roomLabel, storagePool }: ClassOptions): object {
  const { count, maxInRoom } = acrossRooms(replicaCount(model))
  const others = (name: string): readonly string[] => wordsOf(model, name).filter((rule) => !isLabel(rule.replace(/=.*/, ''), roomLabel))
  const limits = [...limitsOf(model).filter(([label]) => !isLabel(label, roomLabel)), ...(maxInRoom > 1 ? [[roomLabel, maxInRoom]] : [])]
  const restated = {
    storagePool: storagePool ?? (parameterOf(model, 'storagepool') || onlyPool(piraeus)),
    placementCount: String(count),
    replicasOnDifferent: [...others('replicasondifferent'), ...(maxInRoom === 1 ? [roomLabel] : [])].join(' '),
    xReplicasOnDifferent: limits.map(([label, max]) => `${label}: ${max}\n`).join(''),
    replicasOnSame: others('replicasonsame').join(' '),
    layerList: [...(hasDrbd(model) ? [] : ['drbd']), ...layersOf(model)].join(' '),
  }
  return Object.fromEntries([
    ...Object.entries(restated).flatMap(([name, value]) => (value === '' ? [] : [[`${LINSTOR_DRIVER}/${name}`, value] as const])),
    ...Object.entries(mapAt(model, 'parameters')).filter(([key]) => !RESTATED.test(shortName(key)) && !isUnsuitable(model, key)),
    ...(dropsInheritedPeerOptions(linstorVersion(piraeus))
      ? [[`property.${LINSTOR_DRIVER}/${SAFE_RESYNC.name}`, SAFE_RESYNC.value] as const]
      : []),
  ])
}

/** @throws if the name is taken, or the pool is unknown */
function classLike(name: string, model: ApiObject | undefined, piraeus: Piraeus, options: ClassOptions): ApiObject {
  if (piraeus.storageClasses.some((one) => nameOf(one) === name))
    throw new Error(
      `the StorageClass ${name} does not spread its replicas by ${options.roomLabel}, and a class cannot be changed. ` +
        `Check --room-label, or delete the class, which keeps its volumes: kubectl delete storageclass ${name}`,
    )
  const keepsEncryption = isEncrypted(model) || !isEncrypted(defaultOf(piraeus))
  const isDefault = name === CLASS_NAME && markedAs(piraeus, DEFAULT_FOR_VMS) === undefined && keepsEncryption
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name, ...(isDefault && { annotations: { [DEFAULT_FOR_VMS]: 'true' } }) },
    provisioner: LINSTOR_DRIVER,
    reclaimPolicy: textAt(model, 'reclaimPolicy') || 'Delete',
    volumeBindingMode: 'Immediate',
    allowVolumeExpansion: true,
    ...(listAt(model, 'mountOptions').length > 0 && { mountOptions: listAt(model, 'mountOptions') }),
    parameters: parametersLike(model, piraeus, options),
  }
}

const summaryOf = (storageClass: ApiObject): string =>
  `${replicaCount(storageClass)} replicas, ${isEncrypted(storageClass) ? 'encrypted' : 'not encrypted'}`

function notesOnNew(added: ApiObject, model: ApiObject | undefined, piraeus: Piraeus): readonly string[] {
  const dropped = [
    ...Object.keys(mapAt(model, 'parameters')).filter((key) => isUnsuitable(model, key)),
    ...(listAt(model, 'allowedTopologies').length > 0 ? ['allowedTopologies'] : []),
  ]
  const before = defaultOf(piraeus)
  const isDefault = DEFAULT_FOR_VMS in mapAt(added, 'metadata', 'annotations')
  return [
    `The new StorageClass ${nameOf(added)} uses the pool ${parameterOf(added, 'storagepool')}: ${summaryOf(added)}.`,
    model && `It copies ${nameOf(model)}${dropped.length > 0 ? `, but gives up ${dropped.join(', ')}` : ''}.`,
    isDefault && `It becomes the default class for VMs${before ? `, in place of ${nameOf(before)}` : ''}.`,
    limitsOf(added).length > 0 && 'Its parameter xReplicasOnDifferent needs Piraeus 2.8 or newer.',
  ].filter((sentence) => typeof sentence === 'string')
}

function notesOnDefault(piraeus: Piraeus, suitable: readonly ApiObject[], added: readonly ApiObject[]): readonly string[] {
  const forVms = defaultOf({ ...piraeus, storageClasses: [...piraeus.storageClasses, ...added] })
  if (forVms && suitable.includes(forVms)) return []
  const asSafe = suitable.filter((one) => isEncrypted(one) || !isEncrypted(forVms))
  const start = `The default class for VMs${forVms ? `, ${nameOf(forVms)},` : ''} holds their TPM and EFI state, and may not span the rooms.`
  if (asSafe.length === 0) return [`${start} It encrypts, and no class that spans the rooms does. Create one with the layer luks.`]
  const fewer = forVms && asSafe.every((one) => replicaCount(one) < replicaCount(forVms))
  return [
    `${start} Give ${asSafe.map(nameOf).join(' or ')}, and no other class, the annotation ${DEFAULT_FOR_VMS}=true.` +
      (fewer ? ` New volumes then get fewer than the ${replicaCount(forVms)} replicas of ${nameOf(forVms)}.` : ''),
  ]
}

/** LINSTOR forgets its master passphrase when the controller restarts, as it does when its room is lost. */
export const PASSPHRASE_NOTE =
  'LINSTOR needs its passphrase after each restart of its controller, or encrypted volumes do not attach after a failover'
export const PASSPHRASE_STEP = 'name a Secret with the key MASTER_PASSPHRASE in spec.linstorPassphraseSecret of the LinstorCluster'

export const hasPassphraseSecret = ({ cluster }: Piraeus): boolean => textAt(cluster, 'spec', 'linstorPassphraseSecret') !== ''

/** A site gets a class that spans the rooms, and an encrypted one too if it encrypts. @throws if a class cannot be planned */
export function planClasses(piraeus: Piraeus, options: ClassOptions): ClassPlan {
  const spanning = classesSpanningRooms(piraeus, options)
  const models = modelsOf(piraeus, options)
  const [best] = models
  const encrypted = models.find(isEncrypted)
  const copies: { readonly model: ApiObject | undefined; readonly added: ApiObject }[] = []
  const add = (name: string, model: ApiObject | undefined) => copies.push({ model, added: classLike(name, model, piraeus, options) })
  if (spanning.length === 0) add(CLASS_NAME, best)
  if (encrypted && ![...spanning, ...copies.map(({ added }) => added)].some(isEncrypted)) add(ENCRYPTED_CLASS_NAME, encrypted)
  const added = copies.map((copy) => copy.added)
  const suitable = [...spanning, ...added]
  const passphraseStep = hasPassphraseSecret(piraeus) ? 'Keep the Secret in spec.linstorPassphraseSecret' : `So ${PASSPHRASE_STEP}`
  return {
    kept: spanning.filter((one) => [CLASS_NAME, ENCRYPTED_CLASS_NAME].includes(nameOf(one))),
    added,
    notes: [
      ...copies.map((copy) => notesOnNew(copy.added, copy.model, piraeus).join(' ')),
      `Create VM disks from the StorageClass ${suitable.map((one) => `${nameOf(one)} (${summaryOf(one)})`).join(' or ')}.`,
      ...notesOnDefault(piraeus, suitable, added),
      ...(encrypted ? [`${PASSPHRASE_NOTE}. ${passphraseStep}.`] : []),
    ],
  }
}
