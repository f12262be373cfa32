/** What the launcher pod of a VM would request after a restart. It can differ from the running pod. Pure. */
import { at, listAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { findCondition, namespaceOf, quantity } from '../../../lib/kubernetes/resources.ts'
import { type Constraints, type NodeRules, nodeRulesOf } from '../../../lib/kubernetes/scheduling.ts'

/** The parts of an instance's spec, or of a VM's template, that decide whether its pod can start. */
export interface GuestSpec extends NodeRules {
  /** Zero if the spec does not say, as with an instance type. */
  readonly memoryBytes: number
  /** Everything else that can change the pod's placement, as text to compare. */
  readonly otherDemands: string
  /** `namespace/name`. */
  readonly secrets: readonly string[]
  readonly networks: readonly string[]
}

const FEATURE_PREFIX = 'cpu-feature.node.kubevirt.io/'
/** KubeVirt pins the target of a migration to the CPU of its source with selectors that begin with these. */
const MIGRATION_SELECTORS = /^(?:cpu-model-migration|cpu-feature|cpu-vendor|host-model-cpu)\.node\.kubevirt\.io\//
const KUBEVIRT_SELECTORS = /kubevirt\.io\//
const SECRET_FIELDS = [
  ['secret', 'secretName'],
  ['sysprep', 'secret', 'name'],
  ...['cloudInitNoCloud', 'cloudInitConfigDrive'].flatMap((kind) =>
    ['secretRef', 'networkDataSecretRef'].map((ref) => [kind, ref, 'name']),
  ),
]

/** @param object an instance, or the template of a VM */
export function guestSpec(object: unknown, namespace: string): GuestSpec {
  const spec = at(object, 'spec')
  const domain = at(spec, 'domain')
  const rules = nodeRulesOf(object)
  const features = listAt(domain, 'cpu', 'features').filter((feature) => ['', 'require'].includes(textAt(feature, 'policy')))
  const volumes = listAt(spec, 'volumes')
  const memory = textAt(domain, 'resources', 'requests', 'memory') || textAt(domain, 'memory', 'guest')
  const qualified = (names: readonly string[]): readonly string[] =>
    names.filter((name) => name !== '').map((name) => (name.includes('/') ? name : `${namespace}/${name}`))
  return {
    nodeAffinity: rules.nodeAffinity,
    nodeSelector: { ...rules.nodeSelector, ...Object.fromEntries(features.map((one) => [FEATURE_PREFIX + textAt(one, 'name'), 'true'])) },
    memoryBytes: memory === '' ? 0 : quantity(memory),
    otherDemands: JSON.stringify([
      ['cores', 'sockets', 'threads'].map((count) => at(domain, 'cpu', count) ?? 1),
      textAt(domain, 'cpu', 'model').replace('host-model', ''),
      [at(domain, 'cpu', 'dedicatedCpuPlacement'), at(domain, 'resources', 'requests', 'cpu'), at(domain, 'memory', 'hugepages')],
      [at(domain, 'devices', 'gpus'), at(domain, 'devices', 'hostDevices'), at(spec, 'tolerations'), at(spec, 'topologySpreadConstraints')],
      [at(spec, 'affinity', 'podAffinity'), at(spec, 'affinity', 'podAntiAffinity')],
      volumes.map((volume) => textAt(volume, 'persistentVolumeClaim', 'claimName') || textAt(volume, 'dataVolume', 'name')).filter(Boolean),
    ]),
    secrets: qualified(volumes.flatMap((volume) => SECRET_FIELDS.map((path) => textAt(volume, ...path)))),
    networks: qualified(listAt(spec, 'networks').map((network) => textAt(network, 'multus', 'networkName'))),
  }
}

/** The template of a VM, if it has changes that wait for a restart. */
export const pendingTemplate = (vm: unknown): GuestSpec | undefined =>
  findCondition(vm, 'RestartRequired', 'True') !== undefined ? guestSpec(at(vm, 'spec', 'template'), namespaceOf(vm)) : undefined

/** Whether `nextConstraints` accounts for all of the changes. */
export const isPredictable = (running: GuestSpec, next: GuestSpec): boolean =>
  running === next || (running.otherDemands === next.otherDemands && running.memoryBytes > 0 && next.memoryBytes > 0)

/**
 * A migration adds selectors, and an anti-affinity to its source, to the target pod. A restarted VM has only those of its spec.
 * @param next the pending template, or else `running`
 */
export function nextConstraints(pod: Constraints, running: GuestSpec, next: GuestSpec): Constraints {
  const derived = Object.entries(pod.nodeSelector).filter(
    ([key]) => KUBEVIRT_SELECTORS.test(key) && !MIGRATION_SELECTORS.test(key) && !(key in running.nodeSelector),
  )
  const addedBytes = next.memoryBytes > 0 && running.memoryBytes > 0 ? next.memoryBytes - running.memoryBytes : 0
  return {
    ...pod,
    ...(addedBytes !== 0 && { requests: { ...pod.requests, memory: Math.max(0, (pod.requests['memory'] ?? 0) + addedBytes) } }),
    nodeSelector: { ...Object.fromEntries(derived), ...next.nodeSelector },
    nodeAffinity: next.nodeAffinity,
    antiAffinity: pod.antiAffinity.filter(({ selector }) => selector?.some(({ key }) => key === 'kubevirt.io/created-by') !== true),
  }
}
