/** The ticks of a simulated agent. */
import { REVIEW_MS } from '../../../app/agent/agent.ts'
import { isMovable, memberOf } from '../../../consensus/protocol/membership.ts'
import { mayRunUntilMs } from '../../../consensus/protocol/running.ts'
import { checkProofs } from '../observer/invariants.ts'
import { lookUpAddresses } from '../world/addresses.ts'
import { reachesApi } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { readAbsentPeers } from './absence.ts'
import { datastoreOn } from './datastore.ts'
import type { SimulatedClient } from './kube-client.ts'
import { jittered, localMs, whenAwake } from './process.ts'

const PROBE_MS = 500

/** Ticks while this process lives. After a stall, the timer fires once. */
export function startTicking(world: World, node: SimNode, client: SimulatedClient): void {
  const { tickMs } = world.options
  const { life } = node
  const tick = tickOf(world, node, client)
  let isWaiting = false
  const tickNow = (): void => {
    isWaiting = false
    tick()
  }
  const next = (): void => {
    if (node.life !== life) return
    if (!isWaiting) {
      isWaiting = true
      whenAwake(world, node, tickNow)
    }
    world.timeline.in(jittered(world, tickMs / node.clock.rate), next)
  }
  world.timeline.in(world.random.between(0, tickMs), next)
}

/** What happens at each tick of the agent. */
function tickOf(world: World, node: SimNode, client: SimulatedClient): () => void {
  const { timeline, options } = world
  const { life } = node
  let probedAtMs = -Infinity
  let reviewedAtMs = -Infinity
  let rollbacks = world.api.rollbacks
  return () => {
    const { agent, storage } = node
    if (node.life !== life || !agent || !storage) return
    if (timeline.nowMs - probedAtMs >= PROBE_MS) {
      probedAtMs = timeline.nowMs
      lookUpAddresses(world, node)
      followLabel(world, node)
      readAbsentPeers(world, node)
      // An API server restarts when its datastore is restored, so one probe fails.
      world.feed(node, { kind: 'api', isReachable: reachesApi(world, node) && rollbacks === world.api.rollbacks })
      rollbacks = world.api.rollbacks
      storage.repeatEvidence()
    }
    if (node.hasDropped) {
      node.hasDropped = false
      world.feed(node, { kind: 'dropped' })
    }
    agent.tick()
    if (node.life !== life) return
    checkProofs(world, node)
    warnOfPermit(world, node)
    storage.tend()
    datastoreOn(world, node)?.review()
    const isRunning = (): boolean => node.life === life && node.stoppedUntilMs <= timeline.nowMs
    if (isRunning()) client.updateWatches()
    if (isRunning() && timeline.nowMs - reviewedAtMs >= REVIEW_MS - options.tickMs / 2) {
      reviewedAtMs = timeline.nowMs
      timeline.awaitPromises()
      agent.review()
    }
  }
}

/** As the shipped agent (src/app/agent/state/membership-source.ts). */
function followLabel(world: World, node: SimNode): void {
  const { self, durable } = node.state ?? {}
  if (self === undefined || self.room === node.room || !durable?.membership || !reachesApi(world, node)) return
  const member = memberOf(durable.membership, node.name)
  if (member && isMovable(member)) world.feed(node, { kind: 'room', room: node.room })
}

function warnOfPermit(world: World, node: SimNode): void {
  if (!world.moments.has('permit-ending') || !node.state || world.timeline.nowMs < node.permitWarnedMs) return
  const leftMs = mayRunUntilMs(node.state) - localMs(world, node)
  if (leftMs <= 0 || leftMs > 600) return
  node.permitWarnedMs = world.timeline.nowMs + 3_000
  world.strike('permit-ending', node)
}
