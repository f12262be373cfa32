/** Proof that a fenced node has stopped (docs/protocol/proofs.md). Pure; this node's monotonic ms. */
import { contactOf, lastLifeMs } from './contact.ts'
import type { Door, FenceView } from './epoch.ts'
import type { NodeId } from './ids.ts'
import {
  confirmationIn,
  consentedNodes,
  fencedNodes,
  isMajority,
  isWitnessVoter,
  lastFenceOf,
  type Member,
  memberOf,
  type Membership,
  nodeVoter,
  type VoterKey,
  type Votes,
  weightsOf,
} from './membership.ts'
import type { ConfirmedDeath, DoorStatement } from './messages.ts'
import { changeDurable, type Outbox } from './outbox.ts'
import type { YesOrNo } from './reasons.ts'
import { GRACE_FORMAT } from './self-reset.ts'
import { proofTimesOf, type State } from './state.ts'
import { type AgreedTimes, certainlyByMs, graceLastsMs, silentAfterMs } from './timings.ts'

export type NodeProof = YesOrNo<
  'isProved',
  { readonly kind: 'timed' | 'killed' | 'human' | 'power'; readonly sinceMs: number; readonly text: string },
  { readonly readyAtMs: number | undefined }
>

/** Converts a voter's answer to this node's clock. Counting from its arrival errs on the safe side. */
export function addDoors(state: State, voter: VoterKey, doors: readonly DoorStatement[], nowMs: number): void {
  const times = proofTimesOf(state)
  const atMs = (agoMs: number): number => certainlyByMs(times, agoMs, nowMs)
  for (const { node, ackedAgoMs, installedAgoMs, watchdogMs, isOfFormerVotes, graceMs } of doors) {
    const fence = state.epoch.fences.get(node)
    if (!fence) continue
    const ackedAtMs = atMs(ackedAgoMs)
    const statedAckedAtMs = nowMs - Math.max(0, ackedAgoMs)
    fence.floorMs = Math.min(fence.floorMs, atMs(installedAgoMs))
    const before = fence.doors.get(voter)
    // The door is closed, so the earliest bound stays valid. A withdrawn watchdog stays withdrawn.
    fence.doors.set(
      voter,
      before
        ? {
            ackedAtMs: Math.min(before.ackedAtMs, ackedAtMs),
            statedAckedAtMs: Math.min(before.statedAckedAtMs, statedAckedAtMs),
            watchdogMs: worse(before.watchdogMs, watchdogMs),
            isOfFormerVotes: before.isOfFormerVotes || isOfFormerVotes,
            graceMs: worse(before.graceMs, graceMs),
          }
        : { ackedAtMs, statedAckedAtMs, watchdogMs, isOfFormerVotes, graceMs },
    )
  }
}

const worse = (a: number | undefined, b: number | undefined): number | undefined =>
  a === undefined || b === undefined ? undefined : Math.max(a, b)

const isOfStandingFence =
  ({ members }: Membership) =>
  ({ node, epoch }: ConfirmedDeath): boolean =>
    members.some((member) => member.node === node && member.standing === 'fenced' && member.lastFence === epoch)

/** The confirmations that still apply in `membership`. */
export const standingDeaths = (deaths: readonly ConfirmedDeath[], membership: Membership): readonly ConfirmedDeath[] =>
  deaths.length === 0 ? deaths : deaths.filter(isOfStandingFence(membership))

/** The operator who confirmed the node's death after its current fence. */
export const confirmerOf = ({ durable }: State, node: NodeId): string | undefined =>
  durable.confirmedDeaths.find((death) => death.node === node)?.by

/** Saved, because a replica may wait for this proof across agent restarts. */
export function saveConfirmedDeaths(state: State, out: Outbox, nodes: readonly NodeId[], by: string): void {
  const { membership, confirmedDeaths } = state.durable
  const news = nodes.filter((node) => confirmerOf(state, node) !== by)
  if (!membership || news.length === 0) return
  const others = confirmedDeaths.filter(({ node }) => !news.includes(node))
  const added = membership.members.filter(({ node }) => news.includes(node)).map(({ node, lastFence }) => ({ node, epoch: lastFence, by }))
  changeDurable(state, out, { confirmedDeaths: [...others, ...added] })
}

/**
 * What must have stopped. `workloads`: processes and DRBD. `kernel`: also cached and queued writes to other shared storage. The two differ
 * when the fenced node ran an agent older than format 3, which did not wait for those writes.
 */
export type ProofScope = 'workloads' | 'kernel'

/** A consent covers the kernel if it was given in format 3, unless the node has taken its kill back since, as after a reboot. */
function isKernelConsent(state: State, { fenceVotes }: Membership, { node, lastFence }: Member): boolean {
  const { statement, epoch } = contactOf(state, node)
  // A node that was rolled back states no grace period, and does not check its volumes.
  if (statement && statement.graceMs === undefined) return false
  if (statement && epoch >= lastFence && statement.killedEpoch < lastFence) return false
  return (fenceVotes.find((fence) => fence.epoch === lastFence)?.format ?? 1) >= GRACE_FORMAT
}

