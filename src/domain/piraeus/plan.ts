/** The objects that a Piraeus installation needs for roomfence. A plan keeps what the site has, and never turns freeze mode off. Pure. */
import { isDeepStrictEqual } from 'node:util'
import { tolerationsOf } from '../../lib/kubernetes/pod.ts'
import { at, listAt, mapAt, textAt } from '../../lib/kubernetes/reading.ts'
import { FENCED_TAINT_KEY, OUT_OF_SERVICE_TAINT_KEY } from '../failover/fence/names.ts'
import { toleratesFence, toleratesTaint } from '../failover/fence/taints.ts'
import {
  type ApiObject,
  containerOf,
  LINSTOR_DRIVER,
  type Piraeus,
  PIRAEUS_API,
  runsOnFencedNode,
  usesHostNetwork,
  withField,
  workloadsOf,
} from './objects.ts'
import { missingSettings } from './settings.ts'

export interface PlanOptions extends ClassOptions {
  /** The agents are armed, and every satellite uses the host network. */
  readonly mayFreeze: boolean
}

export interface PlannedObject {
  /** Undefined if the object is new. */
  readonly live: ApiObject | undefined
  readonly wanted: ApiObject
}

export interface Plan {
  /** This includes objects without a change, so that a manifest stays complete for a tool that prunes. */
  readonly objects: readonly PlannedObject[]
  /** What applying the plan sets, restarts or interrupts. */
  readonly effects: readonly string[]
  readonly notes: readonly string[]
}

const CONFIGURATION_NAME = 'roomfence'
const COPIED_LABELS = ['topology.kubernetes.io/zone', 'topology.kubernetes.io/region']
const POD_SPEC = ['spec', 'podTemplate', 'spec']
const OUT_OF_SERVICE = { key: OUT_OF_SERVICE_TAINT_KEY, operator: 'Exists', effect: 'NoExecute' }

const RESTART_EFFECTS: Readonly<Record<string, string>> = {
  'linstor-controller': 'The LINSTOR controller restarts. VMs keep running, but no volume is created or attached meanwhile.',
  'linstor-csi-controller': 'The CSI controller restarts. VMs keep running.',
  'linstor-csi-node': 'The CSI pods restart, one node at a time. VMs keep running.',
}
const SATELLITES_RESTART = 'All satellites restart at the same time.'
const NETWORK_CHANGES =
  'Until they run again, VMs that lose quorum or have no replica on their node stall. They then use TCP ports 3366, 3367 and 7000 to 7999 of the hosts.'
const FREEZE_EFFECT =
  "Freeze mode replaces DRBD's quorum and the HA controller: a writer that loses its peer waits for the agents. No VM restarts."
const RESYNC_EFFECT = "DRBD 9.3's resync-without-replication is off for each volume once it reconnects. No VM restarts."

const propertiesOf = (object: ApiObject): readonly unknown[] => listAt(object, 'spec', 'properties')

export const isChanged = ({ live, wanted }: PlannedObject): boolean => !isDeepStrictEqual(live, wanted)

export const areSatellitesPrepared = (piraeus: Piraeus): boolean => {
  const daemonSets = workloadsOf(piraeus, 'linstor-satellite')
  return daemonSets.length > 0 && daemonSets.every((one) => usesHostNetwork(one) && runsOnFencedNode(one))
}

function withTolerations(configuration: ApiObject, added: readonly object[]): ApiObject {
  const own = tolerationsOf(at(configuration, ...POD_SPEC))
  return toleratesFence(own) ? configuration : withField(configuration, [...POD_SPEC, 'tolerations'], [...own, ...added])
}

/** LINSTOR knows only the labels that the operator copies to it, and ignores a placement rule for any other. */
function withRoomProperty(configuration: ApiObject, { satellites }: Piraeus, roomLabel: string): ApiObject {
  const name = `Aux/topology/${roomLabel}`
  const hasIt = (object: ApiObject): boolean => propertiesOf(object).some((property) => textAt(property, 'name') === name)
  if (COPIED_LABELS.includes(roomLabel) || hasIt(configuration) || (satellites.length > 0 && satellites.every(hasIt))) return configuration
  const property = { name, optional: true, valueFrom: { nodeFieldRef: `metadata.labels['${roomLabel}']` } }
  return withField(configuration, ['spec', 'properties'], [...propertiesOf(configuration), property])
}

