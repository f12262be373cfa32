/** The words for the VMs' records. `status`, `explain`, the page and the published status share them. Pure. */
import { fullName } from '../../domain/failover/fence/names.ts'
import { type FenceSummary, isMissing, type Losses } from '../../domain/failover/outcome/losses.ts'
import type { Protection, VmForecast } from '../../domain/failover/outcome/protection.ts'
import type { VmOutcome, VmState } from '../../domain/failover/outcome/vm-outcome.ts'
import { inColumns } from './columns.ts'

export const STATE_WORDS: Readonly<Record<VmState, string>> = { down: 'DOWN', starting: 'starting', off: 'off', running: 'runs' }

export function durationText(seconds: number | undefined): string {
  if (seconds === undefined) return '-'
  const whole = Math.round(seconds)
  if (whole < 120) return `${whole} s`
  return whole < 7_200 ? `${Math.round(whole / 60)} min` : `${Math.round(whole / 3_600)} h`
}

export const timeText = (time: string): string => `${time.slice(0, 19).replace('T', ' ')} UTC`

export const nodeText = ({ node, newNode }: VmOutcome): string => (newNode === undefined ? node : `${node} -> ${newNode}`)

export function countsText({ counts: { down, starting, off, running }, longestDownSeconds }: FenceSummary): string {
  const all = down + starting + off + running
  if (all === 0) return 'No VM is recorded for it.'
  const parts = [
    `${running} of ${all} VMs run again`,
    ...(down === 0 ? [] : [`${down} DOWN`]),
    ...(starting === 0 ? [] : [`${starting} starting`]),
    ...(off === 0 ? [] : [`${off} off by policy or on purpose`]),
  ]
  return `${parts.join(', ')}.${longestDownSeconds === 0 ? '' : ` Longest downtime: ${durationText(longestDownSeconds)}.`}`
}

export function fenceText(summary: FenceSummary): string {
  const { fence, subject, cause, startedAt, unfenced } = summary
  const end = unfenced ? `, and un-fenced by ${unfenced.by} at ${timeText(unfenced.at)}` : ' and is fenced'
  return `${subject} was ${cause === 'loss' ? 'lost' : 'stopped in order'} at ${timeText(startedAt)}${end} (${fence}). ${countsText(summary)}`
}

/** The fences that stand or still have VMs down. If there are none, the newest. */
export function currentFences({ fences, vms }: Losses): readonly FenceSummary[] {
  const current = fences.filter(({ fence, unfenced }) => !unfenced || vms.some((vm) => vm.fence === fence && isMissing(vm)))
  return current.length > 0 ? current : fences.slice(0, 1)
}

/** @param hasTimes adds the times of day of each step */
export function vmTable(vms: readonly VmOutcome[], hasTimes: boolean): readonly string[] {
  const times = (...values: readonly (string | undefined)[]): readonly string[] =>
    hasTimes ? values.map((time) => time?.slice(11, 19) ?? '-') : []
  const rows = vms.map((vm) => [
    fullName(vm),
    STATE_WORDS[vm.state],
    durationText(vm.downSeconds),
    nodeText(vm),
    ...times(vm.lastSeenAt, vm.orderedAt, vm.runningAt, vm.readyAt),
    vm.reason?.message ?? '',
  ])
  const head = ['VM', 'STATE', 'DOWNTIME', 'NODE', ...(hasTimes ? ['LAST SEEN', 'ORDERED', 'RUNNING', 'READY'] : []), 'REASON']
  return rows.length === 0 ? [] : inColumns([head, ...rows])
}

/** What happened, and the VMs that do not run. @param hasAll also lists those that run again */
export function lossesLines(losses: Losses, maxRows: number, hasAll: boolean): readonly string[] {
  const current = currentFences(losses)
  const { down, starting, off, running } = losses.counts
  const shown = losses.vms.filter(({ state }) => hasAll || state !== 'running').slice(0, maxRows)
  const more = down + starting + off + (hasAll ? running : 0) - shown.length
  const [newest] = current
  if (!newest) return []
  return [
    ...current.map(fenceText),
    ...vmTable(shown, false),
    `${more > 0 ? `And ${more} more. ` : ''}All VMs: roomfence explain ${newest.fence}`,
    '',
  ]
}

export const PROTECTION_WORDS: Readonly<Record<VmForecast['state'], string>> = {
  unprotected: 'NOT protected',
  unknown: 'unknown',
  off: 'off by policy',
  protected: 'protected',
}

export const forecastText = ({ reason, proof, seconds }: VmForecast): string =>
  reason?.message ?? `restarts after about ${durationText(seconds)}, with the ${proof} proof`

export function protectionText({ at, rooms }: Protection): string {
  const parts = Object.entries(PROTECTION_WORDS).flatMap(([state, word]) => {
    const count = rooms.reduce((sum, { counts }) => sum + counts[state as VmForecast['state']], 0)
    return count === 0 ? [] : [`${count} ${word}`]
  })
  return parts.length === 0 ? '' : `VMs if their room were lost, as of ${timeText(at)}: ${parts.join(', ')}.`
}

/** @param hasAll also lists the VMs that are protected, or off by policy */
export function protectionLines(protection: Protection | undefined, maxRows: number, hasAll: boolean): readonly string[] {
  if (!protection || protection.vms.length === 0) return []
  const rows = protection.vms
    .filter(({ state }) => hasAll || state === 'unprotected' || state === 'unknown')
    .slice(0, maxRows)
    .map((vm) => [fullName(vm), vm.room, PROTECTION_WORDS[vm.state], forecastText(vm)])
  return ['', protectionText(protection), ...(rows.length === 0 ? [] : inColumns([['VM', 'ROOM', 'STATE', 'REASON'], ...rows]))]
}