/** The proof that everything on `node` has stopped, or the reason why there is none yet. */
export function nodeProof(state: State, node: NodeId, nowMs: number, scope: ProofScope = 'workloads'): NodeProof {
  const membership = state.durable.membership
  const member = membership && memberOf(membership, node)
  if (!member || member.standing !== 'fenced')
    return { isProved: false, reason: `${node} is not in a committed fence`, readyAtMs: undefined }
  const contact = contactOf(state, node)
  // A forced epoch can finish late, so a node that showed life after the confirmation must report its own kill. This agent must also have
  // listened long enough to notice it.
  if (node !== state.self.node && nowMs - Math.max(lastLifeMs(contact), state.process.awakeSinceMs) >= state.timings.detectMs) {
    const by = confirmerOf(state, node)
    if (by !== undefined) return { isProved: true, kind: 'human', sinceMs: nowMs, text: `${by} confirmed ${node} dead` }
    const confirmed = confirmationIn(membership, member.lastFence)
    if (confirmed?.nodes.includes(node)) {
      const how = confirmed.hasMajority === true ? '' : ' in a forced epoch'
      return { isProved: true, kind: 'human', sinceMs: nowMs, text: `${confirmed.by} confirmed ${node} dead${how}` }
    }
  }
  if (consentedNodes(membership).has(node) && (scope === 'workloads' || isKernelConsent(state, membership, member)))
    return { isProved: true, kind: 'killed', sinceMs: nowMs, text: `${node} had killed its workloads before it was fenced, and consented` }
  const statement = scope === 'kernel' && contact.statement?.graceMs === undefined ? undefined : contact.statement
  if (statement && contact.incarnation === member.incarnation && statement.killedEpoch >= member.lastFence)
    return {
      isProved: true,
      kind: 'killed',
      sinceMs: contact.heardAtMs,
      text: `${node} says that it killed its workloads under epoch ${statement.killedEpoch}`,
    }
  // If the node boots later, it has no permit.
  const offFromMs = state.epoch.fences.get(node)?.offFromMs ?? Infinity
  if (offFromMs <= nowMs)
    return { isProved: true, kind: 'power', sinceMs: offFromMs, text: `the BMC of ${node} says that it was switched off after its fence` }
  // A new boot id is not a proof. The known id may be older than a boot that had a permit before the fence.
  return timedProof(state, node, member.lastFence, nowMs, scope)
}

/** The command to confirm that a node is off. The API server accepts only the operator's own name. */
const confirmationCommand = (fence: string, node: string): string =>
  `kubectl patch fence ${fence} --type merge -p '{"confirmation":{"nodes":["${node}"],"by":"YOUR-NAME","at":"'$(date -uIs)'"}}'`

interface ClosedDoor extends Omit<Door, 'statedAckedAtMs'> {
  readonly voter: VoterKey
  readonly watchdogMs: number
}

/** The latest ack and longest watchdog among the earliest doors that form a majority of each set of votes. Undefined without such a majority. */
function earliestMajority(doors: readonly ClosedDoor[], votes: readonly Votes[]): Omit<TimedProofBasis, 'times'> | undefined {
  const chosen = new Set<VoterKey>()
  let watchdogMs = 0
  let graceMs = 0
  for (const door of doors.toSorted((one, other) => one.ackedAtMs - other.ackedAtMs)) {
    chosen.add(door.voter)
    watchdogMs = Math.max(watchdogMs, door.watchdogMs)
    graceMs = Math.max(graceMs, door.graceMs ?? 0)
    if (votes.every((weights) => isMajority(weights, (voter) => chosen.has(voter))))
      return { ackedAtMs: door.ackedAtMs, watchdogMs, graceMs }
  }
  return undefined
}

/** Doors of voters that know of a watchdog, and that of the witness. */
function closedDoors({ doors, witnessDoorAtMs }: FenceView, weights: Votes): readonly ClosedDoor[] {
  const closed: ClosedDoor[] = []
  for (const voter of weights.keys()) {
    const door = doors.get(voter)
    if (door?.watchdogMs !== undefined) closed.push({ ...door, voter, watchdogMs: door.watchdogMs })
    // The register keeps no statement of watchdogs: its door only helps to end the permit. A withdrawal needs a majority without it.
    else if (isWitnessVoter(voter) && witnessDoorAtMs !== undefined)
      closed.push({ voter, ackedAtMs: witnessDoorAtMs, watchdogMs: 0, graceMs: 0, isOfFormerVotes: false })
  }
  return closed
}

/** A timed proof needs a majority of the fence's votes, and also of the previous ones if a watchdog was stated under those. */
const neededVotes = ({ doors, formerVotes }: FenceView, weights: Votes): readonly Votes[] =>
  formerVotes !== undefined && [...doors.values()].some((door) => door.isOfFormerVotes) ? [weights, formerVotes.votes] : [weights]