/**
 * A list of tolerations replaces those of all configurations with earlier names. Ours tolerates every taint, so it loses none of theirs.
 * That adds no pod, because each satellite has its own DaemonSet for one node. A later list must tolerate a fence itself.
 */
function planSatellites(piraeus: Piraeus, roomLabel: string): readonly PlannedObject[] {
  const live = piraeus.configurations.find(({ metadata }) => metadata.name === CONFIGURATION_NAME)
  const empty = { apiVersion: PIRAEUS_API, kind: 'LinstorSatelliteConfiguration', metadata: { name: CONFIGURATION_NAME } }
  const base = withRoomProperty(live ?? empty, piraeus, roomLabel)
  if (areSatellitesPrepared(piraeus)) return base === empty ? [] : [{ live, wanted: base }]
  const fence = [FENCED_TAINT_KEY, OUT_OF_SERVICE_TAINT_KEY].map((key) => ({ key, operator: 'Exists' }))
  const overriding = piraeus.configurations
    .filter((one) => one.metadata.name > CONFIGURATION_NAME && at(one, ...POD_SPEC, 'tolerations') !== undefined)
    .map((one) => ({ live: one, wanted: withTolerations(one, fence) }))
  const wanted = withTolerations(withField(base, [...POD_SPEC, 'hostNetwork'], true), [{ operator: 'Exists' }])
  return [{ live, wanted }, ...overriding.filter(isChanged)]
}

function planStorageClass(piraeus: Piraeus, options: ClassOptions): readonly PlannedObject[] {
  const spanning = classesSpanningRooms(piraeus, options.roomLabel)
  if (spanning.length === 0) return [{ live: undefined, wanted: newStorageClass(piraeus, options) }]
  return spanning.filter(({ metadata }) => metadata.name === CLASS_NAME).map((live) => ({ live, wanted: live }))
}

/**
 * An operator that has `spec.tolerations` removes the satellite of a node with any other NoExecute taint. That list also reaches the
 * controllers, so it must not get roomfence's own taint: they would stay in a lost room.
 */
export const dropsFencedSatellites = ({ cluster, hasTolerationsField }: Piraeus): boolean =>
  hasTolerationsField && !toleratesTaint(tolerationsOf(cluster.spec), OUT_OF_SERVICE)

function planCluster(piraeus: Piraeus, { roomLabel, mayFreeze }: PlanOptions): PlannedObject {
  const live = piraeus.cluster
  const append = (cluster: ApiObject, field: string, entries: readonly object[]): ApiObject =>
    entries.length === 0 ? cluster : withField(cluster, ['spec', field], [...listAt(cluster, 'spec', field), ...entries])
  const patches = missingSettings(piraeus, roomLabel).flatMap(({ entries }) => entries)
  const prepared = append(append(live, 'patches', patches), 'tolerations', dropsFencedSatellites(piraeus) ? [OUT_OF_SERVICE] : [])
  const safe = addsSafeResync(piraeus) ? withProperties(prepared, [SAFE_RESYNC]) : prepared
  return { live, wanted: mayFreeze ? withFreezeMode(safe) : safe }
}

function effectsOf(piraeus: Piraeus, satellites: readonly PlannedObject[], { roomLabel, mayFreeze }: PlanOptions): readonly string[] {
  const isTolerationAdded = dropsFencedSatellites(piraeus)
  const settings = missingSettings(piraeus, roomLabel)
  const restarted = isTolerationAdded ? piraeus.workloads : settings.map(({ workload }) => workload)
  const isInHostNetwork = workloadsOf(piraeus, 'linstor-satellite').every(usesHostNetwork)
  const satelliteEffect = isInHostNetwork ? `${SATELLITES_RESTART} VMs keep running.` : `${SATELLITES_RESTART} ${NETWORK_CHANGES}`
  return [
    ...(settings.length === 0 ? [] : [`The new patches set: ${settings.map(({ title }) => title).join('; ')}.`]),
    ...(satellites.some(isChanged) && !areSatellitesPrepared(piraeus) ? [satelliteEffect] : []),
    ...new Set(restarted.flatMap(({ metadata }) => RESTART_EFFECTS[metadata.name] ?? [])),
    ...(addsSafeResync(piraeus) ? [RESYNC_EFFECT] : []),
    ...(mayFreeze && !hasFreezeMode(piraeus.cluster) ? [FREEZE_EFFECT] : []),
  ]
}

