/** The order and batch size in which VM pods are deleted (docs/failover.md, "Order and exceptions"). Pure. */
import type { RecordedWorkload } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import type { FailoverConfig } from './config.ts'
import type { AgeMs } from './plan-input.ts'
import { byPriority, type PodVerdict } from './pod-verdict.ts'
import type { Snapshot } from './snapshot.ts'

const isOfVm = ({ classified: { podClass } }: PodVerdict): boolean => podClass === 'launcher' || podClass === 'migration-target'
const vmOf = ({ classified, pod }: PodVerdict): string => classified.vmi?.uid ?? pod.uid

/**
 * Groups VMs by priority into waves of `waveSize`. With the readiness gate, a wave also ends where the priority changes, and it starts only
 * when the previous one is ready.
 */
export function vmWaves(
  verdicts: readonly PodVerdict[],
  { recorded: { workloads: recorded }, vmis }: Pick<Snapshot, 'recorded' | 'vmis'>,
  config: FailoverConfig,
  ageMs: AgeMs,
): readonly (readonly PodVerdict[])[] {
  const ready = verdicts.filter((verdict) => verdict.kind === 'ready' && isOfVm(verdict)).sort(byPriority)
  const tiers = Map.groupBy(Map.groupBy(ready, vmOf).values(), ([pod]) => (config.waveReadinessGate ? pod?.classified.priority : 0))
  const waves: PodVerdict[][] = []
  for (const vms of tiers.values())
    for (let from = 0; from < vms.length; from += config.waveSize) waves.push(vms.slice(from, from + config.waveSize).flat())
  if (!config.waveReadinessGate) return waves
  const present = new Set(verdicts.map((verdict) => verdict.classified.vmi?.uid))
  const ending = new Set(
    verdicts.flatMap(({ isLeftToKubelet, pod, classified }) => (isLeftToKubelet && pod.isTerminating ? [classified.vmi?.uid] : [])),
  )
  const isUnready = ({ state, namespace, name, replacedBy }: RecordedWorkload): boolean =>
    state !== 'running' || vmis.get(fullName({ namespace, name: replacedBy ?? name }))?.isUnready === true
  // A clock runs only while it is read, so all of them are read, including those of VMs that are ready now.
  const awaited = recorded
    .filter(({ kind, state, uid }) => kind !== 'Pod' && (ending.has(uid) || (['ordered', 'running'].includes(state) && !present.has(uid))))
    .filter(({ uid }) => ageMs(`wave ${uid}`) < config.waveReadyMs)
  // Proofs arrive volume by volume. A VM whose proof comes a moment later must still start before those of lower priority.
  const overtaken = verdicts
    .filter((verdict) => isOfVm(verdict) && (verdict.kind === 'waiting' || verdict.kind === 'blocked'))
    .filter(({ classified }) => classified.priority > (ready[0]?.classified.priority ?? Infinity))
    .filter((verdict) => ageMs(`overtaken ${vmOf(verdict)}`) < config.waveReadyMs)
  const isStarting = awaited.some(isUnready) || overtaken.length > 0
  // A wave that was begun is finished whatever its first VMs do: its pods are recorded as ordered before any is deleted.
  const begun = new Set(recorded.flatMap((workload) => (workload.state === 'ordered' ? [workload.uid] : [])))
  const rest = waves.flat().filter((verdict) => begun.has(verdict.classified.vmi?.uid ?? ''))
  if (rest.length > 0) return [rest]
  return isStarting ? [] : waves.slice(0, 1)
}
