/** The agents beside the datastore's instances: the shipped rules (src/datastore/takeover.ts), in the order of the shipped shell (src/datastore/runtime). */
import type { Action } from '../../../datastore/instance.ts'
import { afterStatement, answeredAtMs, isWithdrawn, noteSent } from '../../../datastore/other-statement.ts'
import { isStarting, securedUntilMs } from '../../../datastore/securing.ts'
import {
  countedOnUntilMs,
  isSecured,
  isNewest,
  newMemory,
  type TakeoverFacts,
  type TakeoverStep,
  takeoverStep,
} from '../../../datastore/takeover.ts'
import { datastoreStatement, lockedSince } from '../../../datastore/own-statement.ts'
import { voteWait, waitsForInstanceNode } from '../../../datastore/vote-wait.ts'
import { memberOf, type Membership } from '../../../protocol/membership.ts'
import { nodeProof, stopsAtMs } from '../../../protocol/proof.ts'
import { hasPermit, waitsForApiAlone } from '../../../protocol/running.ts'
import { proofTimesOf } from '../../../protocol/state.ts'
import { giveUpLittle, noteAcknowledged } from '../observer/datastore.ts'
import { rollBack } from '../world/api.ts'
import { type DatastoreAgent, otherInstance, perform, readingOf, type SimDatastore, type SimInstance } from '../world/datastore.ts'
import { isFollowed, isInstanceUp } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { isDeaf, localMs, whenAwake } from './process.ts'

/** The most decisions in a row: one for each fact that must be saved first. */
const MOST_LOOKS = 4

/** Larger than any process's sequence count, so sequences never repeat across restarts. */
const LONGEST_LIFE = 1e6

/** Five times per watchdog period, like the shipped agent. */
const lookEveryMs = ({ options }: World): number => Math.min(2 * options.timings.heartbeatMs, (options.watchdogMs ?? Infinity) / 5)
/** The time until every process of an instance has applied a changed setting. */
const settledMs = ({ options }: World): number => 10 * options.timings.heartbeatMs

/** Called at each tick. */
export function tendDatastore(world: World, node: SimNode): void {
  const { datastore } = world
  const instance = datastore?.instances.find((one) => one.node === node.index)
  const membership = node.disk.synced?.membership
  if (!datastore || !instance || !membership) return
  const agent = agentOf(node, instance, membership)
  const nowMs = localMs(world, node)
  if (nowMs < agent.looksAtMs) return
  agent.looksAtMs = nowMs + lookEveryMs(world)
  look(world, datastore, { node, instance, agent, membership })
}

function agentOf(node: SimNode, instance: SimInstance, { epoch }: Membership): DatastoreAgent {
  const before = instance.agent
  if (before && before.life === node.life) return before
  const isSameDisk = before?.incarnation === node.incarnation
  const agent: DatastoreAgent = {
    incarnation: node.incarnation,
    kept: isSameDisk ? before.kept : newMemory(epoch),
    life: node.life,
    since: undefined,
    heard: undefined,
    sequence: node.life * LONGEST_LIFE,
    sent: new Map(),
    securedAtMs: -Infinity,
    followedAtMs: -Infinity,
    looksAtMs: -Infinity,
    reading: undefined,
    lastAction: undefined,
    facts: undefined,
    step: { kind: 'none' },
  }
  instance.agent = agent
  return agent
}

/** Until when the datastore allows a node without a permit to pet its watchdog. */
export function instanceSecuredUntilMs(world: World, node: SimNode): number {
  const { index, life, disk, state } = node
  const { datastore } = world
  // Without a membership, the instance has been paused since the boot.
  if (!disk.synced?.membership) return Infinity
  const instance = datastore?.instances.find((one) => one.node === index)
  if (!datastore || !instance || datastore.mayGiveUpMs === 0) return Infinity
  if (!state || instance.agent?.life !== life) return -Infinity
  return securedUntilMs(state, { securedAtMs: instance.agent.securedAtMs, lookEveryMs: lookEveryMs(world) })
}

