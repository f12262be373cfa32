/** The `connect` commands that this process has run. */
import type { DrbdCommand } from '../commands.ts'

const CONNECT_RETRY_MS = 5_000
const NOBODY: ReadonlySet<string> = new Set()

export class Connects {
  readonly #triedAtMs = new Map<string, Map<string, number>>()
  readonly #ordered = new Map<string, ReadonlySet<string>>()

  note(command: DrbdCommand, nowMs: number): void {
    const { resource, kind } = command
    if (kind !== 'connect' && kind !== 'disconnect' && kind !== 'disconnect-force') return
    const { peer } = command
    const others = [...this.ordered(resource)].filter((one) => one !== peer)
    this.#ordered.set(resource, new Set(kind === 'connect' ? [...others, peer] : others))
    if (kind === 'connect') this.#triedAtMs.set(resource, new Map(this.#triedAtMs.get(resource)).set(peer, nowMs))
  }

  /** Peers that were connected and not disconnected since. If such a connection is StandAlone, DRBD has refused it. */
  ordered(resource: string): ReadonlySet<string> {
    return this.#ordered.get(resource) ?? NOBODY
  }

  /** Peers that were connected too recently for another attempt. */
  tried(resource: string, nowMs: number): ReadonlySet<string> {
    const peers = this.#triedAtMs.get(resource)
    return peers ? new Set([...peers].filter(([, atMs]) => nowMs - atMs < CONNECT_RETRY_MS).map(([peer]) => peer)) : NOBODY
  }
}
