/** The register inside the bundled witness. Writes are serialised, and reads and writes return only data that is durably on disk. */
import { type DurableStore, openDurableStore } from '../../lib/disk/durable-store.ts'
import { DurableError } from '../../lib/disk/state-file.ts'
import type { Epoch, NodeId } from '../protocol/ids.ts'
import { memberOf, type Membership } from '../protocol/membership.ts'
import type { Register, WitnessMemory } from '../protocol/messages.ts'
import { parseRegister } from '../wire/membership-schema.ts'
import { countsAsAck, type Reader } from './register.ts'

type WriteResult =
  | { readonly kind: 'written'; readonly version: number }
  | { readonly kind: 'conflict'; readonly register: Register }
  | { readonly kind: 'none' }
  /** The write is not valid for this register. */
  | { readonly kind: 'refused'; readonly reason: string }
  | { readonly kind: 'busy' }
  | { readonly kind: 'failed'; readonly error: DurableError }

const MAX_WAITING = 64

function whyNoSuccessor(before: Membership, after: Membership): string | undefined {
  if (after.clusterId !== before.clusterId)
    return `this is the register of cluster ${before.clusterId}, not of ${after.clusterId}: each cluster has a witness of its own`
  if (after.epoch < before.epoch) return `epoch ${after.epoch} comes before epoch ${before.epoch}, which this register has`
  return undefined
}

export class RegisterStore {
  readonly #store: DurableStore<Register>
  readonly #clock: () => number
  readonly #startedAtMs: number
  readonly #ackedAt = new Map<NodeId, { readonly reader: Reader; readonly epoch: Epoch; readonly atMs: number }>()
  #current: Register | undefined
  #failure: DurableError | undefined
  #waiting = 0
  #last: Promise<unknown> = Promise.resolve()

  private constructor(store: DurableStore<Register>, clock: () => number) {
    this.#store = store
    this.#clock = clock
    this.#startedAtMs = clock()
    this.#current = store.loaded.kind === 'value' ? store.loaded.value : undefined
  }

  /** @throws DurableError when the state is damaged, lost or locked by another program. */
  static async open(directory: string, clock: () => number): Promise<RegisterStore> {
    return new RegisterStore(await openDurableStore({ directory, name: 'register', parse: parseRegister }), clock)
  }

  /** Undefined: genesis has not been made. */
  current(): Register | undefined {
    return this.#current
  }

  /** Whether this read is an ack; it is remembered if so. */
  countRead(register: Register, reader: Reader, epoch: Epoch, digest: string): boolean {
    if (!countsAsAck(register, reader, epoch, digest)) return false
    this.#ackedAt.set(reader.node, { reader, epoch, atMs: this.#clock() })
    return true
  }

  /** `expected`: the version that is to be replaced, or 'none' where there must not be a register yet. */
  async write(expected: number | 'none', proposed: Omit<Register, 'version'>): Promise<WriteResult> {
    if (this.#waiting >= MAX_WAITING) return { kind: 'busy' }
    this.#waiting += 1
    const result = this.#last.then(() => this.#swap(expected, proposed))
    this.#last = result.catch(() => undefined)
    try {
      return await result
    } finally {
      this.#waiting -= 1
    }
  }

  memory(): WitnessMemory {
    const nowMs = this.#clock()
    return {
      acks: [...this.#ackedAt.values()].map(({ reader, epoch, atMs }) => ({ ...reader, epoch, agoMs: nowMs - atMs })),
      startedAgoMs: nowMs - this.#startedAtMs,
    }
  }

  /** Set after a write failed partway. The disk's content is then unknown, so nothing more is served. */
  failure(): DurableError | undefined {
    return this.#failure
  }

  async close(): Promise<void> {
    await this.#last
    await this.#store.close()
  }

  async #swap(expected: number | 'none', proposed: Omit<Register, 'version'>): Promise<WriteResult> {
    if (this.#failure) return { kind: 'failed', error: this.#failure }
    if (this.#current === undefined) {
      if (expected !== 'none') return { kind: 'none' }
    } else if (this.#current.version !== expected) return { kind: 'conflict', register: this.#current }
    const { incarnation, membership, accepted } = proposed
    const reason = this.#current && whyNoSuccessor(this.#current.membership, membership)
    if (reason !== undefined) return { kind: 'refused', reason }
    const next: Register = { incarnation, version: (this.#current?.version ?? 0) + 1, membership, accepted }
    try {
      await this.#store.save(next)
    } catch (error) {
      if (!(error instanceof DurableError)) throw error
      if (error.code !== 'no-space') this.#failure = error
      return { kind: 'failed', error }
    }
    this.#current = next
    // The membership bounds this map. An ack to an earlier incarnation still counts after a fenced node loses its disk.
    for (const node of this.#ackedAt.keys()) if (!memberOf(membership, node)) this.#ackedAt.delete(node)
    return { kind: 'written', version: next.version }
  }
}
