/** The overview as text, for `roomfence status` and for the published status. Pure. */
import { fullName } from '../../domain/failover/fence/names.ts'
import type { Protection } from '../../domain/failover/outcome/protection.ts'
import { adviceLines, inColumns } from './columns.ts'
import { currentIncidents, type Overview } from './overview.ts'
import { lossLines } from './room-loss.ts'
import { incidentLines, protectionLines } from './vm-lines.ts'

/** The VMs that do not run, except those that an incident lists. */
function vmLines({ site, incidents }: Overview, maxRows: number): readonly string[] {
  const listed = new Set(incidents.flatMap(({ vms }) => vms.filter(({ state }) => state === 'down').map(fullName)))
  const vms = site.vms?.filter((vm) => !['running', 'starting', 'off'].includes(vm.state) && !listed.has(fullName(vm))) ?? []
  const rows = vms.slice(0, maxRows).map((vm) => [fullName(vm), vm.state === 'down' ? 'DOWN' : vm.state, vm.node, vm.reason ?? ''])
  const more = vms.length > maxRows ? [`And ${vms.length - maxRows} more.`] : []
  return vms.length === 0 ? [] : [...inColumns([['VM', 'STATE', 'NODE', 'REASON'], ...rows]), ...more, '']
}

/** @param hasAll lists every VM of an incident and of the forecast, and the forecast also during an outage */
export function overviewLines(overview: Overview, protection: Protection | undefined, maxRows: number, hasAll: boolean): readonly string[] {
  const { answer, summary, steps, roomLosses, site } = overview
  const heading = answer === 'act' ? 'AN OPERATOR IS NEEDED: this does not resolve by itself.' : 'If that does not change:'
  // While a room is lost, what a second loss would do only distracts.
  const isOutage = answer !== 'ok' && site.rooms.some(({ state }) => state === 'silent' || state === 'paused' || state === 'fenced')
  return [
    `NOW: ${summary.join(' ')}`,
    ...(steps.length === 0 ? [] : [heading, ...adviceLines(steps)]),
    '',
    ...vmLines(overview, maxRows),
    ...incidentLines(currentIncidents(overview), maxRows, hasAll),
    ...(isOutage && !hasAll
      ? ['No room may be lost now. The reasons: roomfence status -o wide']
      : [...lossLines(roomLosses), ...protectionLines(protection, maxRows, hasAll)]),
  ]
}
