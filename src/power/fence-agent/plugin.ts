/** Programs of the fence-agents package as power switches: IPMI, PDUs and more (docs/power.md). Adapter shell. */
import type { FeedConfiguration } from '../../config/power-schema.ts'
import type { Plugin, PowerContext, PowerState, PowerSwitch, SwitchOutcome } from '../../plugins/plugin.ts'
import { nodeId } from '../../protocol/ids.ts'
import { memberOf } from '../../protocol/membership.ts'
import { createFeed, statusOfAll, switchAll } from './feed.ts'
import { mappingDigest } from './mapping.ts'

export const fenceAgentPlugin: Plugin = {
  power: (context) =>
    Object.entries(context.configuration.power.fenceAgents).map(([node, { feeds, tested }]) => switchOf(node, feeds, tested, context)),
}

function switchOf(node: string, configured: readonly FeedConfiguration[], tested: string, context: PowerContext): PowerSwitch {
  const { configuration, nowMs, state, log } = context
  const feeds = configured.map((feed) => createFeed(feed, configuration.power.secretDirectory))
  const isTested = tested.startsWith(mappingDigest(node, configured))
  let running = 0
  /** For each feed, the fence under which it last reported ON. */
  const onUnderFence = new Map<number, number | undefined>()
  const statuses = async (): Promise<readonly PowerState[]> => {
    const found = await statusOfAll(feeds)
    if (!isTested) throw new Error(`these feeds have no recorded test: roomfence power-test --node ${node} --by NAME`)
    return found
  }
  const switchTo = async (power: 'on' | 'off', readAtMs: number): Promise<SwitchOutcome> => {
    const { timings } = state()
    // Other agents assume that an order has been sent, if ever, one quarantine after they learned of it.
    const withinMs = Math.min(timings.apiCallMs, readAtMs + 1.5 * timings.apiCallMs - nowMs())
    running += 1
    const errors = await switchAll(feeds, power, withinMs)
    running -= 1
    if (errors.length > 0) log.warn({ node, errors }, `cannot switch every feed of ${node} ${power}`)
    return { kind: errors.length === 0 ? 'accepted' : 'open' }
  }
  return {
    node: nodeId(node),
    name: `the power switch of ${node}`,
    // One feed that wrongly reports OFF would never be cut. So it costs the whole switch its trust, until all feeds report ON.
    verify: async () => ((await statuses()).includes('off') ? 'off' : 'on'),
    read: async () => {
      const readAtMs = nowMs()
      const { membership } = state().durable
      const lastFence = membership && memberOf(membership, nodeId(node))?.lastFence
      const found = await statuses()
      for (const [index, power] of found.entries()) if (power === 'on') onUnderFence.set(index, lastFence)
      // Some agents report every unexpected answer as OFF. So only a change from ON during this fence is believed.
      const isDoubtful = lastFence === undefined || found.some((_, index) => onUnderFence.get(index) !== lastFence)
      const [first = 'unknown', ...others] = found
      return {
        power: others.every((one) => one === first) ? first : 'unknown',
        isDoubtful,
        switchTo: async (power) => switchTo(power, readAtMs),
      }
    },
    isBusy: async () => {
      // These devices have no task list. One that answers a new request is taken to have finished the earlier ones.
      await statusOfAll(feeds)
      return running > 0
    },
    close: async () => undefined,
  }
}
