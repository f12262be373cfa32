/** The objects that a Piraeus installation needs for roomfence. A plan keeps what the site has, and never turns freeze mode off. Pure. */
import { isDeepStrictEqual } from 'node:util'
import { tolerationsOf } from '../../lib/kubernetes/pod.ts'
import { at, listAt, textAt } from '../../lib/kubernetes/reading.ts'
import { FENCED_TAINT_KEY, OUT_OF_SERVICE_TAINT_KEY } from '../failover/fence/names.ts'
import { toleratesFence, toleratesTaint } from '../failover/fence/taints.ts'
import {
  type ApiObject,
  componentOf,
  linstorCommand,
  type Piraeus,
  PIRAEUS_API,
  runsOnFencedNode,
  usesHostNetwork,
  withField,
  workloadsOf,
} from './objects.ts'
import { lacksCacheFlags, missingSettings } from './settings.ts'
import { type ClassOptions, planClasses } from './storage-classes.ts'
import { knowsSafeResync, linstorVersion, SAFE_RESYNC } from './versions.ts'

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

export const NO_WORKLOADS = 'no Deployment or DaemonSet belongs to the LinstorCluster'

const CONFIGURATION_NAME = 'roomfence'
const COPIED_LABELS = ['topology.kubernetes.io/zone', 'topology.kubernetes.io/region']
const POD_SPEC = ['spec', 'podTemplate', 'spec']
const OUT_OF_SERVICE = { key: OUT_OF_SERVICE_TAINT_KEY, operator: 'Exists', effect: 'NoExecute' }

const RESTART_EFFECTS: Readonly<Record<string, string>> = {
  'linstor-controller': 'The LINSTOR controller restarts. VMs keep running, but no volume is created or attached meanwhile.',
  'linstor-csi-controller': 'The CSI controller restarts. VMs keep running.',
  'linstor-csi-node': 'The CSI pods restart, one node at a time. VMs keep running.',
  'linstor-csi-nfs-server': 'The NFS servers restart, and ReadWriteMany file systems stall until their exports have moved.',
}
const SATELLITES_RESTART = 'All satellites restart at the same time.'
const NETWORK_CHANGES =
  'Until they run again, VMs that lose quorum or have no replica on their node stall. They then use TCP ports 3366, 3367 and 7000 to 7999 of the hosts.'
const FREEZE_EFFECT =
  "Freeze mode replaces DRBD's quorum and the HA controller: a writer that loses its peer waits for the agents. No VM restarts."
const DEMOTION_EFFECT = 'DRBD no longer demotes a frozen writer by itself. No VM restarts.'
const RESYNC_EFFECT = "DRBD 9.3's resync-without-replication is off for each volume once it reconnects. No VM restarts."

const restartEffect = (workload: ApiObject): string =>
  RESTART_EFFECTS[componentOf(workload)] ?? `The pods of ${workload.metadata.name} restart. VMs keep running.`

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

/**
 * An operator that has `spec.tolerations` removes the satellite of a node with any other NoExecute taint. roomfence's own taints are
 * NoSchedule, but Medik8s and administrators set out-of-service with NoExecute. The list also reaches the controllers, so it must not get
 * roomfence's taints: they would stay in a lost room.
 */
export const dropsTaintedSatellites = ({ cluster, hasTolerationsField }: Piraeus): boolean =>
  hasTolerationsField && !toleratesTaint(tolerationsOf(cluster.spec), OUT_OF_SERVICE)

function planCluster(piraeus: Piraeus, { roomLabel, mayFreeze }: PlanOptions): PlannedObject {
  const live = piraeus.cluster
  const append = (cluster: ApiObject, field: string, entries: readonly object[]): ApiObject =>
    entries.length === 0 ? cluster : withField(cluster, ['spec', field], [...listAt(cluster, 'spec', field), ...entries])
  const patches = missingSettings(piraeus, roomLabel).flatMap(({ entries }) => entries)
  const prepared = append(append(live, 'patches', patches), 'tolerations', dropsTaintedSatellites(piraeus) ? [OUT_OF_SERVICE] : [])
  const safe = addsSafeResync(piraeus) ? withProperties(prepared, [SAFE_RESYNC]) : prepared
  return { live, wanted: mayFreeze ? withFreezeMode(safe) : safe }
}

