/** The checks of `roomfence check --pre` for what runs beside roomfence: programs that delete pods or fence nodes, and pods that a failover needs. Pure. */
import { deletingTemplate } from '../../domain/failover/executor/medik8s-settings.ts'
import { FENCED_TAINT_KEY, fullName, OUT_OF_SERVICE_TAINT_KEY } from '../../domain/failover/fence/names.ts'
import { toleratesFence, toleratesTaint } from '../../domain/failover/fence/taints.ts'
import { isLauncher } from '../../lib/kubernetes/pod.ts'
import { at, listAt, mapAt, numberAt, textAt, texts } from '../../lib/kubernetes/reading.ts'
import { nameOf } from '../../lib/kubernetes/resources.ts'
import { asFinding, type Check, fail, type Findings, warn } from '../check.ts'
import { controllersInOneRoom, serviceOf, STARTING_VMS } from '../services.ts'
import { type Cluster, containersOf, imagesOf, type Pod } from './cluster.ts'
import { longhornSetting } from './longhorn.ts'
import { RUN_PIRAEUS } from './piraeus.ts'

// Programs that act on silent nodes without a proof.

/** @param isActive judges the container's command line */
const runs = ({ pods }: Cluster, image: RegExp, isActive: (options: readonly string[]) => boolean = () => true): boolean =>
  pods
    .flatMap(containersOf)
    .some((one) => image.test(textAt(one, 'image')) && isActive(texts([...listAt(one, 'command'), ...listAt(one, 'args')])))

/** These versions block the current user of an out-of-service node's volumes (rook/rook#14832): by minor version, the first patch that does not. */
const ROOK_FIXED_IN: Readonly<Record<string, number>> = { 12: Infinity, 13: Infinity, 14: 12, 15: 5 }

/** Rook fences only with CSI-Addons, and only if the feature is enabled. */
function rookFindings({ pods, rookSettings }: Cluster): Findings {
  const operator = pods.find(({ name }) => name.startsWith('rook-ceph-operator'))
  if (!operator || !rookSettings) return []
  const [, version, minor = '', patch] = /(?:^|[/ ])rook\/ceph:v(1\.(\d+)\.(\d+))/.exec(imagesOf(operator).join(' ')) ?? []
  const settings = rookSettings.find((one) => textAt(one, 'metadata', 'namespace') === operator.namespace)
  return (
    Number(patch) < (ROOK_FIXED_IN[minor] ?? 0) &&
    textAt(settings, 'data', 'ROOK_WATCH_FOR_NODE_FAILURE').toLowerCase() !== 'false' &&
    fail(
      `Rook ${version} may blocklist the surviving node that took over the volume of a node that is out of service`,
      `kubectl -n ${operator.namespace} patch configmap rook-ceph-operator-config --type merge -p '{"data":{"ROOK_WATCH_FOR_NODE_FAILURE":"false"}}'; or a newer Rook`,
    )
  )
}

/** An empty value is Harvester's default, which is on. */
function isHarvesterResetting({ harvesterSettings }: Cluster): boolean {
  const policy = harvesterSettings?.find((one) => nameOf(one) === 'vm-force-reset-policy')
  try {
    return policy !== undefined && at(JSON.parse(textAt(policy, 'value') || textAt(policy, 'default')), 'enable') !== false
  } catch {
    return true
  }
}

function deleters(known: Cluster): Findings {
  const longhornDeletes = longhornSetting(known, 'node-down-pod-deletion-policy') ?? 'do-nothing'
  return [
    rookFindings(known),
    (runs(known, /(?:piraeus|linstor-k8s)-ha-controller/) || known.pods.some((pod) => serviceOf(pod) === 'ha-controller')) &&
      warn(
        "Piraeus' HA controller runs: it deletes pods where DRBD has lost its quorum, without roomfence's proofs",
        'keep it until the agents are armed. roomfence piraeus then prints its removal together with freeze mode',
      ),
    runs(known, /(?:^|\/)podmon(?:[:@]|$)/) &&
      warn(
        'podmon runs: it deletes pods with the label podmon.dellemc.com/driver by force when their node is silent',
        'take that label off workloads that roomfence is to bring back, or switch podmon off',
      ),
    runs(known, /(?:^|\/)stork(?:[:@]|$)/, (options) => !options.includes('--health-monitor=false')) &&
      warn(
        "Portworx' Stork runs: it deletes pods of nodes whose Portworx is silent, and their VolumeAttachments, without a proof",
        'StorageCluster: spec.stork.args: { health-monitor: "false" }',
      ),
    runs(known, /(?:^|\/)hpestorage\/csi-driver(?:[:@]|$)/, (options) => options.includes('--pod-monitor')) &&
      warn(
        "HPE's CSI driver deletes pods with the label monitored-by: hpe-csi when their node is silent, without a proof",
        'take that label off workloads that roomfence is to bring back, or --pod-monitor out of hpe-csi-controller',
      ),
    longhornDeletes !== 'do-nothing' &&
      warn(
        `Longhorn deletes pods of silent nodes by force (node-down-pod-deletion-policy: ${longhornDeletes})`,
        'set it to do-nothing: roomfence deletes them when they have stopped',
      ),
    isHarvesterResetting(known) &&
      fail(
        'Harvester starts VMs of silent nodes elsewhere without a proof that they have stopped (vm-force-reset-policy), so a VM may run twice',
        'set vm-force-reset-policy to {"enable":false}',
      ),
  ]
}

