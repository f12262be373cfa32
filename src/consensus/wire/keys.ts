/**
 * The heartbeat keys. Their files are read again when they change. A changed Secret reaches the nodes up to 75 s apart, so packets to a peer are signed with
 * the new key only once that peer has used it, and the old key is retired only when all unfenced members have.
 */
import { rmSync, statSync, writeFileSync } from 'node:fs'
import { readSmallFile, stampOf, TooLargeError } from '../../lib/disk/files.ts'
import { messageOf } from '../../lib/problem.ts'
import { type Key, keyOf } from './packet.ts'

const MIN_BYTES = 32
const MAX_BYTES = 4096
const MIN_DISTINCT_BYTES = 8
const POLL_MS = 5000

export class KeyError extends Error {
  override readonly name = 'KeyError'
  readonly code: 'unreadable' | 'too-open' | 'too-short' | 'too-long' | 'too-plain'

  constructor(code: KeyError['code'], file: string, seen: string, allowed: string, cause?: unknown) {
    super(`${file}: saw ${seen}; allowed: ${allowed}`, { cause })
    this.code = code
  }
}

/**
 * Reads the key in `file`. It ignores trailing newlines, which editors and `echo` add.
 *
 * @throws KeyError; its text never holds the key.
 */
export function readKey(file: string): Key {
  let bytes: Buffer
  let mode: number
  try {
    mode = statSync(file).mode
    bytes = readSmallFile(file)
  } catch (cause) {
    if (cause instanceof TooLargeError) throw new KeyError('too-long', file, 'over 1 MiB', `at most ${MAX_BYTES} bytes`)
    throw new KeyError('unreadable', file, (cause as NodeJS.ErrnoException).code ?? 'an error', 'a key file that this user may read', cause)
  }
  if ((mode & 0o007) !== 0)
    throw new KeyError(
      'too-open',
      file,
      `mode ${(mode & 0o777).toString(8)}`,
      'no rights for others: chmod o= (in a Secret volume: defaultMode: 0400)',
    )
  while (bytes.length > 0 && (bytes.at(-1) === 0x0a || bytes.at(-1) === 0x0d)) bytes = bytes.subarray(0, -1)
  if (bytes.length < MIN_BYTES)
    throw new KeyError('too-short', file, `${bytes.length} bytes`, `at least ${MIN_BYTES} random bytes: openssl rand -base64 48`)
  if (bytes.length > MAX_BYTES) throw new KeyError('too-long', file, `${bytes.length} bytes`, `at most ${MAX_BYTES}`)
  const different = new Set(bytes).size
  if (different < MIN_DISTINCT_BYTES)
    throw new KeyError('too-plain', file, `only ${different} different bytes`, 'random bytes: openssl rand -base64 48')
  return keyOf(bytes)
}

export interface KeyFiles {
  readonly file: string
  readonly previousFile?: string
  /** Exists only during a rotation, and between an agent's exit and its successor's start. */
  readonly handOverFile?: string
}

type OnProblem = (problem: string) => void

/** A retired key is still accepted for this long, until every peer has noticed that this node uses the new one. */
const GRACE_MS = 30_000

function attempt<Result>(action: () => Result, fallback: Result, onProblem: OnProblem): Result {
  try {
    return action()
  } catch (error) {
    onProblem(messageOf(error))
    return fallback
  }
}

/** A file that is missing or empty holds no key. */
const optionalKey = (file: string | undefined): readonly Key[] =>
  file === undefined || (statSync(file, { throwIfNoEntry: false })?.size ?? 0) === 0 ? [] : [readKey(file)]

/** Without a key, it removes the file. */
function saveForSuccessor({ handOverFile }: KeyFiles, key: Key | undefined): void {
  if (handOverFile === undefined) return
  if (key) writeFileSync(handOverFile, key.secret.export(), { mode: 0o600 })
  else rmSync(handOverFile, { force: true })
}

