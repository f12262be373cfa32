/** P1 and P4 for the datastore: an instance that acknowledges a write has every write that was acknowledged before. */
import { otherInstance, type SimDatastore, type SimInstance } from '../world/datastore.ts'
import { isApiServing, isFollowed } from '../world/links.ts'
import type { World } from '../world/world.ts'
import { violate } from './violations.ts'

const missingAcknowledged = ({ acknowledged }: SimDatastore, { has, checked }: SimInstance): readonly number[] =>
  acknowledged.slice(checked).filter((write) => !has.has(write))

export function noteAcknowledged(world: World, datastore: SimDatastore, instance: SimInstance, write: number): void {
  const missing = missingAcknowledged(datastore, instance)
  const name = world.nodes[instance.node]?.name
  if (missing.length > 0)
    violate(
      world,
      'P4 no stale start',
      `the datastore on ${name} acknowledges write ${write}, and lacks ${missing.slice(0, 3).join(', ')}, which was acknowledged before`,
    )
  else instance.checked = datastore.acknowledged.length
  datastore.acknowledged.push(write)
}

/** Why the datastore would not survive the loss of a room; undefined if it would. */
export function datastoreUnrest(world: World): string | undefined {
  const { datastore } = world
  if (!datastore) return undefined
  const { current, isSynchronous } = datastore
  const standby = otherInstance(datastore, current)
  if (!isApiServing(world)) return 'the datastore takes no writes'
  if (!isFollowed(world, current, standby)) return 'the datastore has no standby'
  const isVouchedFor = typeof standby.agent?.runtime.decision().facts?.heard?.statement.vouchesFor === 'string'
  return isSynchronous && !isVouchedFor ? 'nobody vouches for the standby of the datastore' : undefined
}

/** The API server takes no writes before an operator decides. */
export const isDatastoreStuck = (world: World): boolean =>
  world.datastore?.instances.some(({ agent }) => agent?.runtime.decision().step.kind === 'wait') === true && !isApiServing(world)

/** Writes between a cut and the pause may be lost in addition to the configured allowance. */
const AFTER_THE_CUT_MS = 15_000

/** Abandons writes within the configured allowance. */
export function giveUpLittle(world: World, datastore: SimDatastore, instance: SimInstance): void {
  const lost = missingAcknowledged(datastore, instance).map((write) => datastore.writtenAtMs[write] ?? 0)
  const ms = Math.max(...lost) - Math.min(...lost)
  if (ms > datastore.mayGiveUpMs + AFTER_THE_CUT_MS)
    violate(world, 'P4 no stale start', `the datastore on ${world.nodes[instance.node]?.name} gives up the writes of ${Math.round(ms)} ms`)
  giveUpWrites(datastore, instance)
}

/** Abandons writes on an operator's decision. */
export function giveUpWrites(datastore: SimDatastore, instance: SimInstance): void {
  const missing = new Set(missingAcknowledged(datastore, instance))
  if (missing.size > 0) instance.isBehind = true
  datastore.acknowledged = datastore.acknowledged.filter((write) => !missing.has(write))
  for (const one of datastore.instances) one.checked = 0
}
