/**
 * Resolves heartbeat host names in the background. Lookups run one at a time, because they share threads with disk I/O. The last answers
 * are kept in a file, because a cluster's DNS starts after its agents.
 */
import { lookup } from 'node:dns/promises'
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { replaceContent } from '../disk/replace-file.ts'

export interface HostNames {
  /** The address of a host; undefined: not known yet. Never waits. */
  readonly addressOf: (host: string) => string | undefined
  /** Sets the names to resolve periodically. */
  readonly follow: (hosts: readonly string[]) => void
  readonly stop: () => void
}

const LOOK_UP_EVERY_MS = 30_000
const LOOK_UP_AGAIN_MS = 2_000

export interface HostNamesOptions {
  /** Where the last answers are kept. */
  readonly file?: string | undefined
  readonly find?: (host: string) => Promise<string>
}

/** An unreadable file counts as empty. */
function readAnswers(file: string): ReadonlyMap<string, string> {
  try {
    const kept: unknown = JSON.parse(readFileSync(file, 'utf8'))
    const answers = typeof kept === 'object' && kept !== null ? Object.entries(kept) : []
    return new Map(answers.filter(([, address]) => typeof address === 'string' && isIP(address) !== 0))
  } catch {
    return new Map()
  }
}

/** Best effort. The file only matters after a start without DNS. */
const writeAnswers = async (file: string, answers: ReadonlyMap<string, string>): Promise<void> =>
  replaceContent(file, JSON.stringify(Object.fromEntries(answers)), 0o600)

export function createHostNames({ file, find = async (host) => (await lookup(host)).address }: HostNamesOptions = {}): HostNames {
  const found = new Map(file === undefined ? [] : readAnswers(file))
  let followed: ReadonlySet<string> = new Set()
  let timer: NodeJS.Timeout | undefined
  let isLooking = false
  let isStopped = false

  const lookAtAll = async (): Promise<void> => {
    clearTimeout(timer)
    if (isLooking || isStopped || followed.size === 0) return
    isLooking = true
    let isNew = false
    for (const host of followed) {
      const address = await find(host).catch(() => undefined)
      if (address === undefined || found.get(host) === address) continue
      found.set(host, address)
      isNew = true
    }
    if (isNew && file !== undefined)
      await writeAnswers(file, new Map([...found].filter(([host]) => followed.has(host)))).catch(() => undefined)
    isLooking = false
    if (isStopped) return
    const isComplete = [...followed].every((host) => found.has(host))
    timer = setTimeout(() => void lookAtAll(), isComplete ? LOOK_UP_EVERY_MS : LOOK_UP_AGAIN_MS)
    timer.unref()
  }

  return {
    addressOf: (host) => (isIP(host) === 0 ? found.get(host) : host),
    follow: (hosts) => {
      const names = new Set(hosts.filter((host) => isIP(host) === 0))
      const hasNew = [...names].some((host) => !followed.has(host))
      followed = names
      if (hasNew) void lookAtAll()
    },
    stop: () => {
      isStopped = true
      clearTimeout(timer)
    },
  }
}
