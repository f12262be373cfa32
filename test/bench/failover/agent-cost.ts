/** What the agents cost while they execute a fence: calls to the API server, memory, processor time. */
import { readFileSync } from 'node:fs'
import { readOptional } from '../../../src/lib/disk/files.ts'

export interface ProcessCost {
  readonly residentMb: number
  readonly peakMb: number
  readonly cpuSeconds: number
}

const CLOCK_TICKS_A_SECOND = 100

function cpuSecondsOf(pid: number): { readonly own: number; readonly reaped: number } {
  const stat = readOptional(`/proc/${pid}/stat`) ?? ''
  // The name may contain spaces and parentheses. utime, stime, cutime and cstime are fields 14 to 17.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const seconds = (index: number): number => (Number(fields[index] ?? 0) + Number(fields[index + 1] ?? 0)) / CLOCK_TICKS_A_SECOND
  return { own: seconds(11), reaped: seconds(13) }
}

/** Reads a live process's cost from `/proc/<pid>/status` and `stat`. */
export function processCost(pid: number): ProcessCost {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const megabytes = (field: string): number => Math.round(Number(new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(status)?.[1] ?? 0) / 1024)
  return {
    residentMb: megabytes('VmRSS'),
    peakMb: megabytes('VmHWM'),
    cpuSeconds: cpuSecondsOf(pid).own,
  }
}

/** Of all programs that a process has started, whether they still run or not. */
export function programsCpuSeconds(pid: number): number {
  const children = readOptional(`/proc/${pid}/task/${pid}/children`)?.match(/\d+/g)?.map(Number) ?? []
  return children.reduce((sum, child) => sum + cpuSecondsOf(child).own + programsCpuSeconds(child), cpuSecondsOf(pid).reaped)
}

/** `method outcome` to count, from the text of /metrics. */
export function kubernetesCalls(metrics: string): ReadonlyMap<string, number> {
  const found = [...metrics.matchAll(/^roomfence_kubernetes_calls_total\{([^}]*)\} (\d+)/gm)].map(([, labels = '', count]) => {
    const label = (name: string): string => new RegExp(`${name}="([^"]*)"`).exec(labels)?.[1] ?? '?'
    return [`${label('method')} ${label('outcome')}`, Number(count)] as const
  })
  return new Map(found)
}

/** The calls between two readings: the total, then the counts in descending order. */
export function callsBetween(before: ReadonlyMap<string, number>, after: ReadonlyMap<string, number>): string {
  const added = [...after]
    .map(([name, count]) => ({ name, count: count - (before.get(name) ?? 0) }))
    .filter(({ count }) => count > 0)
    .toSorted((a, b) => b.count - a.count)
  const total = added.reduce((sum, { count }) => sum + count, 0)
  return total === 0 ? '0' : `${total}: ${added.map(({ name, count }) => `${count} ${name}`).join(', ')}`
}