/** The annotations that keep the cluster autoscaler and Karpenter from removing a node. */
const KEEPING = ['cluster-autoscaler.kubernetes.io/scale-down-disabled', 'karpenter.sh/do-not-disrupt']
/** The controller of a Machine of Cluster API or OpenShift may run in another cluster. */
const MACHINES = ['cluster.x-k8s.io/machine', 'machine.openshift.io/machine']

function movers(known: Cluster): Findings {
  const members = known.nodes
    .filter(({ name }) => known.rooms.has(name))
    .map(({ name, labels, object }) => ({ name, labels, notes: mapAt(object, 'metadata', 'annotations') }))
  const removable = members.filter(({ notes }) => !KEEPING.some((key) => notes[key] === 'true')).map(({ name }) => name)
  return [
    members.some(({ notes }) => MACHINES.some((key) => key in notes)) &&
      warn(
        'nodes belong to Machines: a MachineHealthCheck would delete a silent node without a proof',
        'exclude these Machines from every MachineHealthCheck, also in a management cluster',
      ),
    members.some(({ labels }) => 'node-manager.deckhouse.io/fencing-enabled' in labels) &&
      warn("Deckhouse's fencing is on: it deletes the pods of a silent node without a proof", 'remove fencing from the NodeGroup'),
    runs(known, /(?:^|\/)descheduler(?:[:@]|$)/) &&
      warn(
        'the descheduler runs: it may evict what a fence holds back, and Kubernetes then starts that elsewhere',
        'docs/operations.md, "Descheduler and autoscaler"',
      ),
    runs(known, /cluster-autoscaler|karpenter/) &&
      removable.length > 0 &&
      warn(
        `an autoscaler runs, and may remove ${removable.length} nodes: idle ones, on which a lost room's VMs would start, and silent ones without a proof`,
        `kubectl annotate node ${removable[0]} cluster-autoscaler.kubernetes.io/scale-down-disabled=true; for Karpenter karpenter.sh/do-not-disrupt=true`,
      ),
  ]
}

// Medik8s must act after roomfence or not at all (docs/integrations/medik8s.md).

/** The nodes of a lost room become NotReady within ten seconds of each other. */
const MIN_UNHEALTHY_MS = 30_000
const UNITS_MS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** `5m0s`, as Go writes it. */
export const durationMs = (text: string): number =>
  [...text.matchAll(/([\d.]+)(h|ms|m|s)/g)].reduce((sum, [, count, unit = '']) => sum + Number(count) * (UNITS_MS[unit] ?? 0), 0)

function healthCheckFindings(check: unknown): Findings {
  const name = nameOf(check)
  const [minHealthy, maxUnhealthy] = ['minHealthy', 'maxUnhealthy'].map(
    (field) => numberAt(check, 'spec', field) ?? textAt(check, 'spec', field),
  )
  const afterMs = Math.min(...listAt(check, 'spec', 'unhealthyConditions').map((condition) => durationMs(textAt(condition, 'duration'))))
  const isMoreThanHalf = typeof minHealthy === 'string' && minHealthy.endsWith('%') && Number.parseInt(minHealthy, 10) > 50
  const seen = maxUnhealthy === '' ? `minHealthy: ${minHealthy === '' ? 'none' : minHealthy}` : `maxUnhealthy: ${maxUnhealthy}`
  return [
    !isMoreThanHalf &&
      warn(`NodeHealthCheck ${name} has ${seen}: it remediates a whole room that is lost`, `minHealthy: 51%, and no maxUnhealthy`),
    afterMs < MIN_UNHEALTHY_MS &&
      warn(
        `NodeHealthCheck ${name} calls a node unhealthy after ${afterMs / 1000} s, one after the other while a room is lost`,
        'duration: 30s or more in its unhealthyConditions',
      ),
    durationMs(textAt(check, 'spec', 'stormCooldownDuration')) === 0 &&
      warn(
        `NodeHealthCheck ${name} has no stormCooldownDuration: it remediates the last node of a room that comes back`,
        'stormCooldownDuration: 90s',
      ),
  ]
}

