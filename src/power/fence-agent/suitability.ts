/** Whether a fence agent and its options can prove that a machine has no power. Pure. */
import type { FeedConfiguration } from '../../config/power-schema.ts'

/** Their metadata looks like that of a power switch, but they cut no power. */
const NO_POWER = /(?:^|\/)fence_(?:ack_manual|compute|crosslink|docker|dummy|evacuate|heuristics_\w+|kdump|rcd_serial|sbd|watchdog)$/

const REFUSED_OPTIONS: readonly (readonly [names: RegExp, reason: string])[] = [
  [/^(?:action|option|method|help|version)$/, 'roomfence chooses the action'],
  [/^missing_as_off$/, 'it reports an error as OFF'],
  [/^delay$/, 'a delayed command could reach a node that is back in service'],
]

/** @param metadata the XML that the agent prints for the action `metadata` */
export function whyUnsuitable(agent: FeedConfiguration['agent'], options: readonly string[], metadata: string): string | undefined {
  // Agents that only block storage or a network port offer no reboot.
  const isSwitch = ['status', 'off', 'on', 'reboot'].every((action) => metadata.includes(`<action name="${action}"`))
  if (NO_POWER.test(agent) || !isSwitch || metadata.includes('on_target="1"')) return 'it cuts no power; use the agent of a BMC or a PDU'
  for (const name of options) {
    const [, reason] = REFUSED_OPTIONS.find(([names]) => names.test(name)) ?? []
    if (reason !== undefined) return `remove the option ${name}: ${reason}`
    // The agent would ignore it and use a default, which may be another outlet.
    if (!metadata.includes(`<parameter name="${name}"`)) return `it has no option ${name}; see ${agent} -o metadata`
  }
  return undefined
}
