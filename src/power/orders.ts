/** Switches a machine off, or on again. Whoever may not do it any more does it not. Adapter shell. */
import type { Epoch } from '../protocol/ids.ts'
import { memberOf } from '../protocol/membership.ts'
import { hasPermit } from '../protocol/running.ts'
import type { System } from './redfish/redfish.ts'
import type { Binding } from './kept-bindings.ts'
import { type Context, readBound, type WatchedBmc } from './watched-bmc.ts'

/** As long as a busy BMC may take. */
const UNTIL_OFF_MS = 60_000
const LOOK_EVERY_MS = 500
const TRIES = 2

/** @returns the fence for which it may be ordered off now; undefined: it may not */
function mayOrder({ state, nowMs }: Context, { node }: WatchedBmc): Epoch | undefined {
  const { brakes, durable } = state()
  const member = durable.membership && memberOf(durable.membership, node)
  return !brakes.isDryRun && hasPermit(state(), nowMs()) && member?.standing === 'fenced' ? member.lastFence : undefined
}

async function readTwice(one: WatchedBmc, binding: Binding): Promise<System | undefined> {
  for (let left = TRIES; left > 0; left--) {
    const system = await readBound(one, binding).catch(() => undefined)
    if (system) return system
  }
  return undefined
}

/** @returns whether it is over, also where nothing was sent; false: it may still come. */
export async function orderOff(one: WatchedBmc, binding: Binding, context: Context): Promise<boolean> {
  const { log, nowMs, sleep } = context
  const { node } = one
  const system = await readTwice(one, binding)
  const fence = mayOrder(context, one)
  if (!system || system.power === 'Off' || fence === undefined) return true
  const text = `the BMC of ${node}, which is fenced, is asked to switch it off`
  log.warn({ node, url: one.url }, text)
  await context.onOrder(node, fence, text)
  // In the moment in which it is sent.
  if (mayOrder(context, one) !== fence) return true
  const outcome = await one.bmc.reset(system, 'ForceOff')
  if (outcome.kind === 'open') return false
  // Often it is off already, and that is what it says.
  if (outcome.kind === 'refused') {
    const isOff = (await readTwice(one, binding))?.power === 'Off'
    if (!isOff) log.warn({ node, reason: outcome.reason }, `the BMC of ${node} does not switch it off`)
    return true
  }
  const acceptedAtMs = nowMs()
  one.isOrdered = true
  while (nowMs() - acceptedAtMs < UNTIL_OFF_MS && one.offAskedAtMs < acceptedAtMs) await sleep(LOOK_EVERY_MS)
  one.isOrdered = false
  return one.offAskedAtMs >= acceptedAtMs
}

export async function powerOn(one: WatchedBmc, binding: Binding | undefined, { log, state }: Context): Promise<void> {
  if (state().brakes.isDryRun) return
  const system = binding && (await readTwice(one, binding))
  const isToBeSwitchedOff = state().durable.powerOrders.some(({ node, isOver }) => node === one.node && !isOver)
  if (system?.power !== 'Off' || isToBeSwitchedOff) return
  const outcome = await one.bmc.reset(system, 'On')
  log.warn({ node: one.node, outcome }, `the BMC of ${one.node} is asked to switch it on: it is to be un-fenced`)
}