function notesOn(piraeus: Piraeus, satellites: readonly PlannedObject[], { roomLabel, storagePool }: ClassOptions): readonly string[] {
  const notes: string[] = []
  const spanning = classesSpanningRooms(piraeus, roomLabel)
  const forVms = defaultClassForVms(piraeus)
  const names = spanning.map(({ metadata }) => metadata.name).join(' or ')
  notes.push(
    names
      ? `Create VM disks from the StorageClass ${names}.`
      : `The StorageClass ${CLASS_NAME} uses the pool ${storagePool ?? `${onlyPool(piraeus)}, your only one`}.`,
  )
  if (forVms ? !spanning.includes(forVms) : spanning.length > 0)
    notes.push(
      'The default class for VMs, which holds their TPM and EFI state, may not span the rooms. Give a class that does, and no other, ' +
        'the annotation storageclass.kubevirt.io/is-default-virt-class=true.',
    )
  if (piraeus.satellites.length > 0 && !areSatellitesPrepared(piraeus) && !satellites.some(isChanged))
    notes.push(
      `Another LinstorSatelliteConfiguration overrides hostNetwork or the tolerations of "${CONFIGURATION_NAME}". ` +
        'Remove that setting: kubectl edit linstorsatelliteconfigurations',
    )
  if (!hasProperty(piraeus.cluster, SAFE_RESYNC) && !knowsSafeResync(piraeus))
    notes.push(`The controller's image does not show LINSTOR 1.33 or newer. DRBD 9.3 needs that version, and then: ${SET_SAFE_RESYNC}`)
  return notes
}

/** @throws if the StorageClass cannot be planned */
export function planPiraeus(piraeus: Piraeus, options: PlanOptions): Plan {
  const satellites = planSatellites(piraeus, options.roomLabel)
  return {
    objects: [...satellites, ...planStorageClass(piraeus, options), planCluster(piraeus, options)],
    effects: effectsOf(piraeus, satellites, options),
    notes: notesOn(piraeus, satellites, options),
  }
}

const FENCING = { name: 'DrbdOptions/Net/fencing', value: 'resource-and-stonith' }
const PROPERTIES = [FENCING, { name: 'DrbdOptions/Net/ping-int', value: '1' }, { name: 'DrbdOptions/Resource/quorum', value: 'off' }]
const HA_CONTROLLER = ['spec', 'highAvailabilityController', 'enabled']

const hasProperty = (cluster: ApiObject, { name, value }: typeof FENCING): boolean =>
  textAt(
    propertiesOf(cluster).findLast((property) => textAt(property, 'name') === name),
    'value',
  ) === value

/** Whether DRBD freezes a writer that loses its peer. */
export const freezesWriters = (cluster: ApiObject): boolean => hasProperty(cluster, FENCING)

export const hasFreezeMode = (cluster: ApiObject): boolean =>
  PROPERTIES.every((property) => hasProperty(cluster, property)) && at(cluster, ...HA_CONTROLLER) === false

function withProperties(cluster: ApiObject, wanted: readonly (typeof FENCING)[]): ApiObject {
  const own = propertiesOf(cluster)
  const properties = [
    ...own.map((property) => wanted.find(({ name }) => name === textAt(property, 'name')) ?? property),
    ...wanted.filter(({ name }) => !own.some((property) => textAt(property, 'name') === name)),
  ]
  return withField(cluster, ['spec', 'properties'], properties)
}

const withFreezeMode = (cluster: ApiObject): ApiObject => withField(withProperties(cluster, PROPERTIES), HA_CONTROLLER, false)

/** With DRBD 9.3's default, a resync can miss a write. It does not depend on freeze mode, and older versions of DRBD ignore it. */
const SAFE_RESYNC = { name: 'DrbdOptions/PeerDevice/resync-without-replication', value: 'no' }
export const SET_SAFE_RESYNC = `linstor controller set-property ${SAFE_RESYNC.name} ${SAFE_RESYNC.value}`

