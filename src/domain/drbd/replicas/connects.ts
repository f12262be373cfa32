/** The `connect` commands that this process has run. */
import type { DrbdCommand } from '../commands.ts'

const CONNECT_RETRY_MS = 5_000

export interface Connects {
  readonly note: (command: DrbdCommand, nowMs: number) => void
  /** Peers that were connected too recently for another attempt. */
  readonly tried: (resource: string, nowMs: number) => ReadonlySet<string>
  /** Peers that were connected and not disconnected since. If such a connection is StandAlone, DRBD has refused it. */
  readonly ordered: (resource: string) => ReadonlySet<string>
}

const NOBODY: ReadonlySet<string> = new Set()

export function createConnects(): Connects {
  const triedAtMs = new Map<string, Map<string, number>>()
  const ordered = new Map<string, ReadonlySet<string>>()
  return {
    note: (command, nowMs) => {
      const { resource, kind } = command
      if (kind !== 'connect' && kind !== 'disconnect' && kind !== 'disconnect-force') return
      const { peer } = command
      const others = [...(ordered.get(resource) ?? [])].filter((one) => one !== peer)
      ordered.set(resource, new Set(kind === 'connect' ? [...others, peer] : others))
      if (kind !== 'connect') return
      triedAtMs.set(resource, new Map(triedAtMs.get(resource)).set(peer, nowMs))
    },
    ordered: (resource) => ordered.get(resource) ?? NOBODY,
    tried: (resource, nowMs) => {
      const peers = triedAtMs.get(resource)
      if (peers === undefined) return NOBODY
      return new Set([...peers].filter(([, atMs]) => nowMs - atMs < CONNECT_RETRY_MS).map(([peer]) => peer))
    },
  }
}