function medik8sFindings({ healthChecks, remediationTemplates = [], remediationConfigs = [] }: Cluster): Findings {
  if (!healthChecks) return []
  const deletingTemplates = remediationTemplates.flatMap((one) => deletingTemplate(one) ?? [])
  const names = healthChecks.map(nameOf).join(', ')
  return [
    deletingTemplates.length > 0 &&
      fail(
        `SelfNodeRemediationTemplate ${deletingTemplates.join(', ')} deletes all pods of a node, also those that a fence holds`,
        'remediationStrategy: OutOfServiceTaint',
      ),
    healthChecks.map(healthCheckFindings),
    healthChecks.length > 1 && warn(`${names}: each NodeHealthCheck counts its own nodes alone`, 'one NodeHealthCheck for all workers'),
    remediationConfigs.some((one) => ['', '/dev/watchdog', '/dev/watchdog0'].includes(textAt(one, 'spec', 'watchdogFilePath'))) &&
      warn(
        'SelfNodeRemediation opens the same watchdog as roomfence, and only one of them can',
        'another device for it: watchdogFilePath in its SelfNodeRemediationConfig',
      ),
  ]
}

// The pods of VMs.

/** A pause can last as long as the restart of a switch. */
const LONG_PAUSE_SECONDS = 300

const launchers = ({ pods }: Cluster): readonly Pod[] =>
  pods.filter((pod) => isLauncher(pod) || pod.labels['kubevirt.io'] === 'virt-launcher')

/** Missing fields have the defaults of Kubernetes. */
const probeSeconds = (probe: unknown): number =>
  probe === undefined ? Infinity : (numberAt(probe, 'periodSeconds') ?? 10) * (numberAt(probe, 'failureThreshold') ?? 3)

function probedVms(cluster: Cluster): Findings {
  const probed = launchers(cluster).filter((pod) =>
    containersOf(pod).some((one) => probeSeconds(at(one, 'livenessProbe')) < LONG_PAUSE_SECONDS),
  )
  return (
    probed[0] &&
    warn(
      `${probed.length} VMs, ${fullName(probed[0])} first: a node without a permit pauses them, and the kubelet kills what does not answer`,
      `give their livenessProbe at least ${LONG_PAUSE_SECONDS} s (periodSeconds x failureThreshold), or use a guest watchdog instead`,
    )
  )
}

function evictedVms(cluster: Cluster): Findings {
  const seconds = launchers(cluster).flatMap(({ tolerations }) => {
    // Eviction uses the first toleration that matches.
    const first = tolerations.find((one) => toleratesTaint([one], { key: 'node.kubernetes.io/unreachable', effect: 'NoExecute' }))
    return first ? (first.tolerationSeconds ?? []) : 0
  })
  return (
    seconds.length > 0 &&
    warn(
      `${seconds.length} VMs are deleted when their node has reached no API server for ${Math.min(...seconds)} s, though they run`,
      'tolerations for node.kubernetes.io/unreachable and not-ready without tolerationSeconds in their templates',
    )
  )
}

// The pods that a failover or a returning node depends on.

/** Every node needs these pods for its volumes and VMs. */
const ON_NODE = /(?:^|-)(linstor-satellite|linstor-csi-node|virt-handler|csi-[\w-]*(?:node|plugin))[-.]/

/** The failover does not delete a pod that tolerates its taint, and no volume is attached without LINSTOR's two controllers. */
function controllerFindings({ pods, rooms }: Cluster): Findings {
  const staying = pods.filter(
    (pod) => rooms.has(pod.nodeName) && /^linstor-(?:csi-)?controller$/.test(serviceOf(pod) ?? '') && toleratesFence(pod.tolerations),
  )
  return [
    staying.length > 0 &&
      fail(
        `${staying.map(fullName).join(', ')}: tolerates the taint of a fenced node, so it would stay in a lost room and no VM would start`,
        'remove { operator: Exists } from spec.tolerations of the LinstorCluster, and then run roomfence piraeus',
      ),
    controllersInOneRoom(pods, (node) => rooms.get(node)).map((one) => asFinding('warn', one)),
  ]
}