/** LINSTOR before 1.33 rejects the property, which could keep the operator from setting the others. */
function knowsSafeResync(piraeus: Piraeus): boolean {
  const [image = ''] = workloadsOf(piraeus, 'linstor-controller').map((one) => textAt(containerOf(one, 'linstor-controller'), 'image'))
  const [, major = 0, minor = 0] = /:v?(\d+)\.(\d+)\.\d[^/]*$/.exec(image)?.map(Number) ?? []
  return major > 1 || (major === 1 && minor >= 33)
}

const addsSafeResync = (piraeus: Piraeus): boolean => !hasProperty(piraeus.cluster, SAFE_RESYNC) && knowsSafeResync(piraeus)

/** Undefined if every satellite uses the host network. Otherwise each restart of a satellite would freeze the writers. */
export function networkObstacle(piraeus: Piraeus): string | undefined {
  const daemonSets = workloadsOf(piraeus, 'linstor-satellite')
  if (daemonSets.length === 0 || daemonSets.length < piraeus.satellites.length) return 'not every satellite has been created yet'
  const isDone = daemonSets.every(usesHostNetwork) && piraeus.satellitePods.every(({ isInHostNetwork }) => isInHostNetwork)
  return isDone ? undefined : 'not every satellite uses the host network yet'
}

const CLASS_NAME = 'two-rooms'
const DEFAULT_FOR_VMS = 'storageclass.kubevirt.io/is-default-virt-class'

export interface ClassOptions {
  readonly roomLabel: string
  readonly storagePool?: string | undefined
}

/** linstor-csi ignores the case of a parameter's name, and accepts it without the driver's prefix. */
const parameterOf = (storageClass: ApiObject, ...names: readonly string[]): string =>
  Object.entries(mapAt(storageClass, 'parameters')).find(([key]) =>
    names.includes(key.replace(`${LINSTOR_DRIVER}/`, '').toLowerCase()),
  )?.[1] ?? ''

function spansRooms(storageClass: ApiObject, roomLabel: string): boolean {
  const labels = parameterOf(storageClass, 'replicasondifferent').split(/\s+/)
  return (
    textAt(storageClass, 'provisioner') === LINSTOR_DRIVER &&
    Number(parameterOf(storageClass, 'placementcount', 'autoplace')) >= 2 &&
    labels.some((label) => label === roomLabel || label.endsWith(`/${roomLabel}`))
  )
}

export const classesSpanningRooms = ({ storageClasses }: Piraeus, roomLabel: string): readonly ApiObject[] =>
  storageClasses.filter((storageClass) => spansRooms(storageClass, roomLabel))

/** The class on which KubeVirt puts persistent TPM and EFI state, if one is marked for VMs. */
const defaultClassForVms = ({ storageClasses }: Piraeus): ApiObject | undefined =>
  storageClasses.find((storageClass) => textAt(storageClass, 'metadata', 'annotations', DEFAULT_FOR_VMS) === 'true')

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

/** @throws if the name is taken, or the pool is unknown */
function newStorageClass(piraeus: Piraeus, { roomLabel, storagePool }: ClassOptions): ApiObject {
  if (piraeus.storageClasses.some(({ metadata }) => metadata.name === CLASS_NAME))
    throw new Error(
      `the StorageClass ${CLASS_NAME} does not spread two replicas by ${roomLabel}, and a class cannot be changed. ` +
        `Check --room-label, or delete the class, which keeps its volumes: kubectl delete storageclass ${CLASS_NAME}`,
    )
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: CLASS_NAME, ...(defaultClassForVms(piraeus) === undefined && { annotations: { [DEFAULT_FOR_VMS]: 'true' } }) },
    provisioner: LINSTOR_DRIVER,
    reclaimPolicy: 'Delete',
    volumeBindingMode: 'Immediate',
    allowVolumeExpansion: true,
    parameters: {
      [`${LINSTOR_DRIVER}/storagePool`]: storagePool ?? onlyPool(piraeus),
      [`${LINSTOR_DRIVER}/placementCount`]: '2',
      [`${LINSTOR_DRIVER}/replicasOnDifferent`]: roomLabel,
    },
  }
}