/**
 * @param onProblem is told why a key file cannot be used; the text never contains a key.
 * @throws KeyError if the current key cannot be read at start.
 */
export class KeyRing {
  readonly #files: KeyFiles
  readonly #onProblem: OnProblem
  readonly #clock: () => number
  readonly #usedBy = new Map<string, number>()
  readonly #timer: NodeJS.Timeout
  #newest: Key
  #previous: readonly Key[]
  /** Keys that some member may still need, the oldest first. */
  #old: Key[]
  #retired: readonly { readonly key: Key; readonly untilMs: number }[] = []
  #stamp: string

  constructor(files: KeyFiles, onProblem: OnProblem, clock: () => number = () => performance.now()) {
    this.#files = files
    this.#onProblem = onProblem
    this.#clock = clock
    this.#newest = readKey(files.file)
    this.#previous = attempt(() => optionalKey(files.previousFile), [], onProblem)
    this.#old = attempt(() => optionalKey(files.handOverFile), [], onProblem).filter(({ id }) => id !== this.#newest.id)
    this.#stamp = stampOfKeys(files)
    this.#save()
    this.#timer = setInterval(() => {
      if (stampOfKeys(files) !== this.#stamp) this.reload()
    }, POLL_MS)
    this.#timer.unref()
  }

  /** The key that signs packets to `peer`. Without a peer, the newest key. */
  current(peer?: string): Key {
    const used = peer === undefined ? this.#newest.id : this.#usedBy.get(peer)
    return used === this.#newest.id ? this.#newest : (this.#old.find(({ id }) => id === used) ?? this.#old[0] ?? this.#newest)
  }

  /** All keys that verify a packet, the newest first. */
  accepted(): readonly Key[] {
    return [
      this.#newest,
      ...this.#previous,
      ...this.#old,
      ...this.#retired.flatMap(({ key, untilMs }) => (untilMs > this.#clock() ? [key] : [])),
    ]
  }

  /** Records that an authentic packet of `peer` was signed with this key. */
  onUsed(peer: string, keyId: number): void {
    if (this.#usedBy.get(peer) !== this.#newest.id) this.#usedBy.set(peer, keyId)
  }

  /** Retires the old keys if all these members have used the newest one. Returns those that have not. */
  settle(members: readonly string[]): readonly string[] {
    if (this.#old.length === 0) return []
    const behind = members.filter((member) => this.#usedBy.get(member) !== this.#newest.id)
    if (behind.length > 0) return behind
    this.#retire(this.#old.splice(0))
    this.#save()
    return []
  }

  /** Leaves the key that all members know to the next agent, which may start with a Secret that they do not have yet. */
  handOver(): void {
    this.#save(this.#old[0] ?? this.#newest)
  }

  /** Reads the files again. A file that cannot be read is reported, and changes nothing. */
  reload(): void {
    const before = { newest: this.#newest, previous: this.#previous }
    this.#stamp = stampOfKeys(this.#files)
    this.#newest = attempt(() => readKey(this.#files.file), this.#newest, this.#onProblem)
    this.#previous = attempt(() => optionalKey(this.#files.previousFile), this.#previous, this.#onProblem)
    this.#old = [...this.#old, before.newest].filter(({ id }) => id !== this.#newest.id)
    this.#retire(before.previous.filter(({ id }) => id !== this.#previous[0]?.id))
    this.#save()
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  #retire(keys: readonly Key[]): void {
    this.#retired = [
      ...this.#retired.filter(({ untilMs }) => untilMs > this.#clock()),
      ...keys.map((key) => ({ key, untilMs: this.#clock() + GRACE_MS })),
    ]
  }

  #save(key = this.#old[0]): void {
    attempt(() => saveForSuccessor(this.#files, key), undefined, this.#onProblem)
  }
}

const stampOfKeys = ({ file, previousFile }: KeyFiles): string => stampOf(previousFile === undefined ? [file] : [file, previousFile])
