/** Starts Manual VMs that a fence killed, and whose failover ended before it started them. KubeVirt restarts all other kinds. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { memberOf, type Membership } from '../../consensus/protocol/membership.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { ignoring, isKubeError } from '../../lib/kubernetes/errors.ts'
import {
  type VirtualMachineInstanceView,
  virtualMachineInstanceView,
  type VirtualMachineView,
  virtualMachineView,
} from '../../lib/kubernetes/kubevirt.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { Env } from '../env.ts'
import { isStartUnderWay } from '../failover/executor/execute-step.ts'
import { readFences } from '../failover/fence/fence-object.ts'
import type { Fence, VmRecord } from '../failover/fence/fence.ts'
import { fullName } from '../failover/fence/names.ts'
import { isFinal, STOPPING_PHASE } from '../failover/plan/vm.ts'

/** The kubelet of a node that came back reports its dead pods with its first status; this is for a slow one. */
const KILL_REPORT_TIMEOUT_MS = 30_000
/** A VM that has been down for longer is the operator's to start. */
const MAX_LEFTOVER_AGE_MS = 3_600_000

/** Skipped and settled workloads are excluded. */
export const unstartedManual = (workloads: readonly VmRecord[], nodes: ReadonlySet<string>): readonly VmRecord[] =>
  workloads.filter(
    ({ kind, runStrategy, state, phaseBefore, startAsked, node }) =>
      kind === 'VirtualMachine' &&
      runStrategy === 'Manual' &&
      nodes.has(node) &&
      (state === 'held' || state === 'waiting' || state === 'ordered') &&
      phaseBefore !== '' &&
      // Exclude VMs that an operator was stopping.
      phaseBefore !== STOPPING_PHASE &&
      !isFinal(phaseBefore) &&
      !startAsked,
  )

/** `later`: the kubelet has not reported yet that the instance was killed. */
export function judgeUnstarted(
  { uid }: VmRecord,
  vm: VirtualMachineView | undefined,
  vmi: VirtualMachineInstanceView | undefined,
): 'start' | 'later' | 'leave' {
  if (vm === undefined || vm.isTerminating || vm.runStrategy !== 'Manual' || vm.stateChanges.length > 0) return 'leave'
  if (vmi === undefined) return 'start'
  if (vmi.uid !== uid || vmi.isTerminating || vmi.phase === 'Succeeded') return 'leave'
  return vmi.phase === 'Failed' ? 'start' : 'later'
}

const LOOK_EVERY_MS = 1_000

/** @returns the names of those that were started. Gives up after `KILL_REPORT_TIMEOUT_MS`: what has not failed by then was never killed. */
export async function startUnstartedManual(
  client: KubeClient,
  left: readonly VmRecord[],
  clock: Clock,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const started: string[] = []
  let open = left
  for (const untilMs = clock.nowMs() + KILL_REPORT_TIMEOUT_MS; open.length > 0 && !signal.aborted && clock.nowMs() < untilMs; ) {
    const later: VmRecord[] = []
    for (const workload of open) {
      const { vm, vmi } = await readVm(client, workload, signal)
      const verdict = judgeUnstarted(workload, vm, vmi)
      if (verdict === 'later') later.push(workload)
      if (verdict === 'start' && (await start(client, workload, signal))) started.push(fullName(workload))
    }
    open = later
    if (open.length > 0) await clock.sleep(LOOK_EVERY_MS, signal)
  }
  return started
}

/** @returns false if someone else has started it meanwhile, or if it is gone */
async function start(client: KubeClient, { namespace, name }: VmRecord, signal: AbortSignal): Promise<boolean> {
  try {
    await client.putSubresource(paths.startVirtualMachine(namespace, name), {}, { signal })
    return true
  } catch (error) {
    if (isStartUnderWay(error) || isKubeError(error, 'conflict', 'not-found')) return false
    throw error
  }
}

async function readVm(client: KubeClient, { namespace, name }: VmRecord, signal: AbortSignal) {
  const vm = await client.get(paths.virtualMachine(namespace, name), { signal }).then(virtualMachineView, ignoring('not-found'))
  const vmi = await client
    .get(paths.virtualMachineInstance(namespace, name), { signal })
    .then(virtualMachineInstanceView, ignoring('not-found'))
  return { vm, vmi }
}

/**
 * The unstarted Manual VMs of a fence that no longer applies to their node. If a later fence has replaced it, that one does not know the VMs
 * whose pods were already deleted, and the others still need its proof.
 */
export function leftoverManual({ spec, status }: Fence, membership: Membership, isoTime: string): readonly VmRecord[] {
  const times = [status.updatedAt, ...status.unfenced.map(({ at }) => at)]
  if (spec.dryRun || !times.some((time) => Date.parse(isoTime) - Date.parse(time) < MAX_LEFTOVER_AGE_MS)) return []
  return unstartedManual(status.workloads, new Set(spec.nodes)).filter(({ node, state, proof }) => {
    const member = memberOf(membership, node as NodeId)
    if (member === undefined || member.lastFence < spec.epoch) return false
    return member.standing !== 'fenced' || (member.lastFence > spec.epoch && state === 'ordered' && proof !== '')
  })
}

/** For an un-fence that was interrupted, and a fence that was replaced. The failed instance must still exist: a stop removes it. */
export async function startLeftoverManual({ client, isoTime, signal, log }: Env, membership: Membership): Promise<void> {
  const fences = await readFences(client, { signal })
  const startIfFailed = async (workload: VmRecord): Promise<void> => {
    const { vm, vmi } = await readVm(client, workload, signal)
    if (vmi === undefined || judgeUnstarted(workload, vm, vmi) !== 'start' || !(await start(client, workload, signal))) return
    log.warn({ vm: fullName(workload) }, `started ${fullName(workload)}: its failover ended before it could do so`)
  }
  // A refusal must not delay the other VMs. The next check tries again.
  for (const workload of fences.flatMap((fence) => leftoverManual(fence, membership, isoTime())))
    await startIfFailed(workload).catch((error: unknown) =>
      log.warn({ error }, `cannot start ${fullName(workload)}, which a fence left down`),
    )
}
