/** Finds out for `roomfence init` whether a cluster exists. The agents decide that, because the genesis object may be missing or left over. */
import type { KubeClient } from '../../kubernetes/client.ts'
import { nodeView, paths } from '../../kubernetes/resources.ts'
import { isMember } from '../../protocol/contact.ts'
import type { Membership } from '../../protocol/membership.ts'
import { agentsOn, type NodeAgent } from '../state/membership-source.ts'

export interface RunningCluster {
  readonly clusterId: string
  /** The latest that an agent has reported. */
  readonly epoch: number
  readonly members: readonly string[]
  /** Nodes whose agents have no membership. */
  readonly waiting: readonly string[]
}

/** @returns the cluster that most agents belong to; undefined if no running agent has a membership. */
export async function findRunningCluster(client: KubeClient, genesis: Membership | undefined): Promise<RunningCluster | undefined> {
  const { items } = await client.list(paths.nodes, { project: nodeView })
  const agents = agentsOn(items).filter(({ exitedIn = '' }) => exitedIn === '')
  // Earlier versions report neither field, and adopt any genesis.
  const clusterOf = ({ node, incarnation, cluster, exitedIn }: NodeAgent): string | undefined =>
    cluster?.id ?? (genesis && (exitedIn === undefined || isMember(genesis, node, incarnation)) ? genesis.clusterId : undefined)
  const groups = Map.groupBy(agents, clusterOf)
  const waiting = groups.get(undefined)?.map(({ node }) => node) ?? []
  groups.delete(undefined)
  const [clusterId, members = []] = [...groups].toSorted(([, one], [, other]) => other.length - one.length)[0] ?? []
  if (clusterId === undefined) return undefined
  return {
    clusterId,
    epoch: Math.max(...members.map(({ cluster }) => cluster?.epoch ?? 0)),
    members: members.map(({ node }) => node),
    waiting,
  }
}
