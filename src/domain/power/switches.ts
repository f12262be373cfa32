/**
 * The power switches of the other nodes: verified while all is well, and used while a node is fenced (docs/protocol/proofs.md, "The power proof").
 * src/consensus/protocol/power.ts decides what an answer proves and when an order may be sent. Adapter shell.
 */
import { isHeard } from '../../consensus/protocol/contact.ts'
import type { Epoch, NodeId } from '../../consensus/protocol/ids.ts'
import { memberOf } from '../../consensus/protocol/membership.ts'
import { isAsker } from '../../consensus/protocol/power.ts'
import { nodeProof } from '../../consensus/protocol/proof.ts'
import { hasPermit } from '../../consensus/protocol/running.ts'
import type { Effect, Input } from '../../consensus/protocol/state.ts'
import { messageOf } from '../../lib/problem.ts'
import { createPoll } from '../../lib/time/poll.ts'
import type { Plugin, PowerContext, PowerReading, PowerSwitch } from '../plugin.ts'

export interface SwitchesOptions extends OrderContext {
  readonly plugins: readonly Plugin[]
  readonly feed: (input: Input) => void
}

export interface PowerSwitches {
  /** Called several times a second. */
  readonly review: () => void
  readonly ask: (effect: Extract<Effect, { kind: 'switch-off' | 'look-power' }>) => Promise<Input | undefined>
  /** Powers nodes on before an un-fence, if the configuration asks for that. */
  readonly powerOn: (nodes: readonly NodeId[]) => Promise<void>
  /** `problem` says why this agent could not power the node off. */
  readonly status: () => readonly { readonly node: string; readonly problem: string | undefined }[]
  readonly stop: () => Promise<void>
}

const QUIET_EVERY_MS = 300_000
const PROBLEM_EVERY_MS = 60_000
const FENCED_EVERY_MS = 1_000
/** Spreads the first requests after a rollout. */
const APART_MS = 500

export function createPowerSwitches(options: SwitchesOptions): PowerSwitches {
  const { configuration, nowMs, feed } = options
  const all = options.plugins.flatMap(({ power }) => power?.(options) ?? [])
  const others = all
    .filter(({ node }) => node !== configuration.node)
    .map(
      (one): WatchedSwitch => ({
        ...one,
        problem: 'it was not asked yet',
        isOrdered: false,
        isAskedForTasks: false,
        offAskedAtMs: -Infinity,
      }),
    )
  const reviews = others.map((one, index) => watch(one, nowMs() + index * APART_MS, options))
  let isAnnounced = false
  return {
    review: () => {
      if (!isAnnounced) feed({ kind: 'bmcs', nodes: all.map(({ node }) => node) })
      isAnnounced = true
      for (const review of reviews) review()
    },
    ask: async (effect) => {
      const one = others.find(({ node }) => node === effect.node)
      if (effect.kind === 'switch-off') {
        const isOver = one === undefined || (await orderOff(one, options))
        return isOver ? { kind: 'power-ordered', node: effect.node, number: effect.number } : undefined
      }
      // Requests to a slow device must not pile up.
      if (one === undefined || one.isAskedForTasks) return undefined
      const sentAtMs = nowMs()
      one.isAskedForTasks = true
      const isBusy = await one.isBusy().catch(() => true)
      one.isAskedForTasks = false
      return isBusy ? undefined : { kind: 'power-clear', node: effect.node, sentAtMs }
    },
    powerOn: async (nodes) => {
      if (!configuration.power.powerOnToReturn) return
      await Promise.all(others.filter(({ node }) => nodes.includes(node)).map(async (one) => powerOn(one, options)))
    },
    status: () => others.map(({ node, problem }) => ({ node, problem })),
    stop: async () => void (await Promise.all(all.map(async ({ close }) => close()))),
  }
}

function watch(one: WatchedSwitch, firstAtMs: number, { state, nowMs, feed, log }: SwitchesOptions): () => void {
  const { node, name } = one
  const noteProblem = (problem: string | undefined): void => {
    if (problem !== one.problem) log.warn({ node }, problem ?? `${name} answers, and belongs to that node`)
    one.problem = problem
  }
  const read = async (isFenced: boolean): Promise<void> => {
    const sentAtMs = nowMs()
    const { power, isDoubtful = false } = isFenced ? await one.read() : { power: await one.verify() }
    feed({ kind: 'power-seen', node, isOff: power === 'off' && !isDoubtful, isOn: power === 'on', sentAtMs })
    if (power === 'off' && isFenced) one.offAskedAtMs = sentAtMs
    else if (power === 'off' && isHeard(state(), node, nowMs()))
      throw new Error('it reports Off although the node sends heartbeats, so it proves nothing until it reports On')
    noteProblem(undefined)
  }
  const retryAfter = (pauseMs: number) => (error: unknown) => {
    noteProblem(`${name}: ${messageOf(error)}`)
    return pauseMs
  }
  const quiet = createPoll(read, { nowMs, everyMs: QUIET_EVERY_MS, onError: retryAfter(PROBLEM_EVERY_MS) })
  const fenced = createPoll(read, { nowMs, everyMs: FENCED_EVERY_MS, onError: retryAfter(FENCED_EVERY_MS) })
  return () => {
    const { membership } = state().durable
    if (membership && memberOf(membership, node)?.standing === 'fenced') {
      quiet.makeDue()
      // A node that is proved for DRBD only is never switched off. But once it is silent, it may be off, which proves the rest.
      const scope = isHeard(state(), node, nowMs()) ? 'workloads' : 'kernel'
      if (one.isOrdered || (isAsker(state(), nowMs()) && !nodeProof(state(), node, nowMs(), scope).isProved)) fenced.runIfDue(true)
    } else if (nowMs() >= firstAtMs) quiet.runIfDue(false)
  }
}

// Powers a machine off or on. The right to do so is checked again right before the command is sent.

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
async function orderOff(one: WatchedSwitch, context: OrderContext): Promise<boolean> {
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

async function powerOn(one: PowerSwitch, { log, state }: OrderContext): Promise<void> {
  if (state().brakes.isDryRun) return
  const reading = await readWithRetry(one)
  const isToBeSwitchedOff = state().durable.powerOrders.some(({ node, isOver }) => node === one.node && !isOver)
  if (reading?.power !== 'off' || isToBeSwitchedOff) return
  log.warn({ node: one.node, outcome: await reading.switchTo('on') }, `asked ${one.name} to power the node on for its un-fence`)
}
