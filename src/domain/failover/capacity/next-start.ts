/**
 * What a VM needs at its next start. Its spec decides: the template, or the instance if it has no template or only migrates. The running
 * launcher contributes only what KubeVirt and admission add to a spec. Pure.
 */
import { diskClaimOf, isHotpluggable } from '../../../lib/kubernetes/kubevirt.ts'
import type { Toleration } from '../../../lib/kubernetes/pod.ts'
import { at, listAt, mapAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { type Amounts, findCondition, namespaceOf, quantity } from '../../../lib/kubernetes/resources.ts'
import { type Constraints, constraintsOf, type Labels, type NodeTerms } from '../../../lib/kubernetes/scheduling.ts'
import { HOST_LABELS } from '../../../lib/kubernetes/volumes.ts'

/** The parts of an instance's spec, or of a VM's template, that decide whether its pod can start. */
export interface GuestSpec {
  readonly labels: Labels
  /** Its requests are only the devices that the spec names. */
  readonly rules: Constraints
  /** In bytes. Zero if the spec does not say, as with an instance type. */
  readonly memory: { readonly requested: number; readonly guest: number }
  /** The other fields that change the pod's placement, as text to compare. Those that the spec leaves to a default are absent. */
  readonly demands: Readonly<Record<string, string>>
  readonly disks: readonly { readonly claim: string; readonly isHotplugged: boolean }[]
  /** The paths of the disks that are files on its node. */
  readonly hostDisks: readonly string[]
  /** The objects that its launcher mounts or joins, as `namespace/name`. */
  readonly references: Readonly<Record<'secrets' | 'configMaps' | 'serviceAccounts' | 'networks', readonly string[]>>
  /** An instance type or a preference completes this template. */
  readonly isPartial?: boolean
  readonly hasPendingChanges?: boolean
}

const FEATURE_PREFIX = 'cpu-feature.node.kubevirt.io/'
/** KubeVirt pins the target of a migration to the CPU of its source with selectors that begin with these. */
const MIGRATION_SELECTORS = /^(?:cpu-model-migration|cpu-feature|cpu-vendor|host-model-cpu)\.node\.kubevirt\.io\//
const KUBEVIRT_SELECTORS = /kubevirt\.io\/|^cpumanager$|^kubernetes\.io\/arch$/
const DEDICATED_CPUS = 'domain.cpu.dedicatedCpuPlacement'
const SECRET_FIELDS = [
  ['secret', 'secretName'],
  ['sysprep', 'secret', 'name'],
  ['containerDisk', 'imagePullSecret'],
  ...['cloudInitNoCloud', 'cloudInitConfigDrive'].flatMap((kind) =>
    ['secretRef', 'networkDataSecretRef'].map((ref) => [kind, ref, 'name']),
  ),
  ...['sshPublicKey', 'userPassword'].map((kind) => [kind, 'source', 'secret', 'secretName']),
]
const CONFIG_MAP_FIELDS = [
  ['configMap', 'name'],
  ['sysprep', 'configMap', 'name'],
]
const DEMAND_FIELDS = [
  ...['cores', 'sockets', 'threads', 'model', 'dedicatedCpuPlacement', 'isolateEmulatorThread'].map((field) => ['domain', 'cpu', field]),
  ...['requests', 'limits'].map((kind) => ['domain', 'resources', kind, 'cpu']),
  ['domain', 'memory', 'hugepages'],
  ['domain', 'launchSecurity'],
  ['architecture'],
  ['priorityClassName'],
]

/** @param object an instance, or the template of a VM */
export function guestSpec(object: unknown, namespace: string, compatibleSchedulers?: readonly string[]): GuestSpec {
  const spec = at(object, 'spec')
  const domain = at(spec, 'domain')
  const labels = mapAt(object, 'metadata', 'labels')
  const rules = constraintsOf({ metadata: { namespace, labels }, spec }, compatibleSchedulers)
  const features = listAt(domain, 'cpu', 'features').filter((feature) => ['', 'require'].includes(textAt(feature, 'policy')))
  const devices = [...listAt(domain, 'devices', 'gpus'), ...listAt(domain, 'devices', 'hostDevices')].flatMap(
    (device) => textAt(device, 'deviceName') || [],
  )
  const volumes = listAt(spec, 'volumes')
  const requested = bytesAt(domain, 'resources', 'requests', 'memory') || bytesAt(domain, 'resources', 'limits', 'memory')
  const named = (items: readonly unknown[], fields: readonly (readonly string[])[]): readonly string[] =>
    items
      .flatMap((item) => fields.flatMap((path) => textAt(item, ...path) || []))
      .map((name) => (name.includes('/') ? name : `${namespace}/${name}`))
  return {
    labels,
    rules: {
      ...rules,
      nodeSelector: { ...rules.nodeSelector, ...Object.fromEntries(features.map((one) => [FEATURE_PREFIX + textAt(one, 'name'), 'true'])) },
      requests: Object.fromEntries(devices.map((name) => [name, devices.filter((other) => other === name).length])),
    },
    memory: { requested, guest: bytesAt(domain, 'memory', 'guest') },
    demands: Object.fromEntries(
      DEMAND_FIELDS.flatMap((path) => (at(spec, ...path) ? [[path.join('.'), demandText(at(spec, ...path))]] : [])),
    ),
    disks: volumes.flatMap((volume) => {
      const claim = diskClaimOf(volume) || textAt(volume, 'ephemeral', 'persistentVolumeClaim', 'claimName')
      return claim === '' ? [] : [{ claim, isHotplugged: isHotpluggable(volume) }]
    }),
    hostDisks: volumes.flatMap((volume) => (at(volume, 'hostDisk', 'shared') === true ? [] : textAt(volume, 'hostDisk', 'path') || [])),
    references: {
      secrets: named([...volumes, ...listAt(spec, 'accessCredentials')], SECRET_FIELDS),
      configMaps: named(volumes, CONFIG_MAP_FIELDS),
      serviceAccounts: named(volumes, [['serviceAccount', 'serviceAccountName']]),
      networks: named(listAt(spec, 'networks'), [['multus', 'networkName']]),
    },
  }
}

/** A quantity may be written as a number. */
const demandText = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))

