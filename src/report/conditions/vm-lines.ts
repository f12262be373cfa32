/** The words for the VMs' records. `status`, `explain`, the page and the published status share them. Pure. */
import type { Stall } from '../../domain/failover/fence/fence.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import type { Incident } from '../../domain/failover/outcome/losses.ts'
import type { Protection, VmForecast } from '../../domain/failover/outcome/protection.ts'
import type { VmState } from '../../domain/failover/fence/fence.ts'
import type { VmOutcome } from '../../domain/failover/outcome/vm-outcome.ts'
import { inColumns } from './columns.ts'

const STATE_WORDS: Readonly<Record<VmState, string>> = { down: 'DOWN', starting: 'starting', off: 'off', running: 'runs' }

export function durationText(seconds: number | undefined): string {
  if (seconds === undefined) return '-'
  const whole = Math.round(seconds)
  if (whole === 0 && seconds > 0) return `${seconds.toFixed(1)} s`
  if (whole < 120) return `${whole} s`
  return whole < 7_200 ? `${Math.round(whole / 60)} min` : `${Math.round(whole / 3_600)} h`
}

export const downtimeText = ({ downSeconds, isLowerBound }: VmOutcome): string =>
  downSeconds === undefined ? '' : `${isLowerBound ? 'at least ' : ''}${durationText(downSeconds)}`

export const timeText = (time: string): string => `${time.slice(0, 19).replace('T', ' ')} UTC`

const nodeText = ({ node, newNode }: VmOutcome): string => (newNode === undefined ? node : `${node} -> ${newNode}`)

export function countsText({ counts: { down, starting, off, running }, longestDownSeconds, vms }: Incident): string {
  const all = down + starting + off + running
  if (all === 0) return 'No VM is known to have stopped.'
  const parts = [
    `${running} of ${all} VMs run again`,
    ...(down === 0 ? [] : [`${down} DOWN`]),
    ...(starting === 0 ? [] : [`${starting} starting`]),
    ...(off === 0 ? [] : [`${off} off by policy or on purpose`]),
  ]
  return `${parts.join(', ')}.${longestDownSeconds === 0 ? '' : ` Longest downtime: ${vms.some(({ isLowerBound }) => isLowerBound) ? 'at least ' : ''}${durationText(longestDownSeconds)}.`}`
}

export const plural = (count: number, one: string, many: string): string => `${count} ${count === 1 ? one : many}`

export function stallsText(stalls: readonly Stall[]): string {
  const maxSeconds = stalls.reduce((maximum, { seconds }) => Math.max(maximum, seconds), 0)
  return stalls.length === 0
    ? ''
    : `${plural(new Set(stalls.map(fullName)).size, 'other VM', 'other VMs')} stood still for up to ${durationText(Math.max(1, maxSeconds))}.`
}

export const incidentTitle = ({ subject, cause, drill }: Incident): string =>
  `${subject} was ${drill ? `stopped in a drill by ${drill.by}` : cause === 'loss' ? 'lost' : 'stopped in order'}`

/** Empty if the incident is not a drill. */
export function drillResultText({ drill }: Incident): string {
  if (!drill) return ''
  if (drill.result === undefined) return 'The drill has no result.'
  return drill.result === 'PASSED' ? 'The drill PASSED.' : `The drill FAILED: ${drill.failures.join('; ')}.`
}

/** KubeVirt restarts a VM by itself if its own node reports that it has ended. */
export const proofText = ({ proof, isEarly }: VmOutcome): string => proof ?? (isEarly ? 'ended on its node' : '-')

function incidentText(incident: Incident): string {
  const { fences, startedAt, unfenced, stalls, drill } = incident
  const fenced = [...new Set(fences.flatMap(({ stillFenced }) => stillFenced))]
  const isWhole = fences.every(({ nodes, stillFenced }) => stillFenced.length === nodes.length)
  const still = isWhole ? ' and is fenced' : fenced.length === 0 ? ', and has just been un-fenced' : `; still fenced: ${fenced.join(', ')}`
  const end = unfenced ? `, and ${drill ? 'returned' : `un-fenced by ${unfenced.by}`} at ${timeText(unfenced.at)}` : still
  const what = `${incidentTitle(incident)} at ${timeText(startedAt)}${end} (${fences.map(({ fence }) => fence).join(', ')}).`
  return [what, drillResultText(incident), countsText(incident), stallsText(stalls)].filter(Boolean).join(' ')
}

