/** What a site's settings add to the downtime of its VMs. `check` and `drill` both print it. Pure. */
import { roomText } from '../../consensus/protocol/reasons.ts'
import { proofTimesOf } from '../../consensus/protocol/state.ts'
import { hostSilenceMs, silentAfterMs } from '../../consensus/protocol/timings.ts'
import type { Advice } from '../../lib/problem.ts'
import type { AgentFacts } from './agent-facts.ts'

const BEST_WATCHDOG_MS = 5_000
const BEST_STATUS_MS = 2_000

const HOST_MARGIN_MS = 1_000

const seconds = (ms: number): string => `${Math.ceil(ms / 1_000)} s`

export function watchdogDelay({ state }: AgentFacts, timeoutMs: number): Advice | undefined {
  if (timeoutMs <= BEST_WATCHDOG_MS) return undefined
  const [now, best] = [timeoutMs, BEST_WATCHDOG_MS].map((ms) => seconds(silentAfterMs(proofTimesOf(state), ms)))
  return {
    reason: `with a watchdog timeout of ${seconds(timeoutMs)}, VMs without freeze mode restart after ${now} instead of ${best}`,
    next: `set config.watchdog.timeoutSeconds=${BEST_WATCHDOG_MS / 1_000}`,
  }
}

/** Both costs of `detectHostMs`, whether it is set or not. */
export function deadNodeDelay({ state: { timings } }: AgentFacts): Advice {
  const costsAt = (silenceMs: number): string =>
    `a dead node stalls the VMs that use its replicas for ${seconds(silenceMs + timings.attemptMs)}, and a node that is cut off for over ${seconds(silenceMs)} has its VMs restarted`
  const reason = costsAt(hostSilenceMs(timings))
  if (timings.detectHostMs !== undefined) return { reason, next: `without config.timings.detectHostMs, ${costsAt(timings.detectNodeMs)}` }
  const detectHostMs = Math.min(timings.detectNodeMs, timings.permitMs + HOST_MARGIN_MS)
  return { reason, next: `with config.timings.detectHostMs=${detectHostMs}, ${costsAt(detectHostMs)}` }
}

export function kubeletDelay({ configured, state }: AgentFacts): Advice | undefined {
  const periodMs = configured.kubeletStatusMs?.()
  if (periodMs === undefined || periodMs <= BEST_STATUS_MS) return undefined
  return {
    reason: `the kubelet of ${state.self.node} reports its status every ${seconds(periodMs)}, so a VM waits up to that long for its volumes`,
    next: `set nodeStatusUpdateFrequency: ${BEST_STATUS_MS / 1_000}s in the configuration of each kubelet`,
  }
}

/** The controllers without which no VM starts. */
export const CONTROLLERS = /(?:^|-)(virt-api|virt-controller|linstor-controller|linstor-csi-controller|coredns)-/

const ANY_LOSS: Advice = {
  reason: 'without it, VMs wait until another one runs',
  next: 'more replicas, with topologySpreadConstraints on the room label',
}

/** Each waits for a Lease of 15 s, and then for its own start. Piraeus runs only one LINSTOR controller. */
const LOSSES: Readonly<Record<string, Advice>> = {
  'linstor-controller': {
    reason: 'if that room is lost, VMs wait 15 s for its Lease, and then for a new controller to start',
    next: 'Piraeus can run only one, so this is normal. To shorten the wait, see docs/integrations/linstor.md, "Speed"',
  },
  'linstor-csi-controller': {
    reason: 'if that room is lost, VMs wait at least 15 s for its Lease',
    next: 'run one in each room: roomfence piraeus prints the change',
  },
}

/** @param pods by their names without a namespace. A pod outside both rooms has no room, and survives the loss of either. */
export function controllersInOneRoom(pods: readonly { readonly name: string; readonly room: string | undefined }[]): readonly Advice[] {
  return [...Map.groupBy(pods, ({ name }) => CONTROLLERS.exec(name)?.[1])].flatMap(([program, copies]) => {
    const room = copies[0]?.room
    if (program === undefined || room === undefined || copies.some((copy) => copy.room !== room)) return []
    const { reason, next } = LOSSES[program] ?? ANY_LOSS
    const which = copies.length === 1 ? 'the only copy' : `all ${copies.length} copies`
    return [{ reason: `${which} of ${program} in ${roomText(room)}: ${reason}`, next }]
  })
}
