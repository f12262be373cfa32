/** The peers' configured addresses, and the IP addresses that they resolve to. */
import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { readOptional, replaceContent } from '../../lib/disk/files.ts'
import { mapAt, parseJson } from '../../lib/kubernetes/reading.ts'
import type { NodeId } from '../protocol/ids.ts'
import type { Address } from '../protocol/membership.ts'

export interface Peer {
  readonly node: NodeId
  readonly addresses: readonly Address[]
}

const KNOWN_FOR_MS = 1_000
const NONE_KNOWN: { readonly atMs: number; readonly numbers: ReadonlySet<string> } = { atMs: -Infinity, numbers: new Set() }

export class PeerAddresses {
  readonly #own: NodeId
  readonly #clock: () => number
  readonly #names: HostNames
  #peers: ReadonlyMap<NodeId, readonly Address[]> = new Map()
  #known = NONE_KNOWN

  constructor(own: NodeId, clock: () => number, namesFile?: string) {
    this.#own = own
    this.#clock = clock
    this.#names = new HostNames({ file: namesFile })
  }

  /** Replaces all peers. */
  set(next: readonly Peer[]): void {
    this.#peers = new Map(next.filter(({ node }) => node !== this.#own).map(({ node, addresses }) => [node, addresses]))
    this.#known = NONE_KNOWN
    this.#names.follow([...this.#peers.values()].flatMap((addresses) => addresses.map(({ host }) => host)))
  }

  of(node: NodeId): readonly Address[] | undefined {
    return this.#peers.get(node)
  }

  /** Undefined for a name that is not resolved yet. */
  numberOf(host: string): string | undefined {
    return this.#names.addressOf(host)
  }

  /** The node's current IP addresses, without ports. */
  numbersOf(node: NodeId): readonly string[] {
    return (this.#peers.get(node) ?? []).flatMap(({ host }) => this.#names.addressOf(host) ?? [])
  }

  isOfPeer(address: string): boolean {
    const nowMs = this.#clock()
    // Rebuilt periodically, because a name's address can change.
    if (nowMs - this.#known.atMs > KNOWN_FOR_MS)
      this.#known = { atMs: nowMs, numbers: new Set([...this.#peers.keys()].flatMap((node) => this.numbersOf(node))) }
    return this.#known.numbers.has(address)
  }

  stop(): void {
    this.#names.stop()
  }
}

// Resolves heartbeat host names in the background. Lookups run one at a time, because they share threads with disk I/O. The last answers
// are kept in a file, because a cluster's DNS starts after its agents.

const LOOKUP_REFRESH_MS = 30_000
const LOOKUP_RETRY_MS = 2_000

export interface HostNamesOptions {
  /** Where the last answers are kept. */
  readonly file?: string | undefined
  readonly find?: (host: string) => Promise<string>
}

/** The saved addresses by host name. A missing or unreadable file counts as empty. */
export function readAddresses(file: string | undefined): Map<string, string> {
  const saved = file === undefined ? {} : mapAt(parseJson(readOptional(file)))
  return new Map(Object.entries(saved).filter(([, address]) => typeof address === 'string' && isIP(address) !== 0))
}

/** Best effort. The file matters only after a start without DNS. */
export async function saveAddresses(file: string | undefined, addresses: readonly (readonly [string, string])[]): Promise<void> {
  if (file !== undefined) await replaceContent(file, JSON.stringify(Object.fromEntries(addresses)), 0o600).catch(() => undefined)
}

export class HostNames {
  readonly #file: string | undefined
  readonly #find: (host: string) => Promise<string>
  readonly #found: Map<string, string>
  #followed: ReadonlySet<string> = new Set()
  #timer: NodeJS.Timeout | undefined
  #isResolving = false
  #isStopped = false

  constructor({ file, find = async (host) => (await lookup(host)).address }: HostNamesOptions = {}) {
    this.#file = file
    this.#find = find
    this.#found = readAddresses(file)
  }

  /** The address of a host; undefined: not known yet. Never waits. */
  addressOf(host: string): string | undefined {
    return isIP(host) === 0 ? this.#found.get(host) : host
  }

  /** Sets the names to resolve periodically. */
  follow(hosts: readonly string[]): void {
    const names = new Set(hosts.filter((host) => isIP(host) === 0))
    const hasNew = [...names].some((host) => !this.#followed.has(host))
    this.#followed = names
    if (hasNew) void this.#resolveAll()
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  async #resolveAll(): Promise<void> {
    clearTimeout(this.#timer)
    if (this.#isResolving || this.#isStopped || this.#followed.size === 0) return
    this.#isResolving = true
    let isNew = false
    for (const host of this.#followed) {
      const address = await this.#find(host).catch(() => undefined)
      if (address === undefined || this.#found.get(host) === address) continue
      this.#found.set(host, address)
      isNew = true
    }
    const current = [...this.#found].filter(([host]) => this.#followed.has(host))
    if (isNew) await saveAddresses(this.#file, current)
    this.#isResolving = false
    if (this.#isStopped) return
    const isComplete = [...this.#followed].every((host) => this.#found.has(host))
    this.#timer = setTimeout(() => void this.#resolveAll(), isComplete ? LOOKUP_REFRESH_MS : LOOKUP_RETRY_MS)
    this.#timer.unref()
  }
}