function intolerantPods({ pods }: Cluster): Findings {
  const programs = [
    ...new Set(pods.flatMap(({ name, tolerations }) => (toleratesFence(tolerations) ? [] : (ON_NODE.exec(name)?.[1] ?? [])))),
  ]
  return (
    programs.length > 0 &&
    warn(
      `${programs.join(', ')}: a fenced node gets no replacement for this pod, and cannot return without it`,
      `let these DaemonSets tolerate ${FENCED_TAINT_KEY} and ${OUT_OF_SERVICE_TAINT_KEY}. For Piraeus, ${RUN_PIRAEUS}`,
    )
  )
}

/** A pod is bound by a node selector, or by a spread constraint that counts lost nodes. */
function isBoundToRoom({ spec, migration }: Pod, roomLabel: string): boolean {
  const constraints = listAt(spec, 'topologySpreadConstraints')
  const terms = listAt(spec, 'affinity', 'nodeAffinity', 'requiredDuringSchedulingIgnoredDuringExecution', 'nodeSelectorTerms')
  const isOfOneRoom = (term: unknown): boolean =>
    listAt(term, 'matchExpressions').some((one) => textAt(one, 'key') === roomLabel && listAt(one, 'values').length === 1)
  // The selector that `rebalance` gave a migration stays on its launcher, but does not apply to a restart.
  const isRebalanced = migration.startsWith('roomfence-home-')
  return (
    (mapAt(spec, 'nodeSelector')[roomLabel] !== undefined && !isRebalanced) ||
    (terms.length > 0 && terms.every(isOfOneRoom)) ||
    constraints.some(
      (one) =>
        textAt(one, 'topologyKey') === roomLabel &&
        textAt(one, 'whenUnsatisfiable') === 'DoNotSchedule' &&
        textAt(one, 'nodeTaintsPolicy') !== 'Honor',
    )
  )
}

function boundPods({ pods, roomLabel }: Cluster): Findings {
  const bound = pods.filter((pod) => isBoundToRoom(pod, roomLabel))
  return (
    bound[0] &&
    warn(
      `${bound.length} pods, ${fullName(bound[0])} first, may run in their room alone, or want as many in each room: they stay down with it`,
      'prefer a room instead of requiring it; whenUnsatisfiable: ScheduleAnyway, or nodeTaintsPolicy: Honor',
    )
  )
}

const group = 'surroundings'

export const withoutVms = (cluster: Cluster): string | false => launchers(cluster).length === 0 && 'no VM runs'

export const neighbourChecks: readonly Check<Cluster>[] = [
  { id: 'OtherFencing', group, claim: 'nothing else fences nodes or deletes their pods by force', findings: deleters },
  { id: 'LivenessProbe', group, claim: 'no liveness probe kills a paused VM', whyNotChecked: withoutVms, findings: probedVms },
  {
    id: 'VmEviction',
    group,
    claim: 'Kubernetes deletes no VM that runs on a node without an API server',
    whyNotChecked: withoutVms,
    findings: evictedVms,
  },
  { id: 'OtherMovers', group, claim: 'nothing else moves VMs or removes their nodes', findings: movers },
  {
    id: 'ControllerInOneRoom',
    group,
    claim: 'the components that start VMs run in each room',
    whyNotChecked: ({ pods }) => !pods.some((pod) => STARTING_VMS.includes(serviceOf(pod) ?? '')) && 'none of their pods was found',
    findings: controllerFindings,
  },
  {
    id: 'FenceNotTolerated',
    group,
    claim: 'the pods that a fenced node needs for its return may run there',
    whyNotChecked: ({ pods }) => !pods.some(({ name }) => ON_NODE.test(name)) && 'none of those pods was found',
    findings: intolerantPods,
  },
  { id: 'PodBoundToRoom', group, claim: 'no pod is bound to its room', findings: boundPods },
  {
    id: 'Medik8s',
    group,
    claim: 'Medik8s leaves to roomfence what is lost with a room',
    isInUse: ({ healthChecks }) => healthChecks !== undefined,
    whyNotChecked: ({ healthChecks }) => healthChecks?.length === 0 && 'there is no NodeHealthCheck',
    findings: medik8sFindings,
  },
]
