/** Calls a storage driver: a program that gives the demo a real DRBD in place of the stand-in (docs/develop/demo-storage.md). */
import { execFile, execFileSync } from 'node:child_process'
import type { Network } from '../link/network.ts'

export interface StorageDriver {
  readonly program: string
  /** One line per volume, for `power-on`. */
  readonly layout: string
}

const CALL_MS = 600_000
const LINKS_EVERY_MS = 100

/** @returns its output. Rejects with its error output. */
export const callDriver = ({ program }: StorageDriver, words: readonly string[], input = ''): Promise<string> =>
  new Promise((resolve, reject) => {
    const child = execFile(program, words, { timeout: CALL_MS }, (error, stdout) =>
      error ? reject(new Error(`storage driver: ${error.message}`)) : resolve(stdout),
    )
    child.stdin?.on('error', () => undefined).end(input)
  })

/** The records on a node's disk, read below DRBD. */
export const readRecords = ({ program }: StorageDriver, node: string, resource: string): string =>
  execFileSync(program, ['read', node, resource], { encoding: 'utf8', timeout: CALL_MS, maxBuffer: 64 * 1024 * 1024 })

interface Host {
  readonly name: string
  readonly room: string
  readonly bootId: string
  isPowered(): boolean
}

/** Applies the cuts of the demo's storage network to the real one. @returns what stops it. */
export function followLinks(driver: StorageDriver, network: Network, hosts: readonly Host[]): () => void {
  const applied = new Map<Host, string>()
  const busy = new Set<Host>()
  const placeOf = ({ room, name }: Host) => ({ site: room, node: name, path: 'storage' })
  const review = (host: Host): void => {
    const cut = hosts.filter((other) => other !== host && !network.reaches(placeOf(host), placeOf(other))).map(({ name }) => name)
    const wanted = `${host.bootId} ${cut.join()}`
    if (!host.isPowered() || busy.has(host) || applied.get(host) === wanted) return
    busy.add(host)
    void callDriver(driver, ['cut', host.name, ...cut])
      .then(
        () => applied.set(host, wanted),
        (error: unknown) => host.isPowered() && process.stderr.write(`${String(error)}\n`),
      )
      .finally(() => busy.delete(host))
  }
  const timer = setInterval(() => hosts.forEach(review), LINKS_EVERY_MS)
  return () => clearInterval(timer)
}
