/** Holds the state of the replicas, and persists it. Adapter shell. */
import type { DurableStore } from '../../../lib/disk/durable-store.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { DrbdCommand } from '../commands.ts'
import { distrustAll, marksAfter, marksBefore } from '../replicas/stored-changes.ts'
import type { KeptReplicas } from '../replicas/stored-replicas.ts'

export interface Memory {
  readonly current: () => KeptReplicas
  /** Only some changes need a write. */
  readonly remember: (memory: KeptReplicas['memory'], isWriteRequired: boolean) => void
  /** Only a pause needs a write of its own. Other changes are saved with the loss or the takeover that causes them. */
  readonly setFrozen: (frozen: KeptReplicas['frozen']) => void
  /** A failed write is logged, and does not reject. */
  readonly change: (change: Partial<KeptReplicas>) => Promise<void>
  /** Persists what is needed to undo the command. Resolves to whether the command may run. */
  readonly beforeCommand: (command: DrbdCommand) => Promise<boolean>
  /** Called after a command succeeded. */
  readonly afterCommand: (command: DrbdCommand) => Promise<void>
  /** Rejects when it cannot be written. */
  readonly distrustAll: () => Promise<void>
  readonly stop: () => Promise<void>
}

/** Without its record, the next process would never turn that protection back on. */
const lacksRecord = ({ unlocked, quorum }: KeptReplicas, command: DrbdCommand): boolean =>
  command.kind === 'unlock'
    ? unlocked.get(command.resource)?.has(command.peer) !== true
    : command.kind === 'quorum-off' && !quorum.has(command.resource)

export function createMemory(first: KeptReplicas, store: DurableStore<KeptReplicas>, log: Log): Memory {
  let kept = first
  let saved = first
  let isFailing = false
  const save = async (): Promise<void> => {
    const value = kept
    await store.save(value)
    saved = value
    isFailing = false
  }
  const change = (fields: Partial<KeptReplicas>): Promise<void> => {
    kept = { ...kept, ...fields }
    return save().catch((error: unknown) => {
      if (!isFailing) log.error({ error }, 'the state of the replicas could not be saved')
      isFailing = true
    })
  }
  const setFrozen: Memory['setFrozen'] = (frozen) => {
    if ([...kept.frozen.values(), ...frozen.values()].some(({ isPaused }) => isPaused)) void change({ frozen })
    else kept = { ...kept, frozen }
  }
  return {
    setFrozen,
    current: () => kept,
    remember: (memory, isWriteRequired) => {
      if (isWriteRequired) void change({ memory })
      else kept = { ...kept, memory }
    },
    change,
    beforeCommand: async (command) => {
      const fields = marksBefore(kept, command)
      if (fields || lacksRecord(saved, command)) await change(fields ?? {})
      return !lacksRecord(saved, command)
    },
    afterCommand: async (command) => {
      if (command.kind === 'resume-io') setFrozen(new Map([...kept.frozen].filter(([name]) => name !== command.resource)))
      const fields = marksAfter(kept, command)
      if (fields) await change(fields)
    },
    distrustAll: async () => {
      kept = distrustAll(kept)
      await save()
    },
    stop: async () => store.close(),
  }
}
