/** An operator confirms that nodes are off (docs/protocol/operator.md, "Confirm dead"). */
import * as z from 'zod/mini'
import { accept, defineRequest, nodeFields, nodeOptions, reject, type RequestFacts } from '../request.ts'
import { evidenceOfLife, membersNamed, namedNodes } from '../checks.ts'
import { lacksVotes } from '../../../protocol/fence-proposal.ts'
import { forcedConfirmation, heirsOf, isFencedByRecovery, needsRecovery } from '../../../protocol/forced.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import { lastSeenMs } from '../../../protocol/last-acked.ts'
import { memberOf } from '../../../protocol/membership.ts'
import { seenByWitness } from '../../../protocol/witness-view.ts'

/** The same as in docs/emergency.md. */
const QUESTIONS = [
  'Are those nodes off? Somebody has seen them, or their BMCs.',
  'Did they stop when contact was lost, or do you accept losing all that they wrote since?',
  'Will they stay off until the rooms reach each other again?',
]

/** Why no forced epoch may fence these nodes. */
function againstForce(dead: readonly NodeId[], isRecovery: boolean, { state, membership, nowMs }: RequestFacts): string | undefined {
  const [seen] = seenByWitness(state, dead, nowMs)
  if (seen !== undefined) return `${seen} is alive: it still reaches the witness. Fix the link between the rooms, or switch it off first`
  if (!needsRecovery(membership, dead) && state.epoch.own?.standing !== 'fenced') return undefined
  const heirs = heirsOf(state, membership, dead, nowMs)
  if (typeof heirs === 'string') return heirs
  if (isRecovery) return undefined
  return `no node with a vote would remain, so ${heirs.join(', ')} would take over. If the other side is only cut off, VMs then run twice. ${QUESTIONS.join(' ')} If all answers are yes, repeat the command on a terminal, or with --recover`
}

function afterForce(dead: readonly NodeId[], { state, membership, nowMs }: RequestFacts): readonly string[] {
  if (!dead.some((node) => forcedConfirmation(membership, node))) return []
  const witnessEpoch = state.process.witness.register?.membership.epoch ?? -1
  const warning = membersNamed(membership, dead).every(({ lastFence }) => lastFence <= witnessEpoch)
    ? 'The witness has the new epoch: they stop as soon as they reach it or this room'
    : 'No witness has the new epoch: keep them off until they can reach this room, or they may run on their old data'
  if (!dead.some((node) => isFencedByRecovery(membership, node))) return [warning]
  const agoMs = nowMs - Math.max(...dead.map((node) => lastSeenMs(state, node) ?? -Infinity))
  const when = agoMs === Infinity ? 'before this agent started' : `${Math.round(agoMs / 1_000)} s ago`
  return [
    warning,
    `They were last seen ${when}. If the witness saw them stop, replicas that followed until then start within a minute. roomfence status lists the others, which need use-replica`,
  ]
}

export const confirmDeadRequest = defineRequest({
  kind: 'confirm-dead',
  schema: z.strictObject({ ...nodeFields, isRecovery: z.optional(z.boolean()) }),
  commands: [
    {
      name: 'confirm-dead',
      description: 'confirm that nodes are off and stay off, so that their VMs start elsewhere; if you are wrong, writes are lost',
      options: { ...nodeOptions, isRecovery: ['--recover', 'without asking, let fenced nodes take over if no node with a vote remains'] },
      confirm: { questions: QUESTIONS, field: 'isRecovery' },
    },
  ],
  isForOneEpoch: true,
  judge({ rooms, nodes, by, isRecovery = false }, facts) {
    const { state, membership, nowMs } = facts
    const named = namedNodes(membership, rooms, nodes)
    if (typeof named === 'string') return reject(named)
    if (named.includes(state.self.node)) return reject(`${state.self.node} is alive: it answers you`)
    const alive = evidenceOfLife(state, named, nowMs)
    if (alive !== undefined) return reject(`${alive}: switch it off first`)
    const dead = named.filter((node) => memberOf(membership, node)?.standing !== 'fenced')
    if (dead.length === 0 && state.epoch.own?.standing !== 'fenced')
      return accept(`the confirmation of ${by} is the proof of the fence of ${named.join(', ')}`, named)
    const isForcing = lacksVotes(state, nowMs)
    const reason = isForcing ? againstForce(dead, isRecovery, facts) : undefined
    if (reason !== undefined) return reject(reason)
    return accept(
      `${isForcing ? 'a forced epoch' : 'an epoch'} is requested, by the confirmation of ${by}: it fences ${dead.join(', ')}`,
      named,
    )
  },
  act: ({ by, isRecovery }, nodes, { feed }) => feed({ kind: 'confirm-dead', nodes, by, ...(isRecovery === true && { isRecovery }) }),
  outcome({ by }, nodes, facts) {
    if (membersNamed(facts.membership, nodes).some(({ standing }) => standing !== 'fenced')) return undefined
    return [`${nodes.join(', ')} fenced by the confirmation of ${by}`, ...afterForce(nodes, facts)].join('\n')
  },
})
