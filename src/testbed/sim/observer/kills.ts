/** Checks that workloads are killed only under a fence (docs/protocol/execution.md). */
import { hasConsented, wantsFence } from '../../../consensus/protocol/consent.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import type { Copy, ResetCause, SimNode, World } from '../world/world.ts'
import { allow } from './exceptions.ts'
import { violate } from './violations.ts'
import { checkNoWriterLeft } from './writers.ts'

/** True from the choice of a fence until the node learns its un-fence. A node that missed a fence may kill once per incarnation. */
function isUnderFence(world: World, node: SimNode): boolean {
  const known = node.state?.durable.membership ?? node.disk.synced?.membership
  const own = known && memberOf(known, node.name)
  if (own?.standing === 'fenced') return true
  if (own && own.lastFence > (world.observer.killedFor.get(node.incarnation) ?? 0)) return true
  for (const [epoch, membership] of world.observer.chosen)
    if (epoch > (known?.epoch ?? -1) && memberOf(membership, node.name)?.standing === 'fenced') return true
  return false
}

/** It consents to a fence, or has done so and waits for another epoch. */
const isStopping = ({ state }: SimNode): boolean => state !== undefined && (wantsFence(state) || hasConsented(state))

/** Records that the node has killed for the fences that it knows. */
export function noteKillDone(world: World, node: SimNode): void {
  const known = node.state?.durable.membership
  const lastFence = known && memberOf(known, node.name)?.lastFence
  // With a full disk, the next process does not remember the kill.
  if (lastFence && node.disk.how !== 'full') world.observer.killedFor.set(node.incarnation, lastFence)
}

/** Killing a paused workload is as harmful as killing a running one. A kill is judged when it is ordered, because it is never taken back. */
export function checkKillOrder(world: World, node: SimNode): void {
  node.isKillOrdered = true
  const copy = world.copies.find(({ node: at, state }) => at === node.index && (state === 'running' || state === 'paused'))
  if (copy && !isUnderFence(world, node) && !isStopping(node))
    violate(world, 'killed unfenced', `vm${copy.vm} is killed on ${node.name}, which is not fenced`)
}

export function checkKilled(world: World, copy: Copy, why: string): void {
  const node = world.nodes[copy.node]
  if (!node || why !== 'contained' || node.isKillOrdered) return
  if (copy.doomedAtMs !== undefined) allow(world, 'doomedWriter')
  else violate(world, 'killed unfenced', `vm${copy.vm} was killed on ${node.name} without an order`)
}

/** The wait for the record of the reason, with a margin. */
const RESET_WITHIN_MS = 200

/** Without a working watchdog, nothing else stops a node that cannot be contained. A slow disk is no excuse, but a stalled agent is. */
export function watchResetOrder(world: World, node: SimNode): void {
  const { life, stoppedUntilMs } = node
  world.timeline.in(RESET_WITHIN_MS, () => {
    if (node.life === life && node.stoppedUntilMs === stoppedUntilMs)
      violate(world, 'invariant', `${node.name} still runs ${RESET_WITHIN_MS} ms after its protocol ordered a reset`)
  })
}

/** A pod may be deleted only while its node is fenced or in quarantine. */
export function checkOrdered(world: World, vm: number, from: number): void {
  checkNoWriterLeft(world, vm)
  const node = world.nodes[from]
  if (!node || isUnderFence(world, node) || !world.copies.some((copy) => copy.vm === vm && copy.node === from)) return
  const known = node.state?.durable
  const own = known?.membership && memberOf(known.membership, node.name)
  if (!known || (own && own.lastFence > known.freedEpoch)) return
  violate(world, 'killed unfenced', `the pod of vm${vm} is deleted, though its node ${node.name} is not fenced`)
}

/** An unfenced node may be reset only if its agent recently could not contain it or pet the watchdog. */
export function checkKilledByReset(world: World, node: SimNode, cause: ResetCause, hasHadPermit: boolean): void {
  const isOwn = cause === 'watchdog' || cause === 'agent'
  if (!isOwn || isUnderFence(world, node)) return
  const { timings, watchdogMs } = world.options
  const maxMs = 2 * (timings.killMs + (watchdogMs ?? 0))
  const { nowMs } = world.timeline
  if (nowMs - node.wellSinceMs < maxMs || nowMs - node.stuckUntilMs < maxMs) return
  if (hasHadPermit) return violate(world, 'reboot with permit', `${node.name} was reset by its ${cause} while it had a permit`)
  const live = world.copies.find(({ node: at, state }) => at === node.index && (state === 'running' || state === 'paused'))
  if (live)
    violate(
      world,
      'killed unfenced',
      `${node.name}, which is not fenced, was reset by its ${cause} with vm${live.vm} on it, though nothing kept its agent from pausing`,
    )
}

/** A BMC may switch a node off only while it is fenced. */
export function checkSwitchedOff(world: World, node: SimNode): void {
  if (!isUnderFence(world, node)) violate(world, 'killed unfenced', `the BMC of ${node.name}, which is not fenced, switched it off`)
}
