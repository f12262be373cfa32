/** Opens the protocol state and the replica memory, each in its own directory. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { type Incarnation, incarnation } from '../../../consensus/protocol/ids.ts'
import type { Durable } from '../../../consensus/protocol/state.ts'
import { type Boot, type KeptReplicas, NO_REPLICAS, parseKeptReplicas, replicasAsJson } from '../../../domain/drbd/volume/state-file.ts'
import { type DurableStore, openDurableStore } from '../../../lib/disk/durable-store.ts'
import { type DurableError } from '../../../lib/disk/state-file.ts'
import { type StoredState, parseStoredState, storedStateAsJson } from './durable.ts'

export interface OpenState {
  readonly store: DurableStore<StoredState>
  readonly replicaStore: DurableStore<KeptReplicas>
  readonly kept: KeptReplicas
  /** Why the replica memory was lost. No replica is trusted until its peer has reconnected. */
  readonly forgotten: DurableError | undefined
  readonly own: Incarnation
  readonly durable: Durable | undefined
}

/** @param onWanted called when another agent tries to open it @throws DurableError: with `corrupt` and `lost`, this node's promises are unknown. */
export async function openState(stateDirectory: string, boot: Boot, onWanted?: () => void): Promise<OpenState> {
  const store = await openDurableStore<StoredState>({
    directory: join(stateDirectory, 'protocol'),
    name: 'protocol',
    parse: parseStoredState,
    asJson: storedStateAsJson,
    ...(onWanted && { onWanted }),
  })
  try {
    const loaded = store.loaded.kind === 'value' ? store.loaded.value : undefined
    const own = loaded?.incarnation ?? incarnation(`i${randomBytes(8).toString('hex')}`)
    if (!loaded) await store.save({ incarnation: own, durable: undefined })
    const replicaStore = await openDurableStore<KeptReplicas>({
      directory: join(stateDirectory, 'replicas'),
      name: 'replicas',
      parse: (value) => parseKeptReplicas(value, boot),
      asJson: (replicas) => replicasAsJson(replicas, boot),
      isReplaceable: true,
    })
    const kept = replicaStore.loaded.kind === 'value' ? replicaStore.loaded.value : NO_REPLICAS
    const forgotten = replicaStore.loaded.kind === 'damaged' ? replicaStore.loaded.error : undefined
    return { store, replicaStore, kept, forgotten, own, durable: loaded?.durable }
  } catch (error) {
    await store.close()
    throw error
  }
}