function effectsOf(piraeus: Piraeus, satellites: readonly PlannedObject[], { roomLabel, mayFreeze }: PlanOptions): readonly string[] {
  const isTolerationAdded = dropsTaintedSatellites(piraeus)
  const settings = missingSettings(piraeus, roomLabel)
  const restarted = isTolerationAdded ? piraeus.workloads : settings.map(({ workload }) => workload)
  const isInHostNetwork = workloadsOf(piraeus, 'linstor-satellite').every(usesHostNetwork)
  const satelliteEffect = isInHostNetwork ? `${SATELLITES_RESTART} VMs keep running.` : `${SATELLITES_RESTART} ${NETWORK_CHANGES}`
  return [
    ...(settings.length === 0 ? [] : [`The new patches set: ${settings.map(({ title }) => title).join('; ')}.`]),
    ...(isTolerationAdded || (satellites.some(isChanged) && !areSatellitesPrepared(piraeus)) ? [satelliteEffect] : []),
    ...new Set(restarted.flatMap((one) => (componentOf(one) === 'linstor-satellite' ? [] : restartEffect(one)))),
    ...(addsSafeResync(piraeus) ? [RESYNC_EFFECT] : []),
    ...(mayFreeze && !hasFreezeMode(piraeus.cluster) ? [FREEZE_EFFECT] : []),
    ...(mayFreeze && !hasProperty(piraeus.cluster, NO_DEMOTION) ? [DEMOTION_EFFECT] : []),
  ]
}

function notesOn(piraeus: Piraeus, satellites: readonly PlannedObject[]): readonly string[] {
  if (piraeus.workloads.length === 0) return [`The settings of the workloads were not checked: ${NO_WORKLOADS}.`]
  const notes: string[] = []
  if (piraeus.satellites.length > 0 && !areSatellitesPrepared(piraeus) && !satellites.some(isChanged))
    notes.push(
      `Another LinstorSatelliteConfiguration overrides hostNetwork or the tolerations of "${CONFIGURATION_NAME}". ` +
        'Remove that setting: kubectl edit linstorsatelliteconfigurations',
    )
  if (!hasProperty(piraeus.cluster, SAFE_RESYNC) && !knowsSafeResync(linstorVersion(piraeus)))
    notes.push(
      'DRBD 9.3 needs LINSTOR 1.33 or newer, which neither the LinstorCluster nor its image shows. With that version, run: ' +
        `${linstorCommand(piraeus)} controller set-property ${SAFE_RESYNC.name} ${SAFE_RESYNC.value}`,
    )
  if (lacksCacheFlags(piraeus))
    notes.push('The image of linstor-csi has a tag before 1.6, so its caches stay long. That can delay a failover by a minute.')
  return notes
}

/** @throws if a StorageClass cannot be planned */
export function planPiraeus(piraeus: Piraeus, options: PlanOptions): Plan {
  const satellites = planSatellites(piraeus, options.roomLabel)
  const { kept, added, notes } = planClasses(piraeus, options)
  const classes = [...kept.map((live) => ({ live, wanted: live })), ...added.map((wanted) => ({ live: undefined, wanted }))]
  return {
    objects: [...satellites, ...classes, planCluster(piraeus, options)],
    effects: effectsOf(piraeus, satellites, options),
    notes: [...notes, ...notesOn(piraeus, satellites)],
  }
}

const FENCING = { name: 'DrbdOptions/Net/fencing', value: 'resource-and-stonith' }
const PROPERTIES = [FENCING, { name: 'DrbdOptions/Net/ping-int', value: '1' }, { name: 'DrbdOptions/Resource/quorum', value: 'off' }]
/** The operator's default lets DRBD demote a frozen writer, which acknowledges its writes without storing them. */
const NO_DEMOTION = { name: 'DrbdOptions/Resource/on-suspended-primary-outdated', value: 'disconnect' }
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

const withFreezeMode = (cluster: ApiObject): ApiObject =>
  withField(withProperties(cluster, [...PROPERTIES, NO_DEMOTION]), HA_CONTROLLER, false)

const addsSafeResync = (piraeus: Piraeus): boolean => !hasProperty(piraeus.cluster, SAFE_RESYNC) && knowsSafeResync(linstorVersion(piraeus))

/** Undefined if every satellite uses the host network. Otherwise each restart of a satellite would freeze the writers. */
export function networkObstacle(piraeus: Piraeus): string | undefined {
  const daemonSets = workloadsOf(piraeus, 'linstor-satellite')
  if (daemonSets.length === 0 || daemonSets.length < piraeus.satellites.length) return 'not every satellite has been created yet'
  const isDone = daemonSets.every(usesHostNetwork) && piraeus.satellitePods.every(({ isInHostNetwork }) => isInHostNetwork)
  return isDone ? undefined : 'not every satellite uses the host network yet'
}
