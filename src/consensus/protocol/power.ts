/**
 * Survivors power off fenced nodes, which gives a proof without a timed wait (docs/protocol/proofs.md, "The power proof"). This happens
 * only after the fence is chosen.
 */
import { contactOf, coordinator } from './contact.ts'
import type { Epoch, NodeId } from './ids.ts'
import { fencedNodes, isMajority, type Member, memberOf, type Membership, nodeVoter, type VoterKey, votesOf } from './membership.ts'
import type { Power, PowerOrder } from './messages.ts'
import { askPower, changeDurable, type Outbox, send } from './outbox.ts'
import { nodeProof } from './proof.ts'
import { hasPermit } from './running.ts'
import { type Input, proofTimesOf, type State } from './state.ts'
import { quarantineMs } from './timings.ts'

/** Two readings are needed, because a rebooting machine is briefly off too. */
const OFF_APART_MS = 2_000
/** An order that gave no proof is repeated, because the room may have power again but no agent. */
const ORDER_RETRY_MS = 60_000
const POLL_INTERVAL_MS = 5_000
/** The power state is resent at this interval, because packets can be lost. */
const RESEND_HEARTBEATS = 10

type PowerInput = Extract<Input, { readonly kind: 'bmcs' | 'power-seen' | 'power-ordered' | 'power-clear' }>

export function onPowerInput(state: State, out: Outbox, input: PowerInput, nowMs: number): void {
  const { power } = state.process
  switch (input.kind) {
    case 'bmcs':
      power.bmcs = new Set(input.nodes)
      return
    case 'power-seen':
      reviewTrust(state, out, input, nowMs)
      return seePower(state, input, nowMs)
    case 'power-ordered':
      return endOrders(
        state,
        out,
        ({ node, by, number }) => node === input.node && by === state.self.node && number === input.number,
        nowMs,
      )
    case 'power-clear':
      return endOrders(state, out, (order) => order.node === input.node && isSettled(state, order, input.sentAtMs), nowMs)
  }
}

/** After their own restart, some BMCs report a running host as Off. Such a BMC proves nothing until it has reported On. */
function reviewTrust(state: State, out: Outbox, { node, isOff, isOn }: Extract<PowerInput, { kind: 'power-seen' }>, nowMs: number): void {
  const { offSinceMs } = state.process.power
  if (isOn) offSinceMs.delete(node)
  else if (isOff && !offSinceMs.has(node)) offSinceMs.set(node, nowMs)
  const isDistrusted = !isOn && isBmcDistrusted(state, node)
  if (isDistrusted === state.durable.distrustedBmcs.includes(node)) return
  const others = state.durable.distrustedBmcs.filter((one) => one !== node)
  const distrustedBmcs = isDistrusted ? [...others, node] : others
  changeDurable(state, out, { distrustedBmcs })
}

/** The last heartbeat of a node that is really off may arrive just after its BMC's answer. */
function isBmcDistrusted(state: State, node: NodeId): boolean {
  const offSinceMs = state.process.power.offSinceMs.get(node) ?? Infinity
  return state.durable.distrustedBmcs.includes(node) || contactOf(state, node).heardAtMs > offSinceMs + state.timings.heartbeatMs
}

/** The proof needs two Off answers to requests sent after the fence was installed. An earlier request may describe an earlier boot. */
function seePower(state: State, { node, isOff, sentAtMs }: Extract<PowerInput, { kind: 'power-seen' }>, nowMs: number): void {
  const { epoch, timings } = state
  const fence = epoch.fences.get(node)
  if (!fence) return
  if (!isOff || isBmcDistrusted(state, node)) fence.offSeenAtMs = undefined
  else if (!epoch.isInstalled || sentAtMs < epoch.installedAtMs) return
  // Any heartbeat restarts the count.
  else if (fence.offSeenAtMs === undefined || contactOf(state, node).heardAtMs >= fence.offSeenAtMs) fence.offSeenAtMs = nowMs
  else if (sentAtMs - fence.offSeenAtMs >= OFF_APART_MS) fence.offFromMs ??= nowMs + timings.ioResidueMs
}

