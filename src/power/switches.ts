/**
 * The power switches of the other nodes: verified while all is well, and used while a node is fenced (docs/protocol/proofs.md, "The power proof").
 * src/protocol/power.ts decides what an answer proves and when an order may be sent. Adapter shell.
 */
import type { Plugin } from '../plugins/plugin.ts'
import { isHeard } from '../protocol/contact.ts'
import type { NodeId } from '../protocol/ids.ts'
import { memberOf } from '../protocol/membership.ts'
import { isAsker } from '../protocol/power.ts'
import { nodeProof } from '../protocol/proof.ts'
import type { Effect, Input } from '../protocol/state.ts'
import { createPoll } from '../time/poll.ts'
import { type OrderContext, orderOff, powerOn, type WatchedSwitch } from './orders.ts'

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
    noteProblem(`${name}: ${error instanceof Error ? error.message : String(error)}`)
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
