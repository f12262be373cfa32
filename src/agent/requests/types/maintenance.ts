/** Begins or ends the maintenance of nodes (docs/protocol/operator.md, "Maintenance"). */
import * as z from 'zod/mini'
import { accept, defineRequest, nodeFields, nodeOptions, reject, type RequestFacts } from '../request.ts'
import { membersNamed, namedNodes, withoutMajority } from '../checks.ts'
import { lastReplicas } from '../last-replicas.ts'
import type { NodeId } from '../../../protocol/ids.ts'

function againstMaintenance(named: readonly NodeId[], { membership, reported }: RequestFacts): string | undefined {
  const inService = membership.members.filter(({ isInMaintenance }) => !isInMaintenance)
  if (!inService.some(({ node, standing }) => standing === 'voting' && !named.includes(node)))
    return 'nobody would be left to vote: leave one room out'
  const leaving = inService.map(({ node }) => node).filter((node) => named.includes(node))
  const last = lastReplicas(membership, leaving, reported)
  if (last.length === 0) return undefined
  return `${leaving.join(', ')} would take the last good replica of ${last.join(', ')}: wait until another node has it in sync (drbdsetup status)`
}

export const maintenanceRequest = defineRequest({
  kind: 'maintenance',
  schema: z.strictObject({ ...nodeFields, isOn: z.boolean() }),
  commands: [
    {
      name: 'maintenance',
      description: 'take nodes out of service, killing their VMs; evacuate them first',
      fixed: { isOn: true },
      options: nodeOptions,
    },
    { name: 'end-maintenance', description: 'return nodes to service', fixed: { isOn: false }, options: nodeOptions },
  ],
  judge({ rooms, nodes, isOn }, facts) {
    const named = withoutMajority(facts) ?? namedNodes(facts.membership, rooms, nodes)
    if (typeof named === 'string') return reject(named)
    const reason = isOn ? againstMaintenance(named, facts) : undefined
    if (reason !== undefined) return reject(reason)
    const what = isOn
      ? 'is in maintenance, until roomfence end-maintenance. Its remaining workloads are killed and start elsewhere'
      : 'is no longer in maintenance. It returns by itself when it is healthy'
    return accept(`an epoch is requested in which ${named.join(', ')} ${what}`, named)
  },
  act: ({ isOn, by }, nodes, { feed }) => feed({ kind: 'maintenance', nodes, isOn, by }),
  outcome({ isOn }, nodes, { membership }) {
    if (membersNamed(membership, nodes).some(({ isInMaintenance }) => isInMaintenance !== isOn)) return undefined
    return `${nodes.join(', ')} ${isOn ? 'in maintenance: no workloads and no vote' : 'out of maintenance: the vote returns when it is in sync'}`
  },
})