const isSameOrder = (one: PowerOrder, other: PowerOrder): boolean =>
  one.node === other.node && one.fence === other.fence && one.by === other.by

/** An agent's latest order for a node replaces earlier ones. An order that has ended never reopens. */
const isNewer = (order: PowerOrder, known: PowerOrder | undefined): boolean =>
  !known || order.number > known.number || (order.number === known.number && order.isOver && !known.isOver)

function saveOrders(state: State, out: Outbox, news: readonly PowerOrder[], nowMs: number): void {
  const { powerOrders: known } = state.durable
  const newer = news.filter((order) =>
    isNewer(
      order,
      known.find((one) => isSameOrder(one, order)),
    ),
  )
  if (newer.length === 0) return
  const { power } = state.process
  for (const order of newer)
    if (order.isOver) power.endedAtMs.set(order.node, nowMs)
    else power.knownSinceMs.set(keyOf(order), nowMs)
  power.spokeAtMs = -Infinity
  changeDurable(state, out, { powerOrders: [...known.filter((one) => !newer.some((order) => isSameOrder(one, order))), ...newer] })
}

const keyOf = ({ node, fence, by, number }: PowerOrder): string => `${node} ${fence} ${by} ${number}`

function endOrders(state: State, out: Outbox, isMeant: (order: PowerOrder) => boolean, nowMs: number): void {
  const ended = state.durable.powerOrders.filter((order) => !order.isOver && isMeant(order)).map((order) => ({ ...order, isOver: true }))
  saveOrders(state, out, ended, nowMs)
}

/** By this time, the order's author has either sent it or never will. */
const isSettled = (state: State, order: PowerOrder, atMs: number): boolean =>
  atMs - (state.process.power.knownSinceMs.get(keyOf(order)) ?? state.process.startedAtMs) >= quarantineMs(proofTimesOf(state))

/** Keeping an order is a promise to veto the node's un-fence. A voter that already accepted one cannot make that promise. */
function maySaveOrder({ durable, process }: State, node: NodeId): boolean {
  const isFencedIn = (one: Membership | undefined): boolean => !one || memberOf(one, node)?.standing === 'fenced'
  return process.power.bmcs?.has(node) === true && isFencedIn(durable.membership) && isFencedIn(durable.accepted?.membership)
}

/** Merges another agent's power message. */
export function onPower(state: State, out: Outbox, voter: VoterKey, { orders, off }: Power, nowMs: number): void {
  const { membership } = state.durable
  const { power } = state.process
  if (!membership || !power.bmcs?.size) return
  power.heard.set(voter, orders)
  const known = orders.filter(({ node }) => maySaveOrder(state, node))
  saveOrders(state, out, known, nowMs)
  for (const { node, fence } of off) {
    const view = state.epoch.fences.get(node)
    const isSilent = nowMs - contactOf(state, node).heardAtMs >= OFF_APART_MS
    if (view && isSilent && !isBmcDistrusted(state, node) && memberOf(membership, node)?.lastFence === fence) view.offFromMs ??= nowMs
  }
}

/** Called at every tick. */
export function reviewPower(state: State, out: Outbox, nowMs: number): void {
  const { membership } = state.durable
  const { power } = state.process
  // The usual case.
  if (!membership || !power.bmcs?.size || fencedNodes(membership).length === 0) return
  if (isAsker(state, nowMs))
    for (const member of membership.members)
      if (maySaveOrder(state, member.node)) {
        reviewOrder(state, out, membership, member, nowMs)
        lookAtOrders(state, out, member.node, nowMs)
      }
  sendPower(state, out, membership, nowMs)
}

/** The coordinator and one backup talk to the power switches of fenced nodes. */
export function isAsker(state: State, nowMs: number): boolean {
  const { self, brakes, epoch, process } = state
  if (brakes.isDryRun || process.isLeaving || !epoch.isInstalled || !hasPermit(state, nowMs)) return false
  const first = coordinator(state, nowMs)
  return first === self.node || (first !== undefined && coordinator(state, nowMs, first) === self.node)
}

