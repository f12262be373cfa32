/** Reads LINSTOR's configuration from its REST API, directly or through the API server. Adapter shell. */
import type { ApiObject } from '../../domain/piraeus/objects.ts'
import { freezesWriters } from '../../domain/piraeus/plan.ts'
import type { AskLinstor } from '../../domain/storage/linstor.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { at, listAt, mapAt, textAt, texts } from '../../lib/kubernetes/reading.ts'
import { messageOf } from '../../lib/problem.ts'

interface Replica {
  readonly node: string
  /** It holds data, or will soon. */
  readonly hasData: boolean
  readonly isTieBreaker: boolean
  /** DRBD's disk state, if the satellite reports one. */
  readonly disk?: string | undefined
}

export interface DrbdResource {
  readonly name: string
  readonly group: string
  /** The node labels across which the resource group spreads new replicas. */
  readonly spreadBy: readonly string[]
  /** How many replicas its group asks for. */
  readonly placeCount: number
  /** Its StorageClass has a `layerList` without DRBD. */
  readonly isWithoutDrbd?: boolean
  /** LINSTOR's balance task deletes replicas beyond that count. */
  readonly isBalanced: boolean
  /** Otherwise LINSTOR turns quorum on as soon as a third node attaches. */
  readonly isQuorumFixed: boolean
  /** Set on the resource itself, as linstor-csi does for a live migration. */
  readonly allowsTwoPrimaries?: boolean
  readonly replicas: readonly Replica[]
  /** The effective option, from the resource, its group or the cluster. */
  readonly optionOf: (name: string) => string | undefined
  /** The effective option on the connection between two nodes. */
  readonly connectionOptionOf: (name: string, nodes: readonly [string, string]) => string | undefined
}

export interface LinstorNode {
  readonly name: string
  /** Whether its replicas are being removed permanently. */
  readonly isGivenUp: boolean
  /** Set on the node itself, by their names without `DrbdOptions/`. */
  readonly options: Readonly<Record<string, string>>
}

export interface Linstor {
  /** Why LINSTOR could not be read. There are no resources in that case. */
  readonly problem: string | undefined
  readonly resources: readonly DrbdResource[]
  readonly nodes: readonly LinstorNode[]
  /** The controller sets freeze mode, also for volumes that do not exist yet. */
  readonly isFreezing?: boolean
}

const SERVICE = 'linstor-controller'
const PORT = 3370
const PREFIX = 'DrbdOptions/'
/** Such a resource holds no data, or not for long. */
const WITHOUT_DATA = /^(?:DISKLESS|DRBD_DISKLESS|TIE_BREAKER|INACTIVE.*|EVICTED|DELETE|DRBD_DELETE|DISK_(?:ADD|REMOV).*)$/

type Options = { readonly [name: string]: string }

const optionsIn = (object: unknown): Options =>
  Object.fromEntries(Object.entries(mapAt(object, 'props')).filter(([, value]) => typeof value === 'string'))
const pairKey = (nodes: readonly string[]): string => nodes.toSorted().join(' ')

const worstOf = (disks: readonly (string | undefined)[]): string | undefined =>
  disks.length === 0 ? undefined : (disks.find((disk) => disk !== 'UpToDate') ?? (disks.includes(undefined) ? undefined : 'UpToDate'))

const replicaOf = (resource: unknown): Replica => {
  const flags = texts(listAt(resource, 'flags'))
  return {
    node: textAt(resource, 'node_name'),
    hasData: !flags.some((flag) => WITHOUT_DATA.test(flag)),
    isTieBreaker: flags.includes('TIE_BREAKER'),
    // The worst state among its volumes. Absent while the satellite is offline.
    disk: worstOf(listAt(resource, 'volumes').map((volume) => textAt(volume, 'state', 'disk_state') || undefined)),
  }
}

const nodeOf = (node: unknown): LinstorNode => ({
  name: textAt(node, 'name'),
  isGivenUp: texts(listAt(node, 'flags')).some((flag) => flag === 'EVICTED' || flag === 'EVACUATE'),
  options: Object.fromEntries(Object.entries(optionsIn(node)).map(([name, value]) => [name.replace(PREFIX, ''), value])),
})

/**
 * Returns undefined if the cluster has no LINSTOR.
 *
 * @param direct bypasses the API server's proxy
 * @param declared the LinstorCluster, which tells whether freeze mode is on if LINSTOR cannot be read
 */