function bytesAt(object: unknown, ...path: readonly string[]): number {
  const value = at(object, ...path)
  return typeof value === 'number' ? value : quantity(textAt(object, ...path))
}

export const templateSpec = (vm: unknown, compatibleSchedulers?: readonly string[]): GuestSpec => ({
  ...guestSpec(at(vm, 'spec', 'template'), namespaceOf(vm), compatibleSchedulers),
  isPartial: ['instancetype', 'preference'].some((matcher) => Boolean(at(vm, 'spec', matcher))),
  hasPendingChanges: findCondition(vm, 'RestartRequired', 'True') !== undefined,
})

/** Whether `nextConstraints` accounts for all that the template has changed since the instance started. */
export function isPredictable(running: GuestSpec, next: GuestSpec): boolean {
  const hasMemory = next.memory.requested + next.memory.guest > 0
  if (next.hasPendingChanges === true && !hasMemory) return false
  // A network definition can require a device of the node.
  if (next.references.networks.some((network) => !running.references.networks.includes(network))) return false
  const isDefault = (field: string, value: string): boolean => !(field in running.demands) && ['1', 'host-model', 'amd64'].includes(value)
  return Object.entries(next.demands).every(([field, value]) => running.demands[field] === value || isDefault(field, value))
}

export interface Launcher {
  readonly createdAt: string
  readonly constraints: Constraints
  readonly running: GuestSpec
}

/**
 * What a launcher has beyond its instance's spec was either added to it, by KubeVirt's cluster-wide settings or by admission, or has been
 * removed from the spec since. Nothing records which, but an addition applies to all launchers of a namespace.
 */
export interface Additions {
  readonly hasSelector: (key: string, launcher: Launcher) => boolean
  readonly hasToleration: (toleration: Toleration) => boolean
}

const tolerationKey = ({ key, operator = 'Equal', value, effect }: Toleration): string => JSON.stringify([key, operator, value, effect])

const extraTolerations = ({ constraints, running }: Launcher): readonly Toleration[] =>
  constraints.tolerations.filter((one) => !running.rules.tolerations.some((own) => tolerationKey(own) === tolerationKey(one)))

