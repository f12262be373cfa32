/** The text output of `roomfence drill`. Pure. */
import { firstNames } from '../protocol/first-names.ts'
import type { Drill } from '../agent/queries/drill.ts'

const MOST_NAMES = 20

const named = (names: readonly string[], isWide: boolean): string => firstNames(names, isWide ? Infinity : MOST_NAMES)

export function drillText(drill: Drill, isWide: boolean): string {
  const { room, nodes, obstacles, fenceSeconds, startSeconds, moves, blocked, unplaced } = drill
  const start = startSeconds === null ? 'after an operator has confirmed that its nodes are off' : `about ${startSeconds} s after the loss`
  return [
    `If room ${room} were lost now (${nodes.join(', ')}): fenced after about ${fenceSeconds} s, first start ${start}.`,
    ...(obstacles.length === 0 ? [] : ['', 'That needs an operator, because:']),
    ...obstacles.flatMap(({ reason, next }) => [`  - ${reason}`, `    next: ${next}`]),
    '',
    'Workloads start elsewhere in this order:',
    ...(moves.length === 0 ? ['  nothing'] : moves.map(({ stage, workloads }) => `  ${stage}: ${named(workloads, isWide)}`)),
    ...(blocked.length === 0 ? [] : ['', 'What stays down:', ...blocked.map(({ workload, reason }) => `  - ${workload}: ${reason}`)]),
    ...(unplaced.length === 0 ? [] : ['', `No node has a place for: ${named(unplaced, isWide)}`]),
    '',
    'Nothing was changed.',
    '',
  ].join('\n')
}

/** 1 if a workload would not recover without an operator. */
export const drillExitCode = ({ obstacles, blocked, unplaced }: Drill): number =>
  obstacles.length + blocked.length + unplaced.length > 0 ? 1 : 0
