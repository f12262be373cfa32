/** A real kube-apiserver as the programs of a node use it: reads from copies that one watch a kind keeps for all nodes, writes by HTTP. */
import { builtInResources, type Resource } from '../../../../src/testbed/stand-ins/apiserver/resources.ts'
import type { KubeObject } from '../../../../src/testbed/stand-ins/apiserver/store.ts'
import type { NewObject, NodeApi, Target } from '../../../../src/testbed/stand-ins/cluster/node/node-api.ts'
import type { KindByPlural, Plural, View } from '../../../../src/testbed/stand-ins/cluster/objects.ts'
import type { Change } from '../../../../src/testbed/stand-ins/cluster/work-queue.ts'
import { type ApiClient, type ApiObject, isApiError } from '../../../support/api-client.ts'

/** Others write the same objects; more often than this in a row none of them does. */
const MAX_CONFLICTS = 20

interface Location {
  readonly namespace?: string | undefined
  readonly name?: string | undefined
}

const resourceOf = (plural: string): Resource => {
  const resource = builtInResources.find((one) => one.plural === plural)
  if (resource === undefined) throw new Error(`no resource ${plural}`)
  return resource
}
const apiVersionOf = ({ group, version }: Resource): string => (group === '' ? version : `${group}/${version}`)
const pathOf = (resource: Resource, { namespace, name }: Location): string => {
  const root = `/${resource.group === '' ? 'api' : 'apis'}/${apiVersionOf(resource)}`
  const place = resource.isNamespaced && namespace !== undefined ? `/namespaces/${namespace}` : ''
  return `${root}${place}/${resource.plural}${name === undefined ? '' : `/${name}`}`
}

/** Undefined for what is gone. */
const unlessGone = async <T>(work: Promise<T>): Promise<T | undefined> =>
  work.catch((error: unknown) => {
    if (isApiError(error, 404)) return undefined
    throw error
  })

export interface Copies extends View {
  onChange(listener: (change: Change) => void): () => void
  stop(): void
}

/** Resolves when everything is listed. */
export const startCopies = async (client: ApiClient, plurals: readonly Plural[]): Promise<Copies> => {
  const listeners = new Set<(change: Change) => void>()
  const copies = new Map<string, Map<string, KubeObject>>(plurals.map((plural) => [plural, new Map()]))
  const of = (plural: string): Map<string, KubeObject> => {
    const known = copies.get(plural)
    if (known === undefined) throw new Error(`${plural} are not watched; there are ${plurals.join(', ')}`)
    return known
  }
  const keyOf = (namespace: string | undefined, name: string): string => `${namespace ?? ''}/${name}`
  const watches = plurals.map((plural) => {
    const resource = resourceOf(plural)
    return client.watch<ApiObject>(pathOf(resource, {}), (type, seen) => {
      // a list leaves them out of its items
      const object = { apiVersion: apiVersionOf(resource), kind: resource.kind, ...seen } as unknown as KubeObject
      const { namespace, name, uid } = object.metadata
      const known = of(plural)
      if (type !== 'DELETED') known.set(keyOf(namespace, name), object)
      else if (known.get(keyOf(namespace, name))?.metadata.uid === uid) known.delete(keyOf(namespace, name))
      for (const listener of listeners) listener({ type, plural, object })
    })
  })
  await Promise.all(watches.map(async ({ listed }) => listed))
  return {
    get: (plural, namespace, name) => of(plural).get(keyOf(namespace, name)),
    list: (plural, namespace) =>
      [...of(plural).values()].filter(({ metadata }) => namespace === undefined || metadata.namespace === namespace),
    onChange: (listener) => {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    stop: () => {
      for (const watch of watches) watch.stop()
    },
  }
}

const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b)

/** Writes what differs: the object, then its status where that is apart. */
const replace = async (client: ApiClient, resource: Resource, before: KubeObject, wanted: KubeObject): Promise<KubeObject> => {
  const path = pathOf(resource, before.metadata)
  if (!resource.hasStatus) return isSame(before, wanted) ? before : client.replace<KubeObject>(path, wanted)
  const { status } = wanted as { status?: unknown }
  const rest = { ...wanted, status: before['status'] }
  const now = isSame(before, rest) ? before : await client.replace<KubeObject>(path, rest)
  return isSame(before['status'], status) ? now : client.replace<KubeObject>(`${path}/status`, { ...now, status })
}

const amend = async <P extends Plural>(
  { copies, client }: { readonly copies: Copies; readonly client: ApiClient },
  plural: P,
  target: Target,
  change: (object: KindByPlural[P]) => void,
): Promise<KindByPlural[P] | undefined> => {
  const resource = resourceOf(plural)
  const newest = async (): Promise<KubeObject | undefined> => unlessGone(client.get<KubeObject>(pathOf(resource, target)))
  // leases are not worth a watch
  let before = (plural === 'leases' ? undefined : copies.get(plural, target.namespace, target.name)) ?? (await newest())
  for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts++) {
    if (before === undefined || (target.uid !== undefined && before.metadata.uid !== target.uid)) return undefined
    const wanted = structuredClone(before)
    change(wanted as KindByPlural[P])
    try {
      return (await unlessGone(replace(client, resource, before, wanted))) as KindByPlural[P] | undefined
    } catch (error) {
      if (!isApiError(error, 409)) throw error
      before = await newest()
    }
  }
  throw new Error(`${plural} ${target.name}: still another version after ${MAX_CONFLICTS} tries`)
}

/** @param client who writes */
export const realApi = (copies: Copies, client: ApiClient): NodeApi => ({
  get: copies.get,
  list: copies.list,
  watch: (plurals, listener) => {
    for (const plural of plurals) for (const object of copies.list(plural)) listener({ type: 'ADDED', plural, object })
    return copies.onChange((change) => {
      if (plurals.some((plural) => plural === change.plural)) listener(change)
    })
  },
  create: async (plural, object: NewObject) => {
    const resource = resourceOf(plural)
    const { namespace, name } = object.metadata
    return client.create<KubeObject>(pathOf(resource, { namespace }), object).catch(async (error: unknown) => {
      if (name === undefined || !isApiError(error, 409)) throw error
      return client.get<KubeObject>(pathOf(resource, { namespace, name }))
    })
  },
  amend: async (plural, target, change) => amend({ copies, client }, plural, target, change),
  label: async (name, metadata) => unlessGone(client.patch<KubeObject>(pathOf(resourceOf('nodes'), { name }), { metadata })),
  removePod: async ({ metadata }) => {
    const { uid } = metadata
    await client.remove(pathOf(resourceOf('pods'), metadata), { gracePeriodSeconds: 0, preconditions: { uid } }).catch((error: unknown) => {
      // gone, or another of the same name
      if (!isApiError(error, 404, 409)) throw error
    })
  },
})
