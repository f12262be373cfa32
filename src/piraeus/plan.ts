/** The objects that a Piraeus installation needs for roomfence. A plan only adds to what the site has. Pure. */
import { isDeepStrictEqual } from 'node:util'
import { FENCED_TAINT_KEY, OUT_OF_SERVICE_TAINT_KEY } from '../domain/failover/fence/names.ts'
import { toleratesFence, toleratesTaint } from '../domain/failover/fence/taints.ts'
import { at, listAt } from '../lib/kubernetes/reading.ts'
import { hasFreezeMode, withFreezeMode } from './freeze-mode.ts'
import {
  type ApiObject,
  PIRAEUS_API,
  type Piraeus,
  runsOnFencedNode,
  tolerationsOf,
  usesHostNetwork,
  withField,
  workloadsOf,
} from './objects.ts'
import { missingSettings } from './settings.ts'
import { CLASS_NAME, type ClassOptions, classesSpanningRooms, defaultClassForVms, newStorageClass } from './storage-class.ts'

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
  /** What applying the plan restarts or interrupts. */
  readonly effects: readonly string[]
  readonly notes: readonly string[]
}

const CONFIGURATION_NAME = 'roomfence'
const POD_SPEC = ['spec', 'podTemplate', 'spec']
const OUT_OF_SERVICE = { key: OUT_OF_SERVICE_TAINT_KEY, operator: 'Exists', effect: 'NoExecute' }

const RESTART_EFFECTS: Readonly<Record<string, string>> = {
  'linstor-controller': 'The LINSTOR controller restarts. VMs keep running, but no volume is created or attached meanwhile.',
  'linstor-csi-controller': 'The CSI controller restarts. VMs keep running.',
  'linstor-csi-node': 'The CSI pods restart, one node at a time. VMs keep running.',
}
const SATELLITES_RESTART = 'All satellites restart at the same time.'
const NETWORK_CHANGES =
  'VMs without quorum or a local replica stall meanwhile. First allow TCP ports 3366, 3367 and 7000 to 7999 between the hosts.'
const FREEZE_EFFECT =
  'Freeze mode begins, and the HA controller is removed. From then on, only the agents resume a writer that lost its peer.'

export const isChanged = ({ live, wanted }: PlannedObject): boolean => !isDeepStrictEqual(live, wanted)

export const areSatellitesPrepared = (piraeus: Piraeus): boolean => {
  const daemonSets = workloadsOf(piraeus, 'linstor-satellite')
  return daemonSets.length > 0 && daemonSets.every((one) => usesHostNetwork(one) && runsOnFencedNode(one))
}

function withTolerations(configuration: ApiObject, added: readonly object[]): ApiObject {
  const own = tolerationsOf(at(configuration, ...POD_SPEC))
  return toleratesFence(own) ? configuration : withField(configuration, [...POD_SPEC, 'tolerations'], [...own, ...added])
}

/**
 * A list of tolerations replaces those of all configurations with earlier names. Ours tolerates every taint, so it loses none of theirs.
 * That adds no pod, because each satellite has its own DaemonSet for one node. A later list must tolerate a fence itself.
 */
function planSatellites(piraeus: Piraeus): readonly PlannedObject[] {
  const live = piraeus.configurations.find(({ metadata }) => metadata.name === CONFIGURATION_NAME)
  if (areSatellitesPrepared(piraeus)) return live ? [{ live, wanted: live }] : []
  const base = live ?? { apiVersion: PIRAEUS_API, kind: 'LinstorSatelliteConfiguration', metadata: { name: CONFIGURATION_NAME } }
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
  return { live, wanted: mayFreeze ? withFreezeMode(prepared) : prepared }
}

function effectsOf(piraeus: Piraeus, satellites: readonly PlannedObject[], { roomLabel, mayFreeze }: PlanOptions): readonly string[] {
  const isTolerationAdded = dropsFencedSatellites(piraeus)
  const restarted = isTolerationAdded ? piraeus.workloads : missingSettings(piraeus, roomLabel).map(({ workload }) => workload)
  const isInHostNetwork = workloadsOf(piraeus, 'linstor-satellite').every(usesHostNetwork)
  const satelliteEffect = isInHostNetwork ? `${SATELLITES_RESTART} VMs keep running.` : `${SATELLITES_RESTART} ${NETWORK_CHANGES}`
  return [
    ...(satellites.some(isChanged) ? [satelliteEffect] : []),
    ...new Set(restarted.flatMap(({ metadata }) => RESTART_EFFECTS[metadata.name] ?? [])),
    ...(mayFreeze && !hasFreezeMode(piraeus.cluster) ? [FREEZE_EFFECT] : []),
  ]
}

function notesOn(piraeus: Piraeus, satellites: readonly PlannedObject[], roomLabel: string): readonly string[] {
  const notes: string[] = []
  const spanning = classesSpanningRooms(piraeus, roomLabel)
  const forVms = defaultClassForVms(piraeus)
  if (spanning.length > 0)
    notes.push(`Create VM disks from the StorageClass ${spanning.map(({ metadata }) => metadata.name).join(' or ')}.`)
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
  return notes
}

/** @throws if the StorageClass cannot be planned */
export function planPiraeus(piraeus: Piraeus, options: PlanOptions): Plan {
  const satellites = planSatellites(piraeus)
  return {
    objects: [...satellites, ...planStorageClass(piraeus, options), planCluster(piraeus, options)],
    effects: effectsOf(piraeus, satellites, options),
    notes: notesOn(piraeus, satellites, options.roomLabel),
  }
}
