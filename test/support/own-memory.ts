/** What a process takes from its node. */
import { readFileSync } from 'node:fs'

/** Anonymous resident memory, which is neither shared nor reclaimable. */
export const ownMemoryMb = (pid: number): number =>
  Math.round(Number(/^RssAnon:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0) / 1024)
