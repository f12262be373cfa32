/** The operator requests that change the membership. */
import * as z from 'zod/mini'
import { otherTimes, whoLacks } from '../../../consensus/protocol/agreement.ts'
import { coordinator } from '../../../consensus/protocol/contact.ts'
import { lacksVotes } from '../../../consensus/protocol/fence-proposal.ts'
import { forcedConfirmation, heirsOf, isFencedByRecovery, needsRecovery } from '../../../consensus/protocol/forced.ts'
import { formatOf } from '../../../consensus/protocol/formats.ts'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { lastSeenMs } from '../../../consensus/protocol/last-acked.ts'
import { fencedNodes, memberOf } from '../../../consensus/protocol/membership.ts'
import { proofTimesOf } from '../../../consensus/protocol/state.ts'
import { quarantineMs } from '../../../consensus/protocol/timings.ts'
import { seenByWitness } from '../../../consensus/protocol/witness-view.ts'
import { lastReplicas } from '../../../domain/drbd/site/last-replicas.ts'
import { UNFENCE_ANNOTATION } from '../../../domain/failover/fence/names.ts'
import { writeUnfenceRequest } from '../../../domain/unfence/annotations.ts'
import { mayBeInQuarantine } from '../../../report/conditions/quarantine.ts'
import { DRY_RUN, WITHOUT_ROOMFENCE } from '../../../report/room-loss/problems.ts'
import { unfenceValue } from './annotations.ts'
import {
  accept,
  authorField,
  defineRequest,
  evidenceOfLife,
  membersNamed,
  namedNodes,
  nodeFields,
  nodeOptions,
  reject,
  type RequestFacts,
  withoutMajority,
} from './request.ts'

// An operator confirms that nodes are off (docs/protocol/operator.md, "Confirm dead").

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
    if (state.brakes.isDryRun) return reject(`${DRY_RUN.reason}: ${WITHOUT_ROOMFENCE}`)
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
    return accept(`Fencing ${dead.join(', ')} on the confirmation of ${by}${isForcing ? ', in a forced epoch' : ''}`, named)
  },
  act: ({ by, isRecovery }, nodes, { feed }) => feed({ kind: 'confirm-dead', nodes, by, ...(isRecovery === true && { isRecovery }) }),
  outcome({ by }, nodes, facts) {
    if (membersNamed(facts.membership, nodes).some(({ standing }) => standing !== 'fenced')) return undefined
    return [`${nodes.join(', ')} fenced by the confirmation of ${by}`, ...afterForce(nodes, facts)].join('\n')
  },
})

// An un-fence is written on its Nodes. The coordinator checks it, and replies there (docs/protocol/operator.md, "Un-fence").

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
  async act({ by, isForced }, nodes, env) {
    if (env.configuration.isDryRun) return ''
    const fenced = nodes.filter((node) => env.state().epoch.fences.has(node))
    const replies = await Promise.all(fenced.map(async (node) => writeUnfenceRequest(node, unfenceValue(by, isForced), env)))
    env.onUnfenceWritten()
    return [...new Set(replies.filter((reply) => reply !== undefined))].join('; ')
  },
  outcome(_, nodes, { state, membership, nowMs }) {
    if (nodes.some((node) => state.epoch.fences.has(node))) return undefined
    const isWaiting = membersNamed(membership, nodes).some((member) => mayBeInQuarantine(state, member, nowMs))
    const seconds = Math.ceil(quarantineMs(proofTimesOf(state)) / 1_000)
    const wait = isWaiting ? ` VMs may run there within ${seconds} s. Then: roomfence rebalance --apply` : ''
    return `Back in service: ${nodes.join(', ')}.${wait}`
  },
  withdrawal: (nodes) => `kubectl annotate node ${nodes.join(' ')} ${UNFENCE_ANNOTATION}-`,
})

// Begins or ends the maintenance of nodes (docs/protocol/operator.md, "Maintenance").

