/** The exact permissions of an agent. The manifests are tested against this list, and a 403 is explained with it. */
import type { KubeError } from '../../../lib/kubernetes/errors.ts'

export interface RbacRule {
  readonly apiGroups: readonly string[]
  readonly resources: readonly string[]
  readonly resourceNames?: readonly string[]
  readonly verbs: readonly string[]
}

/** The ConfigMaps of ceph-csi, as its charts, its operator and Rook name them. */
export const CEPH_CSI_CONFIGS = ['ceph-csi-config', 'rook-ceph-csi-config']

/** Optional, because the first releases did not grant it. Without it, a volume is detached only when its node is out of service. */
export const volumeReleaseRule: RbacRule = { apiGroups: [''], resources: ['nodes/status'], verbs: ['patch'] }

export const rbacRules: readonly RbacRule[] = [
  { apiGroups: [''], resources: ['nodes'], verbs: ['get', 'list', 'watch', 'patch'] },
  volumeReleaseRule,
  { apiGroups: [''], resources: ['pods'], verbs: ['list', 'watch', 'patch', 'delete'] },
  { apiGroups: [''], resources: ['pods/status'], verbs: ['patch'] },
  { apiGroups: [''], resources: ['persistentvolumes'], verbs: ['list', 'watch'] },
  { apiGroups: ['storage.k8s.io'], resources: ['volumeattachments'], verbs: ['list', 'watch'] },
  { apiGroups: ['coordination.k8s.io'], resources: ['leases'], verbs: ['get', 'list', 'patch'] },
  { apiGroups: ['events.k8s.io'], resources: ['events'], verbs: ['create'] },
  { apiGroups: ['kubevirt.io'], resources: ['virtualmachines'], verbs: ['get', 'list', 'watch'] },
  { apiGroups: ['kubevirt.io'], resources: ['virtualmachines/status'], verbs: ['patch'] },
  { apiGroups: ['kubevirt.io'], resources: ['virtualmachineinstances'], verbs: ['get', 'list', 'watch', 'patch', 'delete'] },
  { apiGroups: ['subresources.kubevirt.io'], resources: ['virtualmachines/start'], verbs: ['update'] },
  { apiGroups: ['roomfence.io'], resources: ['fences'], verbs: ['get', 'list', 'create'] },
  { apiGroups: ['roomfence.io'], resources: ['fences/status'], verbs: ['patch'] },
  { apiGroups: ['roomfence.io'], resources: ['operatorrequests'], verbs: ['list', 'watch'] },
  { apiGroups: ['roomfence.io'], resources: ['operatorrequests/status'], verbs: ['patch'] },
  { apiGroups: ['self-node-remediation.medik8s.io'], resources: ['selfnoderemediationtemplates'], verbs: ['list'] },
  { apiGroups: ['longhorn.io'], resources: ['engines', 'replicas'], verbs: ['list'] },
  {
    apiGroups: ['admissionregistration.k8s.io'],
    resources: ['validatingadmissionpolicies', 'validatingadmissionpolicybindings'],
    verbs: ['list'],
  },
]

/** Optional, because the first releases did not grant them. Without them, neither a dead webhook nor LINSTOR is found. */
export const webhookRules: readonly RbacRule[] = [
  {
    apiGroups: ['admissionregistration.k8s.io'],
    resources: ['validatingwebhookconfigurations', 'mutatingwebhookconfigurations'],
    verbs: ['list'],
  },
  { apiGroups: ['discovery.k8s.io'], resources: ['endpointslices'], verbs: ['list'] },
  { apiGroups: ['k8s.cni.cncf.io'], resources: ['network-attachment-definitions'], verbs: ['list'] },
]

/** Granted only with a network fence (docs/integrations/storage-hooks.md, "Network fence"), because they can cut any node off its storage. */
export const networkFenceRules: readonly RbacRule[] = [
  { apiGroups: ['csiaddons.openshift.io'], resources: ['csiaddonsnodes', 'networkfenceclasses'], verbs: ['list'] },
  { apiGroups: ['csiaddons.openshift.io'], resources: ['networkfences'], verbs: ['list', 'create', 'patch', 'delete'] },
  { apiGroups: [''], resources: ['configmaps'], resourceNames: CEPH_CSI_CONFIGS, verbs: ['list'] },
]

const verbOf: { readonly [method: string]: string } = {
  GET: 'get',
  POST: 'create',
  PUT: 'update',
  PATCH: 'patch',
  DELETE: 'delete',
  WATCH: 'list, watch',
}

/**
 * Why a call was refused, for operators. A 403 is RBAC's, and then the missing rule is named; or an admission plugin's or webhook's, whose own words say why.
 *
 * RBAC's text is that of k8s.io/apiserver, `User "x" cannot patch resource "nodes" in API group ""`.
 */
export function refusalReason(error: Pick<KubeError, 'code' | 'method' | 'path' | 'message'>): string {
  const isRbac = /User "[^"]*" cannot \w+ (?:resource|path) /.test(error.message) && !/admission ?(?:webhook|policy)/i.test(error.message)
  if (error.code !== 'forbidden' || !isRbac) return error.message
  return `the ServiceAccount lacks a rule: ${missingRule(error)}`
}

/** The ClusterRole rule that would have allowed the request. */
export function missingRule(error: Pick<KubeError, 'method' | 'path'>): string {
  const parts = (error.path.split('?')[0] ?? '').split('/').filter((part) => part !== '')
  const group = parts[0] === 'api' ? '' : (parts[1] ?? '')
  const rest = parts.slice(parts[0] === 'api' ? 2 : 3)
  const inside = rest[0] === 'namespaces' && rest.length > 2 ? rest.slice(2) : rest
  const [resource = '', name, subresource] = inside
  const verb = error.method === 'GET' && name === undefined ? 'list, watch' : (verbOf[error.method] ?? error.method.toLowerCase())
  return `apiGroups: ["${group}"], resources: ["${resource}${subresource === undefined ? '' : `/${subresource}`}"], verbs: [${verb}]`
}
