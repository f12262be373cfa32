/** Attributes to a fence what agents saw around it, and what its executor does not record. Pure. */
import type { EarlyVm, Fence, OperatorAction, Stall, VmRecord } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'

/** A node that stops in order ends its VMs first, and asks for its fence afterwards. */
const ORDERLY_STOP_MS = 60_000
/** Agents learn of a maintenance at slightly different times, and the kubelet's times are cut to whole seconds. */
const SKEW_MS = 3_000
/** KubeVirt and the agents notice a change a little later than it happens. */
const NOTICE_MS = 30_000
/** Bounds the size of the Fence. */
export const MAX_REPORTED = 500
export const MAX_ACTIONS = 20

export const isPlanned = ({ spec }: Fence): boolean => spec.nodes.every((node) => spec.consented?.includes(node))

export const lastSeenAtOf = ({ spec, createdAt }: Fence, node: string): string => spec.evidence?.lastSeenAt?.[node] ?? createdAt

/** The earliest time at which an orderly stop can have affected a VM. Only that of a maintenance is known. */
function stopBeganMs({ spec }: Fence, lastSeenMs: number): number {
  const at = spec.evidence?.maintenanceAt
  return at === undefined ? lastSeenMs - ORDERLY_STOP_MS : Math.min(lastSeenMs, Date.parse(at)) - SKEW_MS
}

/** Whether the VM was already off when its node was lost or began to stop. */
export const wasOffBefore = (fence: Fence, { node, endedAt = '' }: VmRecord): boolean =>
  Date.parse(endedAt) < stopBeganMs(fence, Date.parse(fence.spec.evidence?.lastSeenAt?.[node] ?? ''))

const startMsOf = (fence: Fence): number => Math.min(...fence.spec.nodes.map((node) => Date.parse(lastSeenAtOf(fence, node))))

function overlaps(fence: Fence, fromMs: number, toMs: number): boolean {
  const startMs = startMsOf(fence)
  return toMs >= (isPlanned(fence) ? stopBeganMs(fence, startMs) : startMs) && fromMs <= Date.parse(fence.createdAt) + NOTICE_MS
}

/**
 * The VMs that stopped on the fenced nodes before the executor listed them. What the Fence has recorded takes precedence, so that all agents
 * agree.
 */
export function earlyVms(fence: Fence, stopped: readonly EarlyVm[]): readonly EarlyVm[] {
  const { spec, status } = fence
  // Until the executor has written its first list, every VM would seem early.
  if (status.phase === 'Recorded') return []
  const listed = new Set(status.workloads.filter(({ kind }) => kind !== 'Pod').map(fullName))
  const seen = stopped.filter(
    ({ node, at, fencedIn = spec.epoch }) =>
      spec.nodes.includes(node) && fencedIn === spec.epoch && overlaps(fence, Date.parse(at), Date.parse(at)),
  )
  const byName = new Map([...seen.toReversed(), ...(status.report?.earlyVms ?? [])].map((vm) => [fullName(vm), vm]))
  // A listed VM is kept only for its time, if it stopped while its node still answered.
  return [...byName.values()].filter((vm) => !listed.has(fullName(vm)) || Date.parse(vm.at) < Date.parse(lastSeenAtOf(fence, vm.node)))
}

/** The stalls during the fence. For each VM, the recorded ones take precedence. */
export function stallsDuring(fence: Fence, seen: readonly Stall[]): readonly Stall[] {
  const recorded = fence.status.report?.stalls ?? []
  const names = new Set(recorded.map(fullName))
  const isDuring = ({ from, seconds }: Stall): boolean => overlaps(fence, Date.parse(from), Date.parse(from) + 1_000 * seconds)
  return [...recorded, ...seen.filter((stall) => !names.has(fullName(stall)) && !fence.spec.nodes.includes(stall.node) && isDuring(stall))]
}

/** Oldest first, and one for each epoch: the last one listed. */
export const distinctActions = (actions: readonly OperatorAction[]): readonly OperatorAction[] =>
  [...new Map(actions.map((one) => [one.epoch, one])).values()].sort((a, b) => a.epoch - b.epoch)

/** The actions from the loss until the un-fence, after the suspension that was in force at the loss. The recorded ones take precedence. */
export function actionsDuring(fence: Fence, seen: readonly OperatorAction[]): readonly OperatorAction[] {
  const { phase, unfenced, report } = fence.status
  const endEpoch = phase === 'Unfenced' ? Math.max(fence.spec.epoch, ...unfenced.map(({ epoch }) => epoch)) : Infinity
  const all = distinctActions([...seen, ...(report?.actions ?? [])]).filter(({ epoch }) => epoch < endEpoch)
  const earlier = all.filter(({ at }) => Date.parse(at) < startMsOf(fence)).length
  return all.slice(all[earlier - 1]?.kind === 'suspend' ? earlier - 1 : earlier).slice(0, MAX_ACTIONS)
}