export async function readLinstor(client: KubeClient, direct?: AskLinstor, declared?: ApiObject): Promise<Linstor | undefined> {
  const ask = direct ?? (await throughApiServer(client))
  if (!ask && !declared) return undefined
  const unread = (problem: string): Linstor => ({
    problem,
    ...(declared && { isFreezing: freezesWriters(declared) }),
    resources: [],
    nodes: [],
  })
  if (!ask) return unread(`LINSTOR has no Service ${SERVICE} in this cluster`)
  try {
    const [view, definitions, groups, cluster, connections, nodes] = await Promise.all(
      ['view/resources', 'resource-definitions', 'resource-groups', 'controller/properties', 'node-connections', 'nodes'].map(ask),
    )
    const answers = { view, definitions, groups, cluster, connections, nodes }
    requireLists(answers)
    const isFreezing = textAt(cluster, `${PREFIX}Net/fencing`) === 'resource-and-stonith'
    return { problem: undefined, isFreezing, resources: resourcesOf(answers), nodes: listAt(answers, 'nodes').map(nodeOf) }
  } catch (error) {
    const reason = messageOf(error)
    return unread(`LINSTOR does not answer${direct ? '' : ' through the API server'}: ${reason}`)
  }
}

async function throughApiServer(client: KubeClient): Promise<AskLinstor | undefined> {
  const fieldSelector = `metadata.name=${SERVICE}`
  const { items } = await client.list('/api/v1/services', { fieldSelector, project: (service) => textAt(service, 'metadata', 'namespace') })
  const [namespace] = items
  if (namespace === undefined) return undefined
  return async (path) => client.get(`/api/v1/namespaces/${namespace}/services/${SERVICE}:${PORT}/proxy/v1/${path}`)
}

/** Any other answer would read as a LINSTOR without volumes, and pass every check. */
function requireLists({ cluster, ...lists }: Answers): void {
  const wrong = Object.entries(lists).find(([, answer]) => !Array.isArray(answer))?.[0]
  if (wrong !== undefined || typeof cluster !== 'object' || cluster === null)
    throw new Error(`what it says of its ${wrong ?? 'cluster'} is not what its API describes`)
}

type Answers = Readonly<Record<'view' | 'definitions' | 'groups' | 'cluster' | 'connections' | 'nodes', unknown>>

const placeCountOf = (group: unknown): number => Number(at(group, 'select_filter', 'place_count') ?? 2)

/** Labels such as `Aux/topology/topology.kubernetes.io/zone`. The map limits the replicas for each value, and that may allow all of them. */
const spreadOf = (group: unknown): readonly string[] => [
  ...texts(listAt(group, 'select_filter', 'replicas_on_different')),
  ...Object.entries(mapAt(group, 'select_filter', 'x_replicas_on_different_map')).flatMap(([label, max]) =>
    Number(max) < placeCountOf(group) ? [label] : [],
  ),
]

/** LINSTOR takes a connection's option from the resource definition, the node connection, the group or the controller, in this order. */
function resourcesOf({ view, definitions, groups, cluster, connections }: Answers): readonly DrbdResource[] {
  const replicas = Map.groupBy(listAt(view), (resource) => textAt(resource, 'name'))
  const groupOf = new Map(listAt(groups).map((group) => [textAt(group, 'name'), group]))
  const between = new Map(listAt(connections).map((one) => [pairKey([textAt(one, 'node_a'), textAt(one, 'node_b')]), optionsIn(one)]))
  return listAt(definitions).map((definition) => {
    const [name, group] = [textAt(definition, 'name'), textAt(definition, 'resource_group_name')]
    const layers = listAt(definition, 'layer_data').map((layer) => textAt(layer, 'type').toUpperCase())
    const levels: readonly Options[] = [optionsIn(definition), optionsIn(groupOf.get(group)), optionsIn({ props: cluster })]
    const propertyOf = (key: string): string | undefined => levels.map((level) => level[key]).find((value) => value !== undefined)
    const optionOf = (option: string): string | undefined => propertyOf(`${PREFIX}${option}`)
    return {
      name,
      group,
      spreadBy: spreadOf(groupOf.get(group)),
      placeCount: placeCountOf(groupOf.get(group)),
      isWithoutDrbd: layers.length > 0 && !layers.includes('DRBD'),
      isBalanced: propertyOf('BalanceResourcesEnabled')?.toLowerCase() !== 'false',
      // The second is how LINSTOR said it up to 1.30.
      isQuorumFixed: propertyOf('Internal/Drbd/QuorumSetBy') === 'user' || optionOf('auto-quorum') === 'disabled',
      allowsTwoPrimaries: levels[0]?.[`${PREFIX}Net/allow-two-primaries`] === 'yes',
      replicas: (replicas.get(name) ?? []).map(replicaOf),
      optionOf,
      connectionOptionOf: (option, nodes) =>
        levels[0]?.[`${PREFIX}${option}`] ?? between.get(pairKey(nodes))?.[`${PREFIX}${option}`] ?? optionOf(option),
    }
  })
}
