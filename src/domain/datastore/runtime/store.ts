/** The stored state of the takeover. It is written before it is acted on. Adapter shell. */
import type { DurableStore } from '../../../lib/disk/durable-store.ts'
import { fieldsOf, wholeField } from '../../../lib/disk/state-file.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { type KeptDatastore, newMemory } from '../takeover.ts'

export type OpenStore = () => Promise<DurableStore<KeptDatastore>>

export interface DatastoreMemory {
  readonly current: () => KeptDatastore
  /** Resolves when it is on disk; rejects when it cannot be written, and then nothing has changed. */
  readonly change: (change: Partial<KeptDatastore>) => Promise<void>
  readonly close: () => Promise<void>
}

/** @throws Error naming the field. */
export function parseKeptDatastore(value: unknown): KeptDatastore {
  const fields = fieldsOf(value, 'datastore')
  return {
    sinceEpoch: wholeField(fields, 'sinceEpoch'),
    newestEpoch: wholeField(fields, 'newestEpoch'),
    settledFence: wholeField(fields, 'settledFence'),
    releasedFence: wholeField(fields, 'releasedFence'),
    approvedFence: wholeField(fields, 'approvedFence'),
    // Absent in files of earlier versions.
    releaseAskedIn: fields['releaseAskedIn'] === undefined ? -1 : wholeField(fields, 'releaseAskedIn'),
  }
}

/**
 * An unreadable file is discarded, which leaves its decisions to an operator. @param epoch the present one. A new memory counts all earlier
 * fences as taken over.
 */
async function openMemory(openStore: OpenStore, epoch: number, log: Log): Promise<DatastoreMemory> {
  const store = await openStore()
  if (store.loaded.kind === 'damaged')
    log.error({ error: store.loaded.error }, 'the datastore’s state file cannot be read, so a takeover may need an operator')
  let kept = store.loaded.kind === 'value' ? store.loaded.value : newMemory(epoch)
  let last: Promise<void> = Promise.resolve()
  const save = async (change: Partial<KeptDatastore>): Promise<void> => {
    const next = { ...kept, ...change }
    await store.save(next)
    kept = next
  }
  return {
    current: () => kept,
    // Changes are serialized, so that none overwrites another.
    change: (change) => (last = last.catch(() => {}).then(async () => save(change))),
    close: async () => store.close(),
  }
}

export interface DatastoreMemories {
  /** Opens the store once. After a failure, the next call tries again. */
  readonly open: (epoch: number) => Promise<DatastoreMemory>
  /** Does nothing before `open`. */
  readonly change: DatastoreMemory['change']
  readonly close: () => Promise<void>
}

export function createMemories(openStore: OpenStore, log: Log): DatastoreMemories {
  let opening: Promise<DatastoreMemory> | undefined
  return {
    open: async (epoch) => {
      opening ??= openMemory(openStore, epoch, log)
      try {
        return await opening
      } catch (error) {
        opening = undefined
        throw error
      }
    },
    change: async (change) => (await opening)?.change(change),
    close: async () => (await opening)?.close(),
  }
}
