/** Fault injection for the API server. It is not reachable over the network. */
import type { Snapshot, Store } from './store.ts'

export interface Fault {
  /** Waits before each answer. */
  readonly latencyMs?: number
  /** Answers every request with this, before it has any effect. */
  readonly answer?: { readonly status: 429 | 500 | 503; readonly retryAfterSeconds?: number }
  /** Accepts requests and never answers. */
  readonly isHanging?: boolean
  /** Which requests it concerns; by default all. */
  readonly appliesTo?: (request: { readonly method: string; readonly path: string; readonly userName: string }) => boolean
}

export interface Faults {
  /** Replaces the active faults. Call it without arguments to clear them. */
  set(...faults: readonly Fault[]): void
  current(): readonly Fault[]
  /** Refuses connections and drops the open ones, until `accept`. */
  refuse(): Promise<void>
  accept(): Promise<void>
  /** Drops the open connections, watches among them; new ones are accepted. */
  dropConnections(): void
  /** Reads and watches show the store as it is now, whatever is written from now on (a stale replica), until `thaw`. */
  freeze(): void
  thaw(): void
  isFrozen(): boolean
  /** Watches from before now are answered with 410. */
  compact(): void
  snapshot(): Snapshot
  /** Puts an older state of the store back and drops all connections, as an etcd restored from a backup does. */
  rollback(snapshot: Snapshot): void
}

/** The controls with which faults open and close the server's listener. */
export interface Listener {
  close(): Promise<void>
  open(): Promise<void>
  dropConnections(): void
  thawed(): void
}

export interface FaultState extends Faults {
  /** What reads show: the frozen state, or undefined for the live one. */
  frozen(): Snapshot | undefined
}

export function createFaults(store: Store, listener: Listener): FaultState {
  let faults: readonly Fault[] = []
  let frozen: Snapshot | undefined
  return {
    set(...next) {
      faults = next
    },
    current: () => faults,
    refuse: () => listener.close(),
    accept: () => listener.open(),
    dropConnections: () => listener.dropConnections(),
    freeze() {
      frozen ??= store.snapshot()
    },
    thaw() {
      frozen = undefined
      listener.thawed()
    },
    isFrozen: () => frozen !== undefined,
    frozen: () => frozen,
    compact: () => store.history.compact(store.version()),
    snapshot: () => store.snapshot(),
    rollback(snapshot) {
      // Drop the watches first: a real server that restarts from a backup sends them nothing.
      listener.dropConnections()
      store.rollback(snapshot)
    },
  }
}