/** As the shipped agent (src/datastore/runtime/voting.ts). */
export function mayVote(world: World, node: SimNode): boolean {
  const { datastore, nodes } = world
  const membership = node.disk.synced?.membership
  if (!datastore || !node.state || !membership) return true
  const nowMs = localMs(world, node)
  const nodeOf = (instance: SimInstance): SimNode[] => nodes.slice(instance.node, instance.node + 1)
  const instanceNodes = datastore.instances.flatMap(nodeOf).map(({ name }) => name)
  if (waitsForInstanceNode(node.state, instanceNodes, nowMs)) return false
  const own = datastore.instances.find((one) => one.node === node.index)
  const [other] = own ? nodeOf(otherInstance(datastore, own)) : []
  if (!own || !other) return true
  const { reading, heard, kept } = agentOf(node, own, membership)
  return voteWait({ membership, self: node.name, other: other.name, reading, heard, kept, nowMs, excusedFence: undefined }) === undefined
}

interface Place {
  readonly node: SimNode
  readonly instance: SimInstance
  readonly agent: DatastoreAgent
  /** As it is on disk. */
  readonly membership: Membership
}

function look(world: World, datastore: SimDatastore, place: Place): void {
  const { node, instance, agent, membership } = place
  const other = otherInstance(datastore, instance)
  const peer = world.nodes[other.node]
  if (!peer) return
  const isLinked = isFollowed(world, instance, other) || isFollowed(world, other, instance)
  const reading = isInstanceUp(world, instance)
    ? readingOf(datastore, instance, isLinked, world.timeline.nowMs, settledMs(world))
    : undefined
  agent.reading = reading
  const { kept } = agent
  const pair = { membership, self: node.name, other: peer.name, kept, lastAction: agent.lastAction }
  agent.since = reading && lockedSince(agent.since, reading, pair)
  agent.sequence += 1
  const { sequence, heard } = agent
  const { mayGiveUpMs } = datastore
  const nowMs = localMs(world, node)
  const statement = datastoreStatement(reading, agent.since, { ...pair, sequence, heard, isSecuring: mayGiveUpMs > 0 })
  noteSent(agent.sent, statement, nowMs)
  sendStatement(world, place, peer, statement)
  if (!reading) agent.securedAtMs = nowMs
  if (!reading || !node.state) return
  if (reading.isFollowing) agent.followedAtMs = nowMs
  const proof = nodeProof(node.state, peer.name, nowMs)
  const facts = (): TakeoverFacts => ({
    membership,
    self: node.name,
    other: peer.name,
    reading,
    heard: agent.heard,
    otherAliveAtMs: Math.max(node.state?.process.contacts.get(peer.name)?.heardAtMs ?? -Infinity, agent.followedAtMs),
    isOtherOff: proof.isProved && proof.kind === 'human',
    isContained: node.state?.process.containment.target !== 'none' && (!node.state || !waitsForApiAlone(node.state, nowMs)),
    isStarting: node.state !== undefined && isStarting(node.state.process, nowMs),
    lastAction: agent.lastAction,
    kept: agent.kept,
    mayGiveUpMs,
    answeredAtMs: answeredAtMs(agent.sent, agent.heard),
    isWithdrawn: isWithdrawn(agent.sent, agent.heard),
    otherStopsAtMs: node.state
      ? stopsAtMs(node.state, peer.name, countedOnUntilMs(agent.heard, proofTimesOf(node.state).clockRateError))
      : Infinity,
    nowMs,
  })
  if (isSecured(facts())) agent.securedAtMs = nowMs
  if (hasPermit(node.state, nowMs) && isNewest(facts())) agent.kept = { ...agent.kept, newestEpoch: membership.epoch }
  for (let looks = 0; looks < MOST_LOOKS; looks++) {
    agent.facts = facts()
    agent.step = takeoverStep(agent.facts)
    if (!remember(world, datastore, place, agent.step)) break
  }
  if (agent.step.kind === 'act') actLater(world, datastore, place, agent.step)
}

