/** Holds the state of the replicas, and persists it. Adapter shell. */
import type { DurableStore } from '../../../disk/durable-store.ts'
import type { DrbdCommand } from '../commands.ts'
import type { Log } from '../../../observe/log.ts'
import { distrustAll, marksAfter, marksBefore } from '../replicas/kept.ts'
import type { KeptReplicas } from '../replicas/kept-replicas.ts'

export interface Memory {
  readonly current: () => KeptReplicas
  /** Only some changes need a write. */
  readonly remember: (memory: KeptReplicas['memory'], isWriteRequired: boolean) => void
  /** A failed write is logged, and does not reject. */
  readonly change: (change: Partial<KeptReplicas>) => Promise<void>
  /** Persists what is needed to undo the command. */
  readonly beforeCommand: (command: DrbdCommand) => Promise<void>
  /** Called after a command succeeded. */
  readonly afterCommand: (command: DrbdCommand) => Promise<void>
  /** Rejects when it cannot be written. */
  readonly distrustAll: () => Promise<void>
  readonly stop: () => Promise<void>
}

export function createMemory(first: KeptReplicas, store: DurableStore<KeptReplicas>, log: Log): Memory {
  let kept = first
  const change = async (fields: Partial<KeptReplicas>): Promise<void> => {
    kept = { ...kept, ...fields }
    await store.save(kept).catch((error: unknown) => log.error({ error }, 'the state of the replicas could not be saved'))
  }
  return {
    current: () => kept,
    remember: (memory, isWriteRequired) => {
      if (isWriteRequired) void change({ memory })
      else kept = { ...kept, memory }
    },
    change,
    beforeCommand: async (command) => {
      const fields = marksBefore(kept, command)
      if (fields) await change(fields)
    },
    afterCommand: async (command) => {
      const fields = marksAfter(kept, command)
      if (fields) await change(fields)
    },
    distrustAll: async () => {
      kept = distrustAll(kept)
      await store.save(kept)
    },
    stop: async () => store.close(),
  }
}
