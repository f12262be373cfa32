/** Keeps the witness reachable while its name does not resolve, by the last address that worked. Adapter. */
import dns from 'node:dns/promises'
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { callbackify } from 'node:util'
import { replaceContent } from '../disk/replace-file.ts'
import type { LastAddress } from '../http/connections.ts'

/** A dead DNS server lets a lookup wait for many seconds, and a call to the witness has one. */
const WAIT_FOR_DNS_MS = 200

/** An unreadable file counts as empty, and so does one for another name. */
function readAddress(file: string, host: string): string | undefined {
  try {
    const address = (JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>)[host]
    return typeof address === 'string' && isIP(address) !== 0 ? address : undefined
  } catch {
    return undefined
  }
}

/** @param file keeps the address across a restart */
export function createLastAddress(host: string, file?: string): LastAddress {
  let last = file === undefined ? undefined : readAddress(file, host)
  let resolved: readonly string[] = []
  let pending: Promise<void> | undefined
  let saved: Promise<unknown> = Promise.resolve()

  const addresses = async (): Promise<readonly string[]> => {
    // One lookup at a time, because lookups share threads with disk I/O. A late answer serves the next connection.
    pending ??= dns
      .lookup(host, { all: true })
      .then((found) => void (resolved = found.map(({ address }) => address)))
      .finally(() => (pending = undefined))
    if (last === undefined) return pending.then(() => resolved)
    await Promise.race([pending.catch(() => (resolved = [])), sleep(WAIT_FOR_DNS_MS, undefined, { ref: false })])
    return [...new Set([...resolved, last])]
  }
  const answers = async () => (await addresses()).map((address) => ({ address, family: isIP(address) }))
  return {
    lookup: (_host, _options, done) => callbackify(answers)(done),
    onConnected: (address) => {
      if (address === last || isIP(host) !== 0) return
      last = address
      // Best effort: the file matters only after a start without DNS.
      if (file !== undefined)
        saved = saved.then(() => replaceContent(file, JSON.stringify({ [host]: address }), 0o600).catch(() => undefined))
    },
  }
}