/** @returns whether to decide once more at once */
function remember(world: World, datastore: SimDatastore, { node, agent, instance }: Place, step: TakeoverStep): boolean {
  if (step.kind === 'settled') {
    agent.kept = { ...agent.kept, settledFence: step.fence }
    if (step.isGivingUp) {
      world.count('datastore given up in part')
      giveUpLittle(world, datastore, instance)
    }
  }
  if (step.kind === 'released') {
    agent.kept = { ...agent.kept, releasedFence: step.fence }
    world.count('datastore taken over')
    world.note(`the datastore goes on alone on ${node.name}`)
  }
  return step.kind === 'settled'
}

function sendStatement(world: World, { node }: Place, peer: SimNode, statement: ReturnType<typeof datastoreStatement>): void {
  const { incarnation, life } = node
  const receiverLife = peer.life
  world.network.travel(node.index, peer.index, 'datastore', () => {
    if (!peer.state || peer.life !== receiverLife || isDeaf(world, peer)) return
    whenAwake(world, peer, () => {
      const agent = world.datastore?.instances.find((one) => one.node === peer.index)?.agent
      const known = peer.disk.synced?.membership
      if (!agent || agent.life !== peer.life || !known || memberOf(known, node.name)?.incarnation !== incarnation) return
      agent.heard = afterStatement(agent.heard, statement, String(life), localMs(world, peer))
    })
  })
}

/** An operator releases the primary on these nodes for a limited time. */
export function askRelease(world: World, nodes: readonly SimNode[], forMs: number): void {
  for (const instance of world.datastore?.instances ?? []) {
    const node = nodes.find(({ index }) => index === instance.node)
    if (!node?.state || instance.role !== 'primary' || !instance.agent) continue
    const ask = (releaseAskedIn: number): void => {
      if (instance.agent) instance.agent.kept = { ...instance.agent.kept, releaseAskedIn }
    }
    ask(node.disk.synced?.membership?.epoch ?? -1)
    world.timeline.in(forMs, () => ask(-1))
    world.count('datastore releases asked for')
  }
}

type Act = Extract<TakeoverStep, { readonly kind: 'act' }>

/** The command is delayed, and the agent checks again just before it sends it. */
function actLater(
  world: World,
  datastore: SimDatastore,
  { node, instance, agent, membership }: Place,
  { action, isPermitNeeded }: Act,
): void {
  const { releaseAskedIn } = agent.kept
  const mayGoOn = (): boolean =>
    node.life === agent.life &&
    // The shipped agent sends no statement while a command runs, so a release that ends meanwhile is over before the next one.
    agent.kept.releaseAskedIn === releaseAskedIn &&
    node.state !== undefined &&
    node.state.process.broken === undefined &&
    node.disk.synced?.membership === membership &&
    (!isPermitNeeded || hasPermit(node.state, localMs(world, node)) || waitsForApiAlone(node.state, localMs(world, node)))
  world.timeline.in(world.random.between(5, 200), () =>
    whenAwake(world, node, () => {
      if (!mayGoOn() || !isInstanceUp(world, instance)) return
      act(world, datastore, instance, action)
      agent.lastAction = action
      agent.looksAtMs = -Infinity
    }),
  )
}

function act(world: World, datastore: SimDatastore, instance: SimInstance, action: Action): void {
  const { nowMs } = world.timeline
  world.count(`datastore ${action}`)
  world.note(`the datastore on ${world.nodes[instance.node]?.name}: ${action}, ${instance.log.length} writes`)
  // An operator may keep using an old primary, or force an epoch in which it was never replaced.
  const isChosen = action === 'promote' || action === 'release' || (action === 'open' && otherInstance(datastore, instance).isHeld)
  if (isChosen && datastore.current !== instance) {
    datastore.current.api = { placement: [...world.api.placement], taints: [...world.api.taints], fences: new Map(world.api.fences) }
    datastore.current = instance
    if (instance.isBehind) {
      instance.isBehind = false
      rollBack(world, instance.api)
      world.count('datastore rollbacks')
    }
  }
  perform(instance, action, nowMs, action === 'lock' ? world.random.between(0, 0.8 * settledMs(world)) : 0)
  if (action !== 'release') return
  for (const write of instance.waiting) noteAcknowledged(world, datastore, instance, write)
  instance.waiting.clear()
}
