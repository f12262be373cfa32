import { link, mkdir, readFile, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { messageOf } from '../problem.ts'
import { type DirectoryLock, lockDirectory } from './directory-lock.ts'
import { type Disk, exists, realDisk, syncPath } from './files.ts'
import { decodeStateFile, DurableError, type DurableErrorCode, encodeStateFile, errnoOf, refusedBySystem } from './state-file.ts'

/** `empty`: no value was ever saved. `damaged`: the value is unreadable, and `isReplaceable` allows overwriting it. */
export type Loaded<T> =
  | { readonly kind: 'empty' }
  | { readonly kind: 'damaged'; readonly error: DurableError }
  | { readonly kind: 'value'; readonly value: T; readonly generation: number }

export interface DurableStore<T> {
  /** What was on disk when the store was opened. */
  readonly loaded: Loaded<T>
  /**
   * Resolves when this value or a later one is durable. During a write only the newest value waits, so a slow disk builds no backlog. After
   * a DurableError, a complete value is still on disk and a retry is safe.
   */
  save(value: T): Promise<void>
  /** Waits for pending saves and releases the lock. */
  close(): Promise<void>
}

const isPresent = (file: string): Promise<boolean> =>
  exists(file).catch((cause: unknown) => Promise.reject(refusedBySystem(file, 'looking for the file', cause)))

async function writeSynced(file: string, bytes: Buffer, disk: Disk): Promise<void> {
  const handle = await disk.open(file, 'w', 0o600)
  try {
    await handle.writeFile(bytes)
    await handle.sync()
  } finally {
    await handle.close()
  }
}

function ignoreMissing(cause: unknown): void {
  if (errnoOf(cause) !== 'ENOENT') throw cause
}

async function keepPrevious({ state, previous }: ReturnType<typeof filesOf>): Promise<void> {
  await unlink(previous).catch(ignoreMissing)
  await link(state, previous).catch(ignoreMissing)
}

const BACKUP_IS_NO_WAY =
  'do not restore a backup or NAME.previous: it lacks promises that were made since. Move the directory away and start again; this node then comes back as a new incarnation'

async function loadFrom<T>(options: DurableOptions<T>): Promise<Loaded<T>> {
  const files = filesOf(options)
  let bytes: Buffer
  try {
    bytes = await readFile(files.state)
  } catch (cause) {
    if (errnoOf(cause) !== 'ENOENT') throw refusedBySystem(files.state, 'reading the state', cause)
    for (const trace of [files.exists, files.previous])
      if (await isPresent(trace))
        throw new DurableError('lost', files.state, `it is gone, but ${trace} shows that it was there`, BACKUP_IS_NO_WAY)
    return { kind: 'empty' }
  }
  const record = decodeStateFile(bytes)
  if (!record.isSound) throw new DurableError('corrupt', files.state, record.reason, BACKUP_IS_NO_WAY)
  try {
    return { kind: 'value', value: options.parse(record.value), generation: record.generation }
  } catch (cause) {
    const reason = messageOf(cause)
    throw new DurableError(
      'invalid',
      files.state,
      `its content is not allowed: ${reason}`,
      'run the version of roomfence that wrote it',
      cause,
    )
  }
}

function filesOf({ directory, name }: { readonly directory: string; readonly name: string }) {
  const at = (ending: string) => join(directory, `${name}.${ending}`)
  return { state: at('state'), previous: at('previous'), exists: at('exists'), aside: at('new') }
}

export interface DurableOptions<T> {
  /** Created with owner-only access if it is missing. */
  readonly directory: string
  readonly name: string
  /** Throws if the JSON is invalid. */
  readonly parse: (value: unknown) => T
  /** Needed for values that are not plain JSON. */
  readonly asJson?: (value: T) => unknown
  /** The value contains no promise, so an unreadable file is reported as `damaged` instead of an error. */
  readonly isReplaceable?: boolean
  /** Called when another process tries to open the store. */
  readonly onWanted?: () => void
  readonly disk?: Disk
}

const UNREADABLE: ReadonlySet<DurableErrorCode> = new Set(['lost', 'corrupt', 'invalid'])

/** @throws DurableError */
export async function openDurableStore<T>(options: DurableOptions<T>): Promise<DurableStore<T>> {
  const { directory } = options
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 })
  } catch (cause) {
    throw refusedBySystem(directory, 'making the directory', cause)
  }
  const lock = await lockDirectory(directory, options.onWanted)
  try {
    const loaded = await loadFrom(options).catch((error: unknown): Loaded<T> => {
      if (options.isReplaceable === true && error instanceof DurableError && UNREADABLE.has(error.code)) return { kind: 'damaged', error }
      throw error
    })
    return new FileStore(options, loaded, lock)
  } catch (cause) {
    await lock.release()
    throw cause
  }
}

class FileStore<T> implements DurableStore<T> {
  readonly loaded: Loaded<T>
  readonly #options: DurableOptions<T>
  readonly #lock: DirectoryLock
  #generation: number
  #isMarked = false
  #isClosed = false
  #last: Promise<void> = Promise.resolve()
  #waiting: { value: T; readonly saved: Promise<void> } | undefined

  constructor(options: DurableOptions<T>, loaded: Loaded<T>, lock: DirectoryLock) {
    this.#options = options
    this.#lock = lock
    this.loaded = loaded
    this.#generation = this.loaded.kind === 'value' ? this.loaded.generation : 0
  }

  save(value: T): Promise<void> {
    if (this.#isClosed)
      return Promise.reject(new DurableError('io', filesOf(this.#options).state, 'the store is closed', 'save before closing it'))
    if (this.#waiting !== undefined) {
      this.#waiting.value = value
      return this.#waiting.saved
    }
    const saved = this.#last.then(() => {
      const newest = this.#waiting?.value ?? value
      this.#waiting = undefined
      return this.#write(newest)
    })
    this.#waiting = { value, saved }
    this.#last = saved.catch(() => undefined)
    return saved
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await this.#last
    await this.#lock.release()
  }

  async #write(value: T): Promise<void> {
    const { asJson = (same) => same, disk = realDisk, directory } = this.#options
    const files = filesOf(this.#options)
    const bytes = encodeStateFile(this.#generation + 1, asJson(value))
    try {
      // Each step waits for a turn of the event loop, and those are long during a failover. So independent steps overlap.
      const steps = await Promise.allSettled([writeSynced(files.aside, bytes, disk), keepPrevious(files)])
      for (const step of steps) if (step.status === 'rejected') throw step.reason
      await disk.rename(files.aside, files.state)
      this.#generation += 1
      if (!this.#isMarked) {
        // Written after the first value, so that a crash in between does not look like lost state.
        await writeSynced(files.exists, Buffer.from('There was a state in this directory: where it is missing, it was lost.\n'), disk)
      }
      await syncPath(directory, disk)
      this.#isMarked = true
    } catch (cause) {
      throw refusedBySystem(files.state, 'saving the state', cause)
    }
  }
}
