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

export interface RegisterStore {
  /** Undefined: genesis has not been made. */
  current(): Register | undefined
  /** Whether this read is an ack; it is remembered if so. */
  countRead(register: Register, reader: Reader, epoch: Epoch, digest: string): boolean
  /** `expected`: the version that is to be replaced, or 'none' where there must not be a register yet. */
  write(expected: number | 'none', proposed: Omit<Register, 'version'>): Promise<WriteResult>
  memory(): WitnessMemory
  /** Set after a write failed partway. The disk's content is then unknown, so nothing more is served. */
  failure(): DurableError | undefined
  close(): Promise<void>
}

const MAX_WAITING = 64

function whyNoSuccessor(before: Membership, after: Membership): string | undefined {
  if (after.clusterId !== before.clusterId)
    return `this is the register of cluster ${before.clusterId}, not of ${after.clusterId}: each cluster has a witness of its own`
  if (after.epoch < before.epoch) return `epoch ${after.epoch} comes before epoch ${before.epoch}, which this register has`
  return undefined
}

/** @throws DurableError when the state is damaged, lost or locked by another program. */
export async function openRegisterStore(directory: string, clock: () => number): Promise<RegisterStore> {
  const store: DurableStore<Register> = await openDurableStore({ directory, name: 'register', parse: parseRegister })
  const startedAtMs = clock()
  const ackedAt = new Map<NodeId, { readonly reader: Reader; readonly epoch: Epoch; readonly atMs: number }>()
  let current = store.loaded.kind === 'value' ? store.loaded.value : undefined
  let failure: DurableError | undefined
  let waiting = 0
  let last: Promise<unknown> = Promise.resolve()

  async function write(expected: number | 'none', proposed: Omit<Register, 'version'>): Promise<WriteResult> {
    if (failure) return { kind: 'failed', error: failure }
    if (current === undefined) {
      if (expected !== 'none') return { kind: 'none' }
    } else if (current.version !== expected) return { kind: 'conflict', register: current }
    const { incarnation, membership, accepted } = proposed
    const reason = current && whyNoSuccessor(current.membership, membership)
    if (reason !== undefined) return { kind: 'refused', reason }
    const next: Register = { incarnation, version: (current?.version ?? 0) + 1, membership, accepted }
    try {
      await store.save(next)
    } catch (error) {
      if (!(error instanceof DurableError)) throw error
      if (error.code !== 'no-space') failure = error
      return { kind: 'failed', error }
    }
    current = next
    // The membership bounds this map. An ack to an earlier incarnation still counts after a fenced node loses its disk.
    for (const node of ackedAt.keys()) if (!memberOf(membership, node)) ackedAt.delete(node)
    return { kind: 'written', version: next.version }
  }

  return {
    current: () => current,
    countRead(register, reader, epoch, digest) {
      if (!countsAsAck(register, reader, epoch, digest)) return false
      ackedAt.set(reader.node, { reader, epoch, atMs: clock() })
      return true
    },
    async write(expected, proposed) {
      if (waiting >= MAX_WAITING) return { kind: 'busy' }
      waiting += 1
      const result = last.then(() => write(expected, proposed))
      last = result.catch(() => undefined)
      try {
        return await result
      } finally {
        waiting -= 1
      }
    },
    memory() {
      const nowMs = clock()
      return {
        acks: [...ackedAt.values()].map(({ reader, epoch, atMs }) => ({ ...reader, epoch, agoMs: nowMs - atMs })),
        startedAgoMs: nowMs - startedAtMs,
      }
    },
    failure: () => failure,
    async close() {
      await last
      await store.close()
    },
  }
}
