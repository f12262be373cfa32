/** Pausing and killing pods through cgroup v2: `cgroup.freeze` and `cgroup.kill` (Linux 5.14 or newer). Adapter. */
import { basename, join } from 'node:path'
import { directoriesIn, podCgroups, read, whyUnusable, write } from './cgroup-tree.ts'
import type { Grip } from './grip.ts'
import type { Workload } from './workloads.ts'

/** Less than starting a sandbox and a container takes, and more than the time slice that a task brings along when it joins a frozen cgroup. */
const LEAST_START_USEC = 10_000
const EMPTY = /^populated 0$/m

export function cgroupGrip(cgroupRoot: string): Grip {
  let surveyed: ReadonlyMap<string, readonly string[]> | undefined
  const cgroupsOf = ({ podUid }: Workload): readonly string[] => {
    if (surveyed === undefined) throw new Error('the cgroups have not been looked for yet')
    return surveyed.get(podUid) ?? []
  }
  const inEach = async (workload: Workload, work: (directory: string) => Promise<void>) => {
    for (const directory of cgroupsOf(workload)) await work(directory)
  }
  const firstReason = async (workload: Workload, reason: (directory: string) => Promise<string | undefined>) => {
    for (const directory of cgroupsOf(workload)) {
      const found = await reason(directory)
      if (found !== undefined) return found
    }
    return undefined
  }
  return {
    pause: (workload) => inEach(workload, (directory) => write(directory, 'cgroup.freeze', '1')),
    // A task with a pending freeze runs no user code. `frozen 1` would never come while one waits for a suspended DRBD device, and what the
    // kernel can still write for it is judged by the open volumes.
    whyNotPaused: (workload) =>
      firstReason(workload, async (directory) => {
        const freeze = await read(directory, 'cgroup.freeze')
        return freeze === undefined || freeze.trim() === '1' ? undefined : `${directory}/cgroup.freeze is not set`
      }),
    resume: (workload) => inEach(workload, (directory) => write(directory, 'cgroup.freeze', '0')),
    kill: (workload) =>
      inEach(workload, async (directory) => {
        // The cgroup stays frozen, so containers that the kubelet restarts cannot run.
        await write(directory, 'cgroup.freeze', '1')
        await write(directory, 'cgroup.kill', '1')
      }),
    whyNotGone: (workload) =>
      firstReason(workload, async (directory) => {
        const events = await read(directory, 'cgroup.events')
        if (events === undefined || EMPTY.test(events)) return undefined
        return `${directory}/cgroup.events does not say populated 0${await whoIsInTheWay(directory)}`
      }),
    mayHaveRun: async (workload) => {
      const usages = await Promise.all(
        cgroupsOf(workload).map(async (directory) => Number(/^usage_usec (\d+)$/m.exec((await read(directory, 'cpu.stat')) ?? '')?.[1])),
      )
      // An unreadable counter counts as having run.
      return usages.length === 0 ? undefined : !usages.every((usage) => usage < LEAST_START_USEC)
    },
    survey: async () => {
      surveyed = await podCgroups(cgroupRoot)
      return whyUnusable(cgroupRoot)
    },
  }
}

/** Names the containers that still have processes, and whether they wait for I/O. The agent cannot see their tasks from its PID namespace. */
async function whoIsInTheWay(directory: string): Promise<string> {
  const found: string[] = []
  const visit = async (path: string): Promise<void> => {
    const events = await read(path, 'cgroup.events')
    if (events === undefined || EMPTY.test(events)) return
    const processes = ((await read(path, 'cgroup.procs')) ?? '').split('\n').filter(Boolean).length
    if (processes > 0) found.push(`${basename(path)} (${processes} processes${await waitingForIo(path)})`)
    for (const name of await directoriesIn(path)) await visit(join(path, name))
  }
  await visit(directory)
  return found.length === 0 ? '' : `; in the way: ${found.slice(0, 5).join(', ')}`
}

/** Uses pressure stall information, if the kernel has it. */
async function waitingForIo(directory: string): Promise<string> {
  const pressure = await read(directory, 'io.pressure').catch(() => undefined)
  const share = /^some avg10=([\d.]+)/m.exec(pressure ?? '')?.[1]
  return share === undefined ? '' : `, ${share} % of the last 10 s waiting for I/O`
}
