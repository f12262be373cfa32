/** Reads the admission webhooks that can refuse the writes of a failover, and finds the pods that serve them. Adapter shell. */
import type { CallOptions, KubeClient } from './client.ts'
import { at, listAt, textAt, texts } from './reading.ts'

export interface Webhook {
  readonly name: string
  readonly configuration: string
  /** The resources of a failover that it covers. */
  readonly resources: readonly string[]
  /** The pods behind its Service, including those that are not ready. */
  readonly pods: readonly { readonly namespace: string; readonly name: string; readonly node: string }[]
}

/** What roomfence writes in a failover, and what other controllers must create before a workload runs again. */
const WRITES = [
  { group: '', resource: 'nodes', operations: ['UPDATE'] },
  { group: '', resource: 'pods', operations: ['CREATE', 'UPDATE', 'DELETE'] },
  { group: 'coordination.k8s.io', resource: 'leases', operations: ['UPDATE'] },
  { group: 'storage.k8s.io', resource: 'volumeattachments', operations: ['CREATE', 'DELETE'] },
  { group: 'roomfence.io', resource: 'fences', operations: ['CREATE', 'UPDATE'] },
  { group: 'kubevirt.io', resource: 'virtualmachines', operations: ['UPDATE'] },
  { group: 'kubevirt.io', resource: 'virtualmachineinstances', operations: ['CREATE', 'UPDATE', 'DELETE'] },
] as const

function covers(rule: unknown, { group, resource, operations }: (typeof WRITES)[number]): boolean {
  const hasAny = (field: string, wanted: readonly string[]): boolean =>
    texts(listAt(rule, field)).some((one) => one === '*' || wanted.includes(one))
  return (
    hasAny('apiGroups', [group]) &&
    hasAny('operations', operations) &&
    hasAny('resources', [resource, `${resource}/status`, `${resource}/*`, '*/*'])
  )
}

const hooksOf = (kind: string) => (object: unknown) =>
  listAt(object, 'webhooks').flatMap((hook) => {
    const resources = WRITES.filter((write) => listAt(hook, 'rules').some((rule) => covers(rule, write))).map(({ resource }) => resource)
    const service = at(hook, 'clientConfig', 'service')
    if (textAt(hook, 'failurePolicy') === 'Ignore' || resources.length === 0 || service === undefined) return []
    const configuration = `${kind}/${textAt(object, 'metadata', 'name')}`
    return [
      { name: textAt(hook, 'name'), configuration, resources, namespace: textAt(service, 'namespace'), service: textAt(service, 'name') },
    ]
  })

const podsOfSlice = (slice: unknown): Webhook['pods'] =>
  listAt(slice, 'endpoints')
    .filter((endpoint) => textAt(endpoint, 'targetRef', 'kind') === 'Pod')
    .map((endpoint) => ({
      namespace: textAt(slice, 'metadata', 'namespace'),
      name: textAt(endpoint, 'targetRef', 'name'),
      node: textAt(endpoint, 'nodeName'),
    }))

/** Only webhooks that fail closed and run in the cluster. Rejects with `KubeError`. */
export async function readWebhooks(
  client: KubeClient,
  call: CallOptions,
  isWanted = (_name: string): boolean => true,
): Promise<readonly Webhook[]> {
  const lists = await Promise.all(
    ['validatingwebhookconfigurations', 'mutatingwebhookconfigurations'].map(async (kind) =>
      client.list(`/apis/admissionregistration.k8s.io/v1/${kind}`, { project: hooksOf(kind), ...call }),
    ),
  )
  const hooks = lists.flatMap(({ items }) => items.flat()).filter(({ name }) => isWanted(name))
  const webhooks: Webhook[] = []
  for (const ofService of Map.groupBy(hooks, ({ namespace, service }) => `${namespace}/${service}`).values()) {
    const { items } = await client.list(`/apis/discovery.k8s.io/v1/namespaces/${ofService[0]?.namespace}/endpointslices`, {
      project: podsOfSlice,
      labelSelector: `kubernetes.io/service-name=${ofService[0]?.service}`,
      ...call,
    })
    webhooks.push(...ofService.map(({ name, configuration, resources }) => ({ name, configuration, resources, pods: items.flat() })))
  }
  return webhooks
}
