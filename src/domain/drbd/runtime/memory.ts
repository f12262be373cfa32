/** Holds the state of the replicas, and persists it. Adapter shell. */
import type { DurableStore } from '../../../lib/disk/durable-store.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { DrbdCommand } from '../commands.ts'
import { distrustAll, marksAfter, marksBefore } from '../replicas/stored-changes.ts'
import type { KeptReplicas } from '../replicas/stored-replicas.ts'

/** Without its record, the next process would never turn that protection back on. */
const lacksRecord = ({ unlocked, quorum }: KeptReplicas, command: DrbdCommand): boolean =>
  command.kind === 'unlock'
    ? unlocked.get(command.resource)?.has(command.peer) !== true
    : command.kind === 'quorum-off' && !quorum.has(command.resource)

export class Memory {
  /** Counts the changes that needed a write. */
  writes = 0
  readonly #store: DurableStore<KeptReplicas>
  readonly #log: Log
  #kept: KeptReplicas
  #saved: KeptReplicas
  #isFailing = false

  constructor(first: KeptReplicas, store: DurableStore<KeptReplicas>, log: Log) {
    this.#kept = first
    this.#saved = first
    this.#store = store
    this.#log = log
  }

  current(): KeptReplicas {
    return this.#kept
  }

  /** Only some changes need a write. */
  remember(memory: KeptReplicas['memory'], isWriteRequired: boolean): void {
    if (isWriteRequired) void this.change({ memory })
    else this.#kept = { ...this.#kept, memory }
  }

  /** Only a pause needs a write of its own. Other changes are saved with the loss or the takeover that causes them. */
  setFrozen(frozen: KeptReplicas['frozen']): void {
    if ([...this.#kept.frozen.values(), ...frozen.values()].some(({ isPaused }) => isPaused)) void this.change({ frozen })
    else this.#kept = { ...this.#kept, frozen }
  }

  /** A failed write is logged, and does not reject. */
  change(fields: Partial<KeptReplicas>): Promise<void> {
    return this.#save({ ...this.#kept, ...fields }).catch((error: unknown) => {
      if (!this.#isFailing) this.#log.error({ error }, 'the state of the replicas could not be saved')
      this.#isFailing = true
    })
  }

  /** Persists what is needed to undo the command. Resolves to whether the command may run. */
  async beforeCommand(command: DrbdCommand): Promise<boolean> {
    const fields = marksBefore(this.#kept, command)
    if (fields || lacksRecord(this.#saved, command)) await this.change(fields ?? {})
    return !lacksRecord(this.#saved, command)
  }

  /** Called after a command succeeded. */
  async afterCommand(command: DrbdCommand): Promise<void> {
    if (command.kind === 'resume-io') this.setFrozen(new Map([...this.#kept.frozen].filter(([name]) => name !== command.resource)))
    const fields = marksAfter(this.#kept, command)
    if (fields) await this.change(fields)
  }

  /** Rejects if it cannot be written. */
  distrustAll(): Promise<void> {
    return this.#save(distrustAll(this.#kept))
  }

  async #save(value: KeptReplicas): Promise<void> {
    this.#kept = value
    this.writes += 1
    await this.#store.save(value)
    this.#saved = value
    this.#isFailing = false
  }
}
