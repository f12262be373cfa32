/** The peers' configured addresses, and the IP addresses that they resolve to. */
import { lookup } from 'node:dns/promises'
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { replaceContent } from '../../lib/disk/files.ts'
import type { NodeId } from '../protocol/ids.ts'
import type { Address } from '../protocol/membership.ts'

export interface Peer {
  readonly node: NodeId
  readonly addresses: readonly Address[]
}

export interface PeerAddresses {
  /** Replaces all peers. */
  readonly set: (peers: readonly Peer[]) => void
  readonly of: (node: NodeId) => readonly Address[] | undefined
  /** Undefined for a name that is not resolved yet. */
  readonly numberOf: (host: string) => string | undefined
  /** The node's current IP addresses, without ports. */
  readonly numbersOf: (node: NodeId) => readonly string[]
  readonly isOfPeer: (address: string) => boolean
  readonly stop: () => void
}

const KNOWN_FOR_MS = 1_000
const NONE_KNOWN: { readonly atMs: number; readonly numbers: ReadonlySet<string> } = { atMs: -Infinity, numbers: new Set() }

export function createPeerAddresses(own: NodeId, clock: () => number, namesFile?: string): PeerAddresses {
  const names = createHostNames({ file: namesFile })
  let peers: ReadonlyMap<NodeId, readonly Address[]> = new Map()
  let known = NONE_KNOWN
  const numbersOf = (node: NodeId): readonly string[] => (peers.get(node) ?? []).flatMap(({ host }) => names.addressOf(host) ?? [])
  return {
    set: (next) => {
      peers = new Map(next.filter(({ node }) => node !== own).map(({ node, addresses }) => [node, addresses]))
      known = NONE_KNOWN
      names.follow([...peers.values()].flatMap((addresses) => addresses.map(({ host }) => host)))
    },
    of: (node) => peers.get(node),
    numberOf: names.addressOf,
    numbersOf,
    isOfPeer: (address) => {
      const nowMs = clock()
      // Rebuilt periodically, because a name's address can change.
      if (nowMs - known.atMs > KNOWN_FOR_MS) known = { atMs: nowMs, numbers: new Set([...peers.keys()].flatMap((node) => numbersOf(node))) }
      return known.numbers.has(address)
    },
    stop: names.stop,
  }
}

// Resolves heartbeat host names in the background. Lookups run one at a time, because they share threads with disk I/O. The last answers
// are kept in a file, because a cluster's DNS starts after its agents.

export interface HostNames {
  /** The address of a host; undefined: not known yet. Never waits. */
  readonly addressOf: (host: string) => string | undefined
  /** Sets the names to resolve periodically. */
  readonly follow: (hosts: readonly string[]) => void
  readonly stop: () => void
}

const LOOKUP_REFRESH_MS = 30_000
const LOOKUP_RETRY_MS = 2_000

export interface HostNamesOptions {
  /** Where the last answers are kept. */
  readonly file?: string | undefined
  readonly find?: (host: string) => Promise<string>
}

/** The saved addresses by host name. A missing or unreadable file counts as empty. */
export function readAddresses(file: string | undefined): Map<string, string> {
  try {
    const saved: unknown = file === undefined ? {} : JSON.parse(readFileSync(file, 'utf8'))
    const entries = typeof saved === 'object' && saved !== null ? Object.entries(saved) : []
    return new Map(entries.filter(([, address]) => typeof address === 'string' && isIP(address) !== 0))
  } catch {
    return new Map()
  }
}

/** Best effort. The file matters only after a start without DNS. */
export async function saveAddresses(file: string | undefined, addresses: readonly (readonly [string, string])[]): Promise<void> {
  if (file !== undefined) await replaceContent(file, JSON.stringify(Object.fromEntries(addresses)), 0o600).catch(() => undefined)
}

export function createHostNames({ file, find = async (host) => (await lookup(host)).address }: HostNamesOptions = {}): HostNames {
  const found = readAddresses(file)
  let followed: ReadonlySet<string> = new Set()
  let timer: NodeJS.Timeout | undefined
  let isResolving = false
  let isStopped = false

  const resolveAll = async (): Promise<void> => {
    clearTimeout(timer)
    if (isResolving || isStopped || followed.size === 0) return
    isResolving = true
    let isNew = false
    for (const host of followed) {
      const address = await find(host).catch(() => undefined)
      if (address === undefined || found.get(host) === address) continue
      found.set(host, address)
      isNew = true
    }
    const current = [...found].filter(([host]) => followed.has(host))
    if (isNew) await saveAddresses(file, current)
    isResolving = false
    if (isStopped) return
    const isComplete = [...followed].every((host) => found.has(host))
    timer = setTimeout(() => void resolveAll(), isComplete ? LOOKUP_REFRESH_MS : LOOKUP_RETRY_MS)
    timer.unref()
  }

  return {
    addressOf: (host) => (isIP(host) === 0 ? found.get(host) : host),
    follow: (hosts) => {
      const names = new Set(hosts.filter((host) => isIP(host) === 0))
      const hasNew = [...names].some((host) => !followed.has(host))
      followed = names
      if (hasNew) void resolveAll()
    },
    stop: () => {
      isStopped = true
      clearTimeout(timer)
    },
  }
}