/** Whether enough unfenced voters remain to report their last acks to the node. */
function isMajorityLeft({ durable }: State, fence: FenceView, weights: Votes): boolean {
  const asked = durable.membership?.members.filter(({ standing }) => standing !== 'fenced') ?? []
  const left = new Set([...fence.doors.keys(), ...asked.map(({ node, incarnation }) => nodeVoter(node, incarnation))])
  return neededVotes(fence, weights).every((votes) => isMajority(votes, (voter) => left.has(voter) || isWitnessVoter(voter)))
}

interface TimedProofBasis {
  readonly ackedAtMs: number
  readonly watchdogMs: number
  readonly graceMs: number
  readonly times: AgreedTimes
}

/** An upper bound on a fenced node's last ack, and its watchdog. Returns the reason if they are not known. */
function lastAckOf(state: State, node: NodeId, lastFence: number, scope: ProofScope): TimedProofBasis | string {
  const { votes, times = proofTimesOf(state) } = state.durable.membership?.fenceVotes.find(({ epoch }) => epoch === lastFence) ?? {}
  const fence = state.epoch.fences.get(node)
  if (!votes || !fence) return `the votes before fence-${lastFence} are not known here`
  const weights = weightsOf(votes)
  const all = closedDoors(fence, weights)
  const closed = scope === 'kernel' ? all.filter(({ graceMs }) => graceMs !== undefined) : all
  const inTime = closed.filter(({ isOfFormerVotes }) => !isOfFormerVotes)
  const majority =
    earliestMajority(inTime, [weights]) ?? (fence.formerVotes && earliestMajority(closed, [weights, fence.formerVotes.votes]))
  if (majority) return { ...majority, ackedAtMs: Math.max(fence.floorMs, majority.ackedAtMs), times }
  if (closed.length < all.length)
    return `${node} or a voter runs an earlier version of roomfence, which cannot tell whether the kernel has stopped writing to storage other than DRBD: switch ${node} off, then run ${confirmationCommand(`fence-${lastFence}`, node)}`
  const isUnprotected = [...weights.keys()].some((voter) => fence.doors.has(voter) && fence.doors.get(voter)?.watchdogMs === undefined)
  return isUnprotected || !isMajorityLeft(state, fence, weights)
    ? `${node} has no working watchdog that a majority knows of: its fence waits until it is known to have stopped (by freeze mode, its own statement that it killed, or an operator: ${confirmationCommand(`fence-${lastFence}`, node)})`
    : `collecting from the voters when they last acked ${node}`
}

/** When the watchdog has certainly stopped a fenced node that relied on others until `untilMs`. Infinity if unknown. */
export function stopsAtMs(state: State, node: NodeId, untilMs: number): number {
  const member = state.durable.membership && memberOf(state.durable.membership, node)
  if (member?.standing !== 'fenced') return Infinity
  const last = lastAckOf(state, node, member.lastFence, 'workloads')
  const byWatchdogMs = typeof last === 'string' ? Infinity : Math.max(last.ackedAtMs, untilMs) + silentAfterMs(last.times, last.watchdogMs)
  return Math.min(byWatchdogMs, state.epoch.fences.get(node)?.offFromMs ?? Infinity)
}

function timedProof(state: State, node: NodeId, lastFence: number, nowMs: number, scope: ProofScope): NodeProof {
  const last = lastAckOf(state, node, lastFence, scope)
  if (typeof last === 'string') return { isProved: false, reason: last, readyAtMs: undefined }
  const { ackedAtMs, watchdogMs, graceMs, times } = last
  const readyAtMs = ackedAtMs + silentAfterMs(times, watchdogMs) + graceLastsMs(times, graceMs)
  return nowMs >= readyAtMs
    ? {
        isProved: true,
        kind: 'timed',
        sinceMs: readyAtMs,
        text: `${node} was last acked ${Math.round(nowMs - ackedAtMs)} ms ago and its watchdog fires after ${watchdogMs} ms`,
      }
    : {
        isProved: false,
        reason: `waiting until the permit of ${node}${graceMs > 0 ? `, its grace period (${graceMs} ms)` : ''} and its watchdog (${watchdogMs} ms) have certainly run out`,
        readyAtMs,
      }
}

/** Whether the timed proof of any fenced node still needs answers from voters. */
export function wantsDoors(state: State): boolean {
  const membership = state.durable.membership
  if (!membership) return false
  return fencedNodes(membership).some((node) => {
    const votes = lastFenceOf(membership, node)?.votes
    const fence = state.epoch.fences.get(node)
    if (!votes || !fence) return false
    const has = (voter: VoterKey): boolean => fence.doors.has(voter) || (isWitnessVoter(voter) && fence.witnessDoorAtMs !== undefined)
    return !neededVotes(fence, weightsOf(votes)).every((weights) => isMajority(weights, has))
  })
}
