/** What the agents had the chance to learn, by the true past of nodes and links. The observer asks this instead of believing an agent that waits. */
import { formatOf } from '../../../consensus/protocol/formats.ts'
import { isMajority, memberOf, nodeVoter, votesOf } from '../../../consensus/protocol/membership.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { longGraceOf, mountsOn } from '../world/array.ts'
import { readClock } from '../world/clock.ts'
import { isAwake, reachesApi } from '../world/links.ts'
import type { NodeHistory } from '../world/observations.ts'
import type { SimNode, World } from '../world/world.ts'
import { groupAround } from './group.ts'

/** The history is sampled at each turn of the kernels. */
export const TURN_MS = 250

/** The time in which a statement reaches a peer and is acked. */
export const maxHeardAgeMs = ({ options }: World): number => 4 * options.timings.heartbeatMs

export function historyOf({ observer }: World, { index }: SimNode): NodeHistory {
  return (observer.history[index] ??= {
    peers: [],
    cutOffSinceMs: Infinity,
    unfencedAtMs: -Infinity,
    lapse: { sinceMs: -Infinity, untilMs: -Infinity },
    grace: { life: 0, wantedMs: 0, sinceMs: Infinity, grantedMs: 0, mounts: new Map() },
  })
}

/** Whether any packet can get from one site to the other. */
export function mayReach({ network, options }: World, from: number, to: number): boolean {
  for (let path = 0; path < options.paths; path++) if (!network.link(from, to, path).isCut) return true
  return false
}

/** Whether both nodes have been healthy and in good contact for this long. */
export const areTogether = ({ network, timeline }: World, one: SimNode, other: SimNode, forMs: number): boolean =>
  timeline.nowMs - Math.max(one.wellSinceMs, other.wellSinceMs, network.contactSinceMs(one.index, other.index)) >= forMs

export function recordHistory(world: World): void {
  const latest = world.observer.latest ?? world.genesis
  for (const node of world.nodes) {
    const history = historyOf(world, node)
    if (isAwake(world, node) && memberOf(latest, node.name)?.standing !== 'fenced') history.unfencedAtMs = world.timeline.nowMs
    recordPeers(world, node, history)
    if (world.array) recordGrace(world, node, history)
  }
}

/** A link can be up between two samples, so this also precedes each cut. */
export function recordReach(world: World): void {
  for (const node of world.nodes)
    for (const [other, peer] of historyOf(world, node).peers.entries())
      if (peer && mayReach(world, other, node.index)) peer.reachedAtMs = world.timeline.nowMs
}

/** Whether cut links alone keep this node from a majority. */
function isCutOff(world: World, node: SimNode): boolean {
  const membership = node.state?.durable.membership
  if (!membership) return false
  const reaches = (site: number): boolean => site === node.index || mayReach(world, site, node.index)
  if (world.nodes.every(({ index }) => reaches(index))) return false
  const voters = new Set<string>(world.nodes.filter(({ index }) => reaches(index)).map((one) => nodeVoter(one.name, one.incarnation)))
  return !isMajority(votesOf(membership), (voter) => (voter.startsWith('witness/') ? reaches(world.witnessSite) : voters.has(voter)))
}

function recordPeers(world: World, node: SimNode, history: NodeHistory): void {
  const { nowMs } = world.timeline
  const { permitMs, detectMs, clockRateError } = node.state?.timings ?? node.timings
  history.cutOffSinceMs = isCutOff(world, node) ? Math.min(history.cutOffSinceMs, nowMs) : Infinity
  const hasLostMajority = nowMs - history.cutOffSinceMs > permitMs / (1 - clockRateError) + maxHeardAgeMs(world)
  for (const other of world.nodes) {
    if (other === node) continue
    const peer = (history.peers[other.index] ??= { togetherAtMs: -Infinity, reachedAtMs: -Infinity, outageAtMs: -Infinity })
    if (areTogether(world, node, other, maxHeardAgeMs(world))) peer.togetherAtMs = nowMs
    if (mayReach(world, other.index, node.index)) peer.reachedAtMs = nowMs
    else if (hasLostMajority && history.cutOffSinceMs - peer.togetherAtMs <= detectMs) peer.outageAtMs = nowMs
  }
}

/** An agent with a permit looks at its volumes every 5 s (docs/protocol/containment.md). */
const NOTICED_AFTER_MS = 5_200

/** The grace period that the docs promise: a longer one counts once a majority of the nodes could ack it. */
function recordGrace(world: World, node: SimNode, history: NodeHistory): void {
  const { nowMs } = world.timeline
  const { state } = node
  const membership = state?.durable.membership
  if (history.grace.life !== node.life) {
    const inherited = mountsOn(world.array, node)
      .filter(({ sinceMs }) => sinceMs <= node.startedAtMs)
      .map((mount) => [mount, { seenForMs: NOTICED_AFTER_MS, isAsked: false }] as const)
    history.grace = { life: node.life, wantedMs: 0, sinceMs: Infinity, grantedMs: 0, mounts: new Map(inherited) }
  }
  const { grace, lapse } = history
  // The period counts from the agent's last look at its permit.
  if (!membership || node.stoppedUntilMs > nowMs || !hasPermit(state, readClock(node.clock, nowMs))) {
    if (nowMs - lapse.untilMs > TURN_MS) lapse.sinceMs = nowMs
    lapse.untilMs = nowMs
    grace.sinceMs = Infinity
    return
  }
  const format = formatOf(membership)
  const mounts = mountsOn(world.array, node).map((mount) => {
    const known = grace.mounts.get(mount) ?? { seenForMs: 0, isAsked: false }
    known.seenForMs += TURN_MS
    known.isAsked ||= known.seenForMs >= NOTICED_AFTER_MS && reachesApi(world, node)
    grace.mounts.set(mount, known)
    return known
  })
  const hasMounts = mounts.some(({ seenForMs }) => seenForMs >= NOTICED_AFTER_MS)
  const longMs = format >= 4 && mounts.every(({ isAsked }) => isAsked) ? longGraceOf(world.options) : undefined
  const wantedMs = hasMounts && format >= 3 ? (longMs ?? node.timings.unmountGraceMs) : 0
  const voters = node.wellSinceMs <= nowMs ? groupAround(world, node, membership, (sinceMs) => sinceMs <= nowMs)?.voters : undefined
  const isAcked = isMajority(votesOf(membership), (voter) => !voter.startsWith('witness/') && voters?.has(voter) === true)
  grace.sinceMs = !isAcked ? Infinity : wantedMs === grace.wantedMs ? Math.min(grace.sinceMs, nowMs) : nowMs
  grace.wantedMs = wantedMs
  grace.grantedMs = nowMs - grace.sinceMs >= maxHeardAgeMs(world) ? wantedMs : Math.min(wantedMs, grace.grantedMs)
}
