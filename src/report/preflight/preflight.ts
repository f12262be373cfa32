/** Reads the cluster for `roomfence check --pre` and `roomfence init`. Adapter shell. */
import { findControlPlane } from '../../domain/failover/capacity/control-plane.ts'
import { dependenciesOn, readWebhooksIfAllowed } from '../../domain/failover/capacity/dependencies.ts'
import { readCluster } from '../../domain/failover/capacity/read-cluster.ts'
import { capacityAfterLoss } from '../../domain/scheduling/capacity.ts'
import type { AskLinstor } from '../../domain/storage/linstor.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { mapAt, textAt } from '../../lib/kubernetes/reading.ts'
import { nodeView, paths } from '../../lib/kubernetes/resources.ts'
import { readPiraeus } from '../../domain/piraeus/read.ts'
import { type CheckResult, judged } from '../conditions/report.ts'
import { type Cluster, type ClusterNode, linesFor, roomsOf } from './preflight-lines.ts'
import { readLinstor } from './read-linstor.ts'
import { readNeighbours } from './read-neighbours.ts'

/** The annotations that keep the cluster autoscaler and Karpenter from removing a node. */
const KEEPING = ['cluster-autoscaler.kubernetes.io/scale-down-disabled', 'karpenter.sh/do-not-disrupt']

const MACHINES = ['cluster.x-k8s.io/machine', 'machine.openshift.io/machine']

const clusterNode = (object: unknown): ClusterNode => ({
  ...nodeView(object),
  kernel: textAt(object, 'status', 'nodeInfo', 'kernelVersion'),
  isKept: KEEPING.some((annotation) => mapAt(object, 'metadata', 'annotations')[annotation] === 'true'),
  hasMachine: MACHINES.some((annotation) => annotation in mapAt(object, 'metadata', 'annotations')),
  architecture: textAt(object, 'status', 'nodeInfo', 'architecture'),
})

/**
 * With `isCounting`, it also reads pods and storage, which needs more rights. `linstor` is a direct connection to LINSTOR. Rejects with
 * `KubeError`.
 */
export async function readForPreflight(client: KubeClient, roomLabel: string, isCounting: boolean, linstor?: AskLinstor): Promise<Cluster> {
  const { items: nodes } = await client.list(paths.nodes, { project: clusterNode })
  const rooms = new Map(nodes.flatMap(({ name, labels: { [roomLabel]: room = '' } }) => (room === '' ? [] : [[name, room] as const])))
  const cluster = { roomLabel, nodes, rooms }
  if (!isCounting) return { ...cluster, ...unasked }
  const [losses, neighbours, piraeus] = await Promise.all([
    roomLosses(client, cluster),
    readNeighbours(client, roomLabel),
    readPiraeus(client).catch(whyUnread),
  ])
  const declared = typeof piraeus === 'object' ? piraeus.cluster : undefined
  return { ...cluster, ...neighbours, ...losses, piraeus, linstor: await readLinstor(client, neighbours.pods ?? [], linstor, declared) }
}

export const judgeCluster = (cluster: Cluster): readonly CheckResult[] => judged(linesFor(cluster), cluster)

export const preflight = async (...how: Parameters<typeof readForPreflight>): Promise<readonly CheckResult[]> =>
  judgeCluster(await readForPreflight(...how))

const whyUnread = (error: unknown): string => (error instanceof Error ? error.message : String(error))

const unasked = {
  unplaced: undefined,
  pods: undefined,
  medik8s: undefined,
  longhorn: undefined,
  longhornDeletes: undefined,
  harvesterResets: undefined,
  rook: undefined,
  linstor: undefined,
}

async function roomLosses(
  client: KubeClient,
  cluster: Pick<Cluster, 'nodes' | 'roomLabel'>,
): Promise<Pick<Cluster, 'unplaced' | 'dependencies' | 'controlPlane'>> {
  const [{ nodes, pods }, webhooks] = await Promise.all([readCluster(client), readWebhooksIfAllowed(client)])
  const rooms = roomsOf(cluster).map((room) => ({
    room,
    lost: new Set(nodes.filter(({ labels }) => labels[cluster.roomLabel] === room).map(({ name }) => name)),
  }))
  return {
    controlPlane: { found: findControlPlane(nodes, pods, cluster.roomLabel), stated: {}, hasTakeover: false },
    unplaced: new Map(rooms.map(({ room, lost }) => [room, capacityAfterLoss(nodes, pods, lost).unplaced])),
    dependencies: rooms.flatMap(({ room, lost }) => dependenciesOn(lost, pods, webhooks).map((one) => ({ ...one, room }))),
  }
}
