/** Reads the Medik8s settings that affect a running failover. Adapter. */
import type { CallOptions, KubeClient } from '../../kubernetes/client.ts'
import { listAt, textAt } from '../../kubernetes/reading.ts'
import type { Medik8s } from '../fence/medik8s.ts'

export const REMEDIATION_GROUP = 'remediation.medik8s.io'
export const SELF_REMEDIATION_GROUP = 'self-node-remediation.medik8s.io'
export const TEMPLATES = `/apis/${SELF_REMEDIATION_GROUP}/v1alpha1/selfnoderemediationtemplates`

/** The `namespace/name` of a template, if it deletes all pods of a node. */
export const deletingTemplate = (template: unknown): string | undefined =>
  textAt(template, 'spec', 'template', 'spec', 'remediationStrategy') === 'ResourceDeletion'
    ? `${textAt(template, 'metadata', 'namespace')}/${textAt(template, 'metadata', 'name')}`
    : undefined

/** Undefined: it is not installed. Rejects with `KubeError`. */
export async function readMedik8s(client: KubeClient, call: CallOptions): Promise<Medik8s | undefined> {
  const groups = listAt(await client.get('/apis', call), 'groups').map((group) => textAt(group, 'name'))
  if (!groups.includes(REMEDIATION_GROUP)) return undefined
  if (!groups.includes(SELF_REMEDIATION_GROUP)) return { deletesPodsBy: undefined }
  const { items } = await client.list(TEMPLATES, { project: deletingTemplate, ...call })
  return { deletesPodsBy: items[0] }
}
