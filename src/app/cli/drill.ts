/** The text output of `roomfence drill`. Pure. */
import { firstNames, roomText } from '../../consensus/protocol/reasons.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import { fitText } from '../../domain/scheduling/capacity.ts'
import { adviceLines } from '../../report/conditions/columns.ts'
import type { Drill } from '../agent/queries/drill.ts'

const MAX_NAMES = 20

const named = (names: readonly string[], isWide: boolean): string => firstNames(names, isWide ? Infinity : MAX_NAMES)

const section = (title: string, lines: readonly string[]): readonly string[] => (lines.length === 0 ? [] : ['', title, ...lines])

function downtimeText({ measured, startSeconds }: Drill): string {
  if (!measured)
    return 'Starting the VMs adds to that, often a minute or more, and their guests then boot. This site has no measured time yet.'
  const { incident, fromSeconds, toSeconds } = measured
  const remark = fromSeconds < (startSeconds ?? 0) ? ', because that failover was faster than this forecast' : ', including the wait above'
  return `By the times of ${incident}, VMs run again after ${fromSeconds} to ${toSeconds} s${remark}. Their guests then boot.`
}

export function drillPlanText(given: Drill, isWide: boolean): string {
  const lost = given.notChecked?.find(({ code }) => code === 'LostInDryRun')
  if (lost) return `DRY RUN: ${lost.reason}, and its VMs will not restart.\nNext: ${lost.next}\n`
  const drill = { ...given, ...given.ifArmed }
  const { room, nodes, obstacles, fenceSeconds, startSeconds, vms, moves, blocked, doubtful, preempted, warnings } = drill
  const start = startSeconds === null ? 'after an operator has confirmed that its nodes are off' : `about ${startSeconds} s after the loss`
  const limited = (lines: readonly string[]): readonly string[] =>
    isWide || lines.length <= MAX_NAMES ? lines : [...lines.slice(0, MAX_NAMES), `  and ${lines.length - MAX_NAMES} more; see -o wide`]
  const vmsIn = (...states: readonly string[]): readonly string[] =>
    [
      ...Map.groupBy(
        vms.filter(({ state }) => states.includes(state)),
        (vm) => (vm.reason?.code === 'Room' ? '' : fullName(vm)),
      ).values(),
    ].map((alike) => `  - ${named(alike.map(fullName), isWide)}: ${alike[0]?.reason?.message ?? ''}`)
  const podsWith = (answer: string): readonly string[] =>
    doubtful.filter(({ fit }) => fit.answer === answer).map(({ pod, fit }) => `  - ${pod}: ${fitText(fit)}`)
  const vmNames = new Set(vms.map(fullName))
  const blockedPods = blocked.filter(({ workload }) => !vmNames.has(workload)).map(({ workload, reason }) => `  - ${workload}: ${reason}`)
  const restarts = Map.groupBy(
    vms.filter(({ state }) => state === 'protected'),
    ({ proof, seconds }) => `restart ordered after about ${seconds} s, with the ${proof} proof`,
  )
  return [
    ...(drill.ifArmed ? ['DRY RUN: no VM would restart now. This is the forecast if the site were armed.'] : []),
    `If ${roomText(room)} were lost now (${nodes.join(', ')}): fenced after about ${fenceSeconds} s, first restart ordered ${start}.`,
    ...(vms.length === 0 ? [] : [downtimeText(drill)]),
    ...section('That needs an operator, because:', adviceLines(obstacles)),
    ...section('What stays down:', limited([...vmsIn('unprotected'), ...blockedPods, ...podsWith('does-not-fit')])),
    ...section('What stays off by policy:', limited(vmsIn('off'))),
    ...section('What cannot be predicted:', limited([...vmsIn('unknown'), ...podsWith('unknown')])),
    ...section(
      'Protected VMs:',
      [...restarts].map(([when, ones]) => `  ${when}: ${named(ones.map(fullName), isWide)}`),
    ),
    ...section(
      'Workloads start elsewhere in this order:',
      moves.length === 0 ? ['  nothing'] : moves.map(({ stage, workloads }) => `  ${stage}: ${named(workloads, isWide)}`),
    ),
    ...(preempted.length === 0 ? [] : ['', `To make space, the scheduler preempts: ${named(preempted, isWide)}`]),
    ...section('What adds to the downtime:', adviceLines(drill.delays)),
    ...section('Warnings:', adviceLines(warnings)),
    ...section('Not checked:', adviceLines(drill.notChecked ?? [])),
    '',
  ].join('\n')
}

export const drillText = (drill: Drill, isWide: boolean): string => `${drillPlanText(drill, isWide)}\nNothing was changed.\n`

/** 1 if a workload would not recover without an operator. A VM that stays off by its own policy does not count. */
export const drillExitCode = ({ obstacles, vms, blocked, unplaced }: Drill): number =>
  obstacles.length + blocked.length + unplaced.length > 0 || vms.some(({ state }) => state === 'unprotected') ? 1 : 0
