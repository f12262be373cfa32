/** What to decide before a dry run ends, most important first. The reason gives the cost of doing nothing, and the next step the recommendation. Pure. */
import { nodeVoter, votesOf } from '../../../consensus/protocol/membership.ts'
import { firstNames, roomText } from '../../../consensus/protocol/reasons.ts'
import { maxFenceMs, silentAfterMs } from '../../../consensus/protocol/timings.ts'
import { info } from '../../check.ts'
import { isAllInFreezeMode } from '../../room-loss/assess.ts'
import type { ConditionType } from '../condition.ts'

const BEST_WATCHDOG_MS = 5_000
const FREEZE_MODE_WATCHDOG_MS = 30_000
const BEST_RATE_ERROR = 0.001

const seconds = (ms: number): string => `${Math.round(ms / 1000)} s`

type Decision = ConditionType['findings']

/** Agents in dry run do not vote, so a witness that was added later gets its vote only after the rollout that arms them. */
const soleVoter: Decision = ({ state: { durable, timings } }) => {
  const { membership } = durable
  if (!membership) return false
  const votes = votesOf(membership)
  const total = [...votes.values()].reduce((sum, weight) => sum + weight, 0)
  const node = membership.members.find((member) => 2 * (votes.get(nodeVoter(member.node, member.incarnation)) ?? 0) >= total)?.node
  return (
    node !== undefined &&
    info(
      `Every majority needs the same node: when its agent restarts, as it does for arming, other nodes pause their VMs after ${seconds(timings.permitMs)} and may reset.`,
      `move all VMs to ${node} before arming, and add a witness in the same step`,
    )
  )
}

const witness: Decision = ({ configured, state }) =>
  !configured.hasWitness &&
  info(
    `No witness: if ${roomText(state.durable.membership?.preferredRoom ?? '')} is lost, all VMs pause until an operator acts. With one, the room is fenced within ${seconds(maxFenceMs(state.timings))}.`,
    'run roomfence witness --install on a host outside both rooms',
  )

const watchdog: Decision = ({ configured, storage, state: { timings, self } }) => {
  const timeoutMs = configured.watchdogMs()
  const best = seconds(silentAfterMs(timings, BEST_WATCHDOG_MS))
  if (timeoutMs === undefined)
    return info(
      `No usable watchdog on ${self.node}: VMs without freeze mode wait for a BMC or an operator. With one, they restart after ${best}.`,
      'load a watchdog driver on every node; in virtual machines, also set config.watchdog.inGuest=allow',
    )
  if (isAllInFreezeMode(storage))
    return (
      timeoutMs < FREEZE_MODE_WATCHDOG_MS &&
      info(
        `The watchdog timeout is ${seconds(timeoutMs)}: an agent that stalls for that long resets its node. VMs in freeze mode need no watchdog, but other workloads wait ${seconds(silentAfterMs(timings, FREEZE_MODE_WATCHDOG_MS))} or more with a longer one.`,
        'if all VMs are in freeze mode, set config.watchdog.timeoutSeconds=30',
      )
    )
  return (
    timeoutMs > BEST_WATCHDOG_MS &&
    info(
      `The watchdog timeout is ${seconds(timeoutMs)}: VMs without freeze mode restart after ${seconds(silentAfterMs(timings, timeoutMs))} instead of ${best}.`,
      'set config.watchdog.timeoutSeconds=5',
    )
  )
}

const resets: Decision = ({ state: { process, self } }) => {
  const stated = [...process.contacts].map(([node, { statement }]) => ({ node, graceMs: statement?.graceMs ?? 0 }))
  const nodes = [{ node: self.node, graceMs: process.terms.graceMs }, ...stated].filter(({ graceMs }) => graceMs > 0)
  return (
    nodes.length > 0 &&
    info(
      `A network outage reboots nodes that have open volumes on shared storage other than DRBD: ${firstNames(nodes.map(({ node, graceMs }) => `${node} after ${seconds(graceMs)}`))}.`,
      'roomfence check names the volumes; keep their pods off nodes with VMs, or put all VMs of those nodes on DRBD in freeze mode',
    )
  )
}

const freezeMode: Decision = ({ storage: { volumes }, configured, state: { timings } }) => {
  const count = volumes.filter(({ hasFreezeMode }) => !hasFreezeMode).length
  const waitMs = silentAfterMs(timings, configured.watchdogMs() ?? BEST_WATCHDOG_MS)
  return (
    count > 0 &&
    info(
      `${count} of ${volumes.length} DRBD volumes here lack freeze mode: their VMs wait at least ${seconds(waitMs)}, and a link failure can lose the last ${seconds(timings.permitMs + timings.killMs)} of writes.`,
      'turn freeze mode on after arming (docs/install.md)',
    )
  )
}

const secondPath: Decision = ({ paths, state }) =>
  paths.length < 2 &&
  info(
    `One heartbeat path: an outage of that network can pause VMs after ${seconds(state.timings.permitMs)}.`,
    'add the storage network to config.paths',
  )

const clocks: Decision = ({ configured, state: { timings } }) => {
  const timeoutMs = configured.watchdogMs() ?? BEST_WATCHDOG_MS
  const gainMs = silentAfterMs(timings, timeoutMs) - silentAfterMs({ ...timings, clockRateError: BEST_RATE_ERROR }, timeoutMs)
  return (
    gainMs >= 1_000 &&
    info(
      `The margin for clock errors delays VMs without freeze mode by ${seconds(gainMs)}.`,
      'keep it, unless chrony has maxslewrate 500 on every node: then set config.timings.clockRateError=0.001',
    )
  )
}

export const armingConditions: readonly ConditionType[] = [
  {
    id: 'DecideBeforeArming',
    summary: 'is in dry run, with open decisions',
    findings: (known) =>
      known.state.brakes.isDryRun &&
      known.state.durable.membership &&
      [soleVoter, witness, resets, watchdog, freezeMode, secondPath, clocks].map((decision) => decision(known)),
  },
]
