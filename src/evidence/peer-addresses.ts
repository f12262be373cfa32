/** The peers' configured addresses, and the IP addresses that they resolve to. */
import type { NodeId } from '../protocol/ids.ts'
import type { Address } from '../protocol/membership.ts'
import { createHostNames } from './host-names.ts'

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
