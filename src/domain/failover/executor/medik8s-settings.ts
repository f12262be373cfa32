/** Reads the Medik8s settings that affect a running failover. */
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { listAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { fullNameOf } from '../../../lib/kubernetes/resources.ts'
import type { Medik8s } from '../fence/medik8s-marks.ts'

const REMEDIATION_GROUP = 'remediation.medik8s.io'
const SELF_REMEDIATION_GROUP = 'self-node-remediation.medik8s.io'
export const TEMPLATES = `/apis/${SELF_REMEDIATION_GROUP}/v1alpha1/selfnoderemediationtemplates`

/** The `namespace/name` of a template, if it deletes all pods of a node. */
export const deletingTemplate = (template: unknown): string | undefined =>
  textAt(template, 'spec', 'template', 'spec', 'remediationStrategy') === 'ResourceDeletion' ? fullNameOf(template) : undefined

/** Undefined: it is not installed. Rejects with `KubeError`. */
export async function readMedik8s(client: KubeClient, call: CallOptions): Promise<Medik8s | undefined> {
  const groups = listAt(await client.get('/apis', call), 'groups').map((group) => textAt(group, 'name'))
  if (!groups.includes(REMEDIATION_GROUP)) return undefined
  if (!groups.includes(SELF_REMEDIATION_GROUP)) return { deletesPodsBy: undefined }
  const { items } = await client.list(TEMPLATES, { project: deletingTemplate, ...call })
  return { deletesPodsBy: items[0] }
}
