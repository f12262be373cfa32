/** An un-fence is written on its Nodes. The coordinator checks it, and replies there (docs/protocol/operator.md, "Un-fence"). */
import * as z from 'zod/mini'
import { accept, defineRequest, nodeFields, nodeOptions, reject } from '../request.ts'
import { namedNodes, withoutMajority } from '../checks.ts'
import { unfenceValue } from '../annotations.ts'
import { writeUnfenceRequest } from '../../../unfence/annotations.ts'
import { UNFENCE_ANNOTATION } from '../../../failover/fence/names.ts'
import { coordinator } from '../../../protocol/contact.ts'
import { fencedNodes, memberOf } from '../../../protocol/membership.ts'

export const unfenceNodesRequest = defineRequest({
  kind: 'unfence',
  schema: z.strictObject({ ...nodeFields, isForced: z.boolean() }),
  commands: [
    {
      name: 'unfence',
      description: 'un-fence nodes once they have killed their workloads',
      options: { ...nodeOptions, isForced: ['--force', 'override all checks except the kill; this is recorded', false] },
    },
  ],
  judge({ rooms, nodes, by }, facts) {
    const { state, membership, nowMs } = facts
    const named = namedNodes(membership, rooms, nodes)
    if (typeof named === 'string') return reject(named)
    const fenced = fencedNodes(membership).filter((node) => named.includes(node))
    if (fenced.length === 0) return accept(`${named.join(', ')} not fenced`, named)
    const maintained = fenced.filter((node) => memberOf(membership, node)?.isInMaintenance === true)
    const wanted = fenced.filter((node) => !maintained.includes(node))
    const ending = `${maintained.join(', ')} in maintenance: roomfence end-maintenance --node ${maintained.join(',')} --by ${by}`
    if (wanted.length === 0) return reject(ending)
    if (!state.process.isApiReachable)
      return reject(`${state.self.node} reaches no API server, and an un-fence needs one: ask a node that does`)
    const alone = coordinator(state, nowMs) === undefined ? withoutMajority(facts) : undefined
    const notes = [...(maintained.length > 0 ? [`and not of ${ending}`] : []), ...(alone === undefined ? [] : [`but ${alone}`])]
    return accept([`the un-fence of ${wanted.join(', ')} is requested`, ...notes].join(', '), wanted)
  },
  async act({ by, isForced }, nodes, options) {
    if (options.isDryRun) return ''
    const fenced = nodes.filter((node) => options.state().epoch.fences.has(node))
    const replies = await Promise.all(fenced.map(async (node) => writeUnfenceRequest(node, unfenceValue(by, isForced), options)))
    options.onUnfenceWritten()
    return [...new Set(replies.filter((reply) => reply !== undefined))].join('; ')
  },
  outcome: (_, nodes, { state }) =>
    nodes.some((node) => state.epoch.fences.has(node)) ? undefined : `${nodes.join(', ')} not fenced (any more)`,
  withdrawal: (nodes) => `kubectl annotate node ${nodes.join(' ')} ${UNFENCE_ANNOTATION}-`,
})
