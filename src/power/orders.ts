/** Powers a machine off or on. The right to do so is checked again right before the command is sent. Adapter shell. */
import type { PowerContext, PowerReading, PowerSwitch } from '../plugins/plugin.ts'
import type { Epoch, NodeId } from '../protocol/ids.ts'
import { memberOf } from '../protocol/membership.ts'
import { hasPermit } from '../protocol/running.ts'

export interface OrderContext extends PowerContext {
  readonly sleep: (ms: number) => Promise<void>
  /** Called before a power-off. It resolves when the order is recorded, or cannot be recorded now. */
  readonly onOrder: (node: NodeId, fence: Epoch, text: string) => Promise<void>
}

export interface WatchedSwitch extends PowerSwitch {
  problem: string | undefined
  /** While a power-off is pending, the switch is read even if another proof already exists. */
  isOrdered: boolean
  isAskedForTasks: boolean
  /** When the last request that was answered with "off" was sent. */
  offAskedAtMs: number
}

/** A busy BMC may take this long. */
const UNTIL_OFF_MS = 60_000
const LOOK_EVERY_MS = 500

/** @returns the fence that allows a power-off now, if any. */
function mayOrder({ state, nowMs }: OrderContext, node: NodeId): Epoch | undefined {
  const { brakes, durable } = state()
  const member = durable.membership && memberOf(durable.membership, node)
  return !brakes.isDryRun && hasPermit(state(), nowMs()) && member?.standing === 'fenced' ? member.lastFence : undefined
}

const readWithRetry = async ({ read }: PowerSwitch): Promise<PowerReading | undefined> =>
  read()
    .catch(read)
    .catch(() => undefined)

/** @returns true if the order is finished or was never sent, and false if it may still take effect. */
export async function orderOff(one: WatchedSwitch, context: OrderContext): Promise<boolean> {
  const { log, nowMs, sleep } = context
  const { node, name } = one
  const reading = await readWithRetry(one)
  const fence = mayOrder(context, node)
  if (!reading || reading.power === 'off' || fence === undefined) return true
  const text = `asking ${name} to power off the fenced node`
  log.warn({ node }, text)
  await context.onOrder(node, fence, text)
  if (mayOrder(context, node) !== fence) return true
  const outcome = await reading.switchTo('off', () => mayOrder(context, node) === fence)
  if (outcome.kind === 'open') return false
  if (outcome.kind === 'refused') {
    // Many BMCs refuse because the machine is already off.
    if ((await readWithRetry(one))?.power !== 'off') log.warn({ node, reason: outcome.reason }, `${name} does not switch it off`)
    return true
  }
  const acceptedAtMs = nowMs()
  one.isOrdered = true
  while (nowMs() - acceptedAtMs < UNTIL_OFF_MS && one.offAskedAtMs < acceptedAtMs) await sleep(LOOK_EVERY_MS)
  one.isOrdered = false
  return one.offAskedAtMs >= acceptedAtMs
}

export async function powerOn(one: PowerSwitch, { log, state }: OrderContext): Promise<void> {
  if (state().brakes.isDryRun) return
  const reading = await readWithRetry(one)
  const isToBeSwitchedOff = state().durable.powerOrders.some(({ node, isOver }) => node === one.node && !isOver)
  if (reading?.power !== 'off' || isToBeSwitchedOff) return
  log.warn({ node: one.node, outcome: await reading.switchTo('on') }, `asked ${one.name} to power the node on for its un-fence`)
}
