/** In a world with an array: which version each node runs, and what a released agent neither sends nor reads. */
import type { Message } from '../../../consensus/protocol/messages.ts'
import type { Input } from '../../../consensus/protocol/state.ts'
import { runsRelease } from '../observer/array.ts'
import { dirtyMountsOn, type SimArray } from '../world/array.ts'
import type { SimNode, World } from '../world/world.ts'

export function inVersionOf(node: SimNode, message: Message): Message {
  if (!runsRelease(node)) return message
  if (message.kind === 'doors') return { ...message, doors: message.doors.map((door) => ({ ...door, graceMs: undefined })) }
  return 'statement' in message ? { ...message, statement: { ...message.statement, graceMs: undefined } } : message
}

const hasWrites = (array: SimArray, node: SimNode): boolean => !runsRelease(node) && dirtyMountsOn(array, node).length > 0

/** @returns undefined if the agent gets no input */
export function asReceivedBy({ array }: World, node: SimNode, input: Input): Input | undefined {
  if (!array) return input
  if (input.kind === 'message') return { ...input, message: inVersionOf(node, input.message) }
  if (input.kind === 'bound')
    return array.mounts.some(({ node: at, pod, volume, isAlive }) => at === node.index && isAlive && pod !== volume.pod) ? undefined : input
  return input
}

export function recordVersionAndWrites(world: World, array: SimArray, node: SimNode): void {
  const { nowMs } = world.timeline
  if (!node.state) return
  if (runsRelease(node)) array.releasedBoot.set(node.index, node.boot)
  else if (node.state.process.terms.isAcked) array.releasedBoot.delete(node.index)
  if (!runsRelease(node)) array.upgraded.add(node.index)
  else if (array.upgraded.has(node.index)) array.rolledBack.add(node.index)
  const { containment } = node.state.process
  if (containment.target !== 'none' && hasWrites(array, node)) array.containedAtMs[node.index] = nowMs
}