/** @param hasTimes adds the times of day of each step */
function vmTable(vms: readonly VmOutcome[], hasTimes: boolean): readonly string[] {
  const times = (...values: readonly (string | undefined)[]): readonly string[] =>
    hasTimes ? values.map((time) => time?.slice(11, 19) ?? '-') : []
  const rows = vms.map((vm) => [
    fullName(vm),
    STATE_WORDS[vm.state],
    downtimeText(vm) || '-',
    nodeText(vm),
    ...times(vm.lastSeenAt, vm.orderedAt, vm.runningAt, vm.readyAt),
    ...(hasTimes ? [proofText(vm)] : []),
    vm.reason?.message ?? '',
  ])
  const head = ['VM', 'STATE', 'DOWNTIME', 'NODE', ...(hasTimes ? ['LAST SEEN', 'ORDERED', 'RUNNING', 'READY', 'PROOF'] : []), 'REASON']
  return rows.length === 0 ? [] : inColumns([head, ...rows])
}

/** An incident in full: every VM with its times, and the stalls of the others. */
export function incidentReportLines(incident: Incident): readonly string[] {
  const stalls = incident.stalls.map((stall) => [fullName(stall), stall.state, `${stall.seconds} s`, stall.node, stall.from.slice(11, 19)])
  return [
    incidentText(incident),
    ...vmTable(incident.vms, true),
    ...(stalls.length === 0 ? [] : ['', ...inColumns([['VM', 'STALL', 'DURATION', 'NODE', 'FROM'], ...stalls])]),
  ]
}

/** Each incident, and their VMs that stay down or off. @param hasAll also lists those that start or run again */
export function incidentLines(incidents: readonly Incident[], maxRows: number, hasAll: boolean): readonly string[] {
  return incidents.flatMap((incident) => {
    const { down, starting, off, running } = incident.counts
    const shown = incident.vms.filter(({ state }) => hasAll || state === 'down' || state === 'off').slice(0, maxRows)
    const more = down + off + (hasAll ? starting + running : 0) - shown.length
    return [
      `${incident.unfenced ? 'Last incident' : 'Incident'}: ${incidentText(incident)}`,
      ...vmTable(shown, false),
      `${more > 0 ? `And ${more} more. ` : ''}All VMs: roomfence explain ${incident.id}`,
      '',
    ]
  })
}

export const PROTECTION_WORDS: Readonly<Record<VmForecast['state'], string>> = {
  unprotected: 'NOT protected',
  unknown: 'unknown',
  off: 'off by policy',
  protected: 'protected',
}

/** Empty if the VM would return as it is. */
export const remarkOn = ({ reason, lostClaims }: VmForecast): string =>
  [reason?.message, lostClaims && `it would return without ${lostClaims.join(', ')}, which only its instance has`]
    .filter(Boolean)
    .join('; ')

const forecastText = (vm: VmForecast): string => remarkOn(vm) || `its restart is ordered after about ${durationText(vm.seconds)}`

function protectionText({ at, rooms }: Protection, isDryRun: boolean): string {
  const parts = Object.entries(PROTECTION_WORDS).flatMap(([state, word]) => {
    const count = rooms.reduce((sum, { counts }) => sum + counts[state as VmForecast['state']], 0)
    return count === 0 ? [] : [`${count} ${word}`]
  })
  return parts.length === 0 ? '' : `${isDryRun ? 'If armed, ' : ''}VMs if their room were lost, as of ${timeText(at)}: ${parts.join(', ')}.`
}

/** @param hasAll also lists the VMs that are protected, or off by policy */
export function protectionLines(protection: Protection | undefined, maxRows: number, hasAll: boolean, isDryRun = false): readonly string[] {
  if (!protection || protection.vms.length === 0) return []
  const rows = protection.vms
    // The verdict on the room stands above this table, so it is not repeated for each VM.
    .filter(
      ({ state, reason, lostClaims }) =>
        hasAll || lostClaims !== undefined || (state !== 'off' && reason !== undefined && reason.code !== 'Room'),
    )
    .slice(0, maxRows)
    .map((vm) => [fullName(vm), vm.room, PROTECTION_WORDS[vm.state], forecastText(vm)])
  return ['', protectionText(protection, isDryRun), ...(rows.length === 0 ? [] : inColumns([['VM', 'ROOM', 'STATE', 'REASON'], ...rows]))]
}