function againstMaintenance(named: readonly NodeId[], { membership, reported }: RequestFacts): string | undefined {
  const inService = membership.members.filter(({ isInMaintenance }) => !isInMaintenance)
  if (!inService.some(({ node, standing }) => standing === 'voting' && !named.includes(node)))
    return 'nobody would be left to vote: leave one room out'
  const leaving = inService.map(({ node }) => node).filter((node) => named.includes(node))
  const last = lastReplicas(membership, leaving, reported)
  if (last.length === 0) return undefined
  return `${leaving.join(', ')} would take the last good replica of ${last.join(', ')}: wait until another node has it in sync (roomfence volumes)`
}

export const HOW_TO_RETURN = 'To return: roomfence end-maintenance'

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
      ? `Stopping ${named.join(', ')}. The remaining workloads are killed and start elsewhere. ${HOW_TO_RETURN}`
      : `Returning ${named.join(', ')} to service. Each node may run VMs again once it is healthy`
    return accept(what, named)
  },
  act: ({ isOn, by }, nodes, { feed }) => feed({ kind: 'maintenance', nodes, isOn, by }),
  outcome({ isOn }, nodes, { membership }) {
    if (membersNamed(membership, nodes).some(({ isInMaintenance }) => isInMaintenance !== isOn)) return undefined
    return `${nodes.join(', ')} ${isOn ? 'in maintenance: each node stops its workloads, and then gives up its vote' : 'out of maintenance. When roomfence status shows a vote there: roomfence rebalance --apply'}`
  },
})

// Suspends or resumes all fencing for silence (docs/operations.md, "Suspend fencing").

export const suspendRequest = defineRequest({
  kind: 'suspend-fencing',
  schema: z.strictObject({ isSuspended: z.boolean(), ...authorField }),
  commands: [
    { name: 'suspend', alias: 'pause', description: 'suspend all fencing until it is resumed', fixed: { isSuspended: true } },
    { name: 'resume', description: 'resume fencing', fixed: { isSuspended: false } },
  ],
  judge({ isSuspended }, facts) {
    const reason = withoutMajority(facts)
    if (reason !== undefined) return reject(reason)
    const { fencingPausedBy } = facts.membership
    if (isSuspended === (fencingPausedBy !== null))
      return accept(isSuspended ? `fencing is suspended by ${fencingPausedBy}` : 'fencing is not suspended')
    return accept(
      isSuspended
        ? 'Suspending fencing. Until roomfence resume, nothing fails over, and each DRBD volume in freeze mode stands still while one of its nodes is away'
        : 'Resuming fencing',
    )
  },
  act: ({ isSuspended, by }, _, { feed }) => feed({ kind: 'suspend-fencing', isSuspended, by }),
  outcome({ isSuspended }, _, { membership: { fencingPausedBy } }) {
    if (isSuspended !== (fencingPausedBy !== null)) return undefined
    return isSuspended ? `fencing is suspended by ${fencingPausedBy}, until "roomfence resume"` : 'fencing goes on'
  },
})

// Switches to the newest format without the usual day's delay (docs/protocol/membership.md, "Formats").

const inUse = ({ state, membership }: RequestFacts): string | undefined =>
  formatOf(membership) >= state.formats.most ? `format ${formatOf(membership)} is in use` : undefined

export const raiseFormatRequest = defineRequest({
  kind: 'raise-format',
  schema: z.strictObject(authorField),
  commands: [
    { name: 'raise-format', description: 'use the newest format now instead of a day after the upgrade; this rules out a rollback' },
  ],
  judge(_, facts) {
    const { state, membership, nowMs } = facts
    const { most } = state.formats
    const reason = withoutMajority(facts)
    if (reason !== undefined) return reject(reason)
    const done = inUse(facts)
    if (done !== undefined) return accept(done)
    const lacking = whoLacks(state, membership, most, nowMs)
    if (lacking.length > 0)
      return reject(`format ${most} is not spoken by ${lacking.join(', ')}: install the version of this node there first`)
    if (!membership.times && otherTimes(state, membership, nowMs).length > 0)
      return reject(`the configurations have different timings, and format ${most} needs the same everywhere: roomfence check lists them`)
    return accept(`Switching to format ${most}. After that, the previous version of roomfence cannot be installed again`)
  },
  act: ({ by }, _, { feed }) => feed({ kind: 'raise-format', by }),
  outcome: (_, __, facts) => inUse(facts),
})