/** An order is sent once enough voters know it to block an un-fence, and only while the node has no proof. */
function reviewOrder(state: State, out: Outbox, membership: Membership, { node, lastFence }: Member, nowMs: number): void {
  const { power, awakeSinceMs, startedAtMs } = state.process
  const { detectMs, heartbeatMs, permitMs } = state.timings
  // Listen first. The node may be back and have killed its workloads, or another agent may have seen it off.
  if (nowMs - awakeSinceMs < detectMs || nowMs - startedAtMs < 2 * RESEND_HEARTBEATS * heartbeatMs) return
  const own = state.durable.powerOrders.find((order) => order.node === node && order.fence === lastFence && order.by === state.self.node)
  const made = power.orders.get(node)
  const isProved = nodeProof(state, node, nowMs).isProved
  if (own && !own.isOver) {
    if (made?.fence !== lastFence || made.number !== own.number || made.isSent) return
    // After this time, other agents may treat the order as over (`isSettled`).
    if (isProved || nowMs - made.atMs > permitMs) return endOrders(state, out, (order) => order === own, nowMs)
    if (!isKnownToMajority(state, membership, own)) return
    made.isSent = true
    return askPower(state, out, { kind: 'switch-off', node, number: own.number })
  }
  if (isProved || (made?.fence === lastFence && nowMs - made.atMs < ORDER_RETRY_MS)) return
  // The answer to an order from an earlier fence may still arrive.
  const number = Math.max(own?.number ?? 0, made?.number ?? 0) + 1
  power.orders.set(node, { fence: lastFence, number, atMs: nowMs, isSent: false })
  saveOrders(state, out, [{ node, fence: lastFence, by: state.self.node, number, isOver: false }], nowMs)
}

/** A majority knows the order, so every majority for an un-fence includes a voter that knows it. */
function isKnownToMajority({ self, process }: State, membership: Membership, own: PowerOrder): boolean {
  const isOwn = (voter: VoterKey): boolean => voter === nodeVoter(self.node, self.incarnation)
  const has = (order: PowerOrder): boolean => isSameOrder(order, own) && order.number === own.number
  return isMajority(votesOf(membership), (voter) => isOwn(voter) || process.power.heard.get(voter)?.some(has) === true)
}

/** Asks the BMC about orders whose end no agent has reported. */
function lookAtOrders(state: State, out: Outbox, node: NodeId, nowMs: number): void {
  const { power } = state.process
  const isDue = nowMs - (power.lookedAtMs.get(node) ?? -Infinity) >= POLL_INTERVAL_MS
  if (!isDue || !state.durable.powerOrders.some((order) => order.node === node && !order.isOver && isSettled(state, order, nowMs))) return
  power.lookedAtMs.set(node, nowMs)
  askPower(state, out, { kind: 'look-power', node })
}

function sendPower(state: State, out: Outbox, membership: Membership, nowMs: number): void {
  const { durable, process, timings, self, epoch } = state
  const { power } = process
  const off: { readonly node: NodeId; readonly fence: Epoch }[] = []
  for (const { node, lastFence } of membership.members)
    if ((epoch.fences.get(node)?.offFromMs ?? Infinity) <= nowMs) off.push({ node, fence: lastFence })
  const orders = durable.powerOrders
  if (orders.length + off.length === 0) return
  const isWaiting = [...power.orders.values()].some(({ isSent }) => !isSent)
  const everyMs = timings.heartbeatMs * (isWaiting ? 1 : RESEND_HEARTBEATS)
  if (nowMs - power.spokeAtMs < everyMs && off.length === power.offCount) return
  power.spokeAtMs = nowMs
  power.offCount = off.length
  for (const { node, standing } of membership.members)
    if (standing !== 'fenced' && node !== self.node) send(state, out, node, { kind: 'power', orders, off })
}