/** In doubt, a selector stays and a toleration goes, so that the forecast promises too little. @param launchers of one namespace */
export function additionsOf(launchers: readonly Launcher[], roomLabel: string): Additions {
  const [first = [], ...others] = launchers.map((launcher) => extraTolerations(launcher).map(tolerationKey))
  const common = new Set(others.length === 0 ? [] : first.filter((key) => others.every((keys) => keys.includes(key))))
  const newestFirst = launchers.toSorted((a, b) => Date.parse(b.createdAt) - Date.parse(a.createdAt))
  return {
    hasSelector(key, { createdAt }) {
      // No site confines all of its VMs to one room or node. That is a removed pin, or the destination of a migration.
      if (key === roomLabel || HOST_LABELS.includes(key)) return false
      const newestWithout = newestFirst.find(({ constraints }) => !(key in constraints.nodeSelector))
      return newestWithout === undefined || newestWithout.createdAt < createdAt
    },
    hasToleration: (toleration) => common.has(tolerationKey(toleration)),
  }
}

function nextSelector(launcher: Launcher, next: GuestSpec, additions: Additions): Labels {
  const own = launcher.running.rules.nodeSelector
  const dropsDedicatedCpus = DEDICATED_CPUS in launcher.running.demands && !(DEDICATED_CPUS in next.demands) && next.isPartial !== true
  const isOver = (key: string): boolean => key in own || MIGRATION_SELECTORS.test(key) || (dropsDedicatedCpus && key.endsWith('cpumanager'))
  const added = Object.entries(launcher.constraints.nodeSelector).filter(
    ([key]) => !isOver(key) && (KUBEVIRT_SELECTORS.test(key) || additions.hasSelector(key, launcher)),
  )
  return { ...Object.fromEntries(added), ...(next.isPartial === true && own), ...next.rules.nodeSelector }
}

/** KubeVirt adds requirements on its own node labels to every term. */
function nextNodeAffinity({ constraints, running }: Launcher, { rules }: GuestSpec): NodeTerms | undefined {
  const ownKeys = new Set(running.rules.nodeAffinity?.flatMap(({ matchExpressions = [] }) => matchExpressions.map(({ key }) => key)))
  const added =
    constraints.nodeAffinity?.[0]?.matchExpressions?.filter(({ key }) => key.includes('kubevirt.io/') && !ownKeys.has(key)) ?? []
  if (added.length === 0) return rules.nodeAffinity
  const terms: NodeTerms = rules.nodeAffinity ?? [{}]
  return terms.map((term) => ({ ...term, matchExpressions: [...(term.matchExpressions ?? []), ...added] }))
}

/** The launcher's requests include KubeVirt's overhead, so only the difference between the specs is applied to them. */
function nextRequests({ constraints, running }: Launcher, next: GuestSpec): Amounts {
  const field = next.memory.requested > 0 ? 'requested' : 'guest'
  const before = running.memory[field] || running.memory.requested || running.memory.guest
  const requests = { ...constraints.requests }
  const add = (resource: string, amount: number): void => {
    if (amount !== 0) requests[resource] = Math.max(0, (requests[resource] ?? 0) + amount)
  }
  if (before > 0 && next.memory[field] > 0) add('memory', next.memory[field] - before)
  const devices = { ...(next.isPartial === true && running.rules.requests), ...next.rules.requests }
  for (const device of Object.keys({ ...running.rules.requests, ...devices }))
    add(device, (devices[device] ?? 0) - (running.rules.requests[device] ?? 0))
  return requests
}

export function nextConstraints(launcher: Launcher, next: GuestSpec, additions: Additions): Constraints {
  const { constraints } = launcher
  const { affinity, antiAffinity, spread, tolerations, unsupported } = next.rules
  const requests = nextRequests(launcher, next)
  // Kubernetes adds tolerations of its own taints, and of those that are named after a requested device.
  const isAdded = (one: Toleration): boolean =>
    one.key?.startsWith('node.kubernetes.io/') === true || (one.key ?? '') in requests || additions.hasToleration(one)
  return {
    ...constraints,
    requests,
    nodeSelector: nextSelector(launcher, next, additions),
    nodeAffinity: nextNodeAffinity(launcher, next),
    tolerations: [...tolerations, ...extraTolerations(launcher).filter(isAdded)],
    affinity,
    antiAffinity,
    spread,
    // A webhook may assign the scheduler.
    unsupported: unsupported ?? (constraints.unsupported === 'namespaceSelector' ? undefined : constraints.unsupported),
  }
}
