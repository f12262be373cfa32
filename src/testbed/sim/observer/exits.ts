/** P3 for an orderly exit: in a healthy cluster, a node whose agent has just exited is not fenced. */
import { consentedNodes, memberOf } from '../../../consensus/protocol/membership.ts'
import type { SimNode, World } from '../world/world.ts'
import { violate } from './violations.ts'

/** Peers wait for `restartMs` from the last statement that they heard, which is a little older than the exit. */
const SHARE_OF_RESTART = 0.8

/** Call it when the agent has exited and left its workloads running. Its own disk may be slow, as long as a save takes less than a second. */
export function watchExit(world: World, node: SimNode): void {
  const { timeline, observer, network, options } = world
  const { boot, life, disk } = node
  const exitedAtMs = timeline.nowMs
  const isFenced = (): boolean => {
    const latest = observer.latest ?? world.genesis
    return memberOf(latest, node.name)?.standing === 'fenced' && !consentedNodes(latest).has(node.name)
  }
  if (isFenced() || disk.how === 'full' || (disk.saveMs ?? 0) > 1_000) return
  const isLongBefore = (sinceMs: number): boolean => exitedAtMs - sinceMs >= options.timings.restartMs
  if (!isLongBefore(Math.max(node.startedAtMs, node.stoppedUntilMs))) return
  const isUndisturbed = (peer: SimNode): boolean =>
    isLongBefore(Math.max(peer.wellSinceMs, peer.overrunUntilMs, network.contactSinceMs(node.index, peer.index))) && peer.address === 0
  timeline.in(options.timings.restartMs * SHARE_OF_RESTART, () => {
    const isUntouched = node.boot === boot && node.life === life && node.guard === 'none' && node.address === 0
    if (isUntouched && isFenced() && world.nodes.every((peer) => peer === node || isUndisturbed(peer)))
      violate(world, 'P3 no self-made outage', `${node.name} was fenced right after its agent had exited in order`)
  })
}
