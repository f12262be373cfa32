/** Typed reading of untrusted JSON from drbdsetup: each failure says which field, what was seen and what is allowed. Pure. */
import { DrbdInputError, type DrbdInputSource } from '../model.ts'

const MAXIMUM_TEXT_LENGTH = 64 * 1024 * 1024
const MAXIMUM_NUMBER = 0xffff_ffff

/** One object of the JSON, with the path that leads to it. */
export class JsonReader {
  readonly path: string
  readonly #source: DrbdInputSource
  readonly #fields: Readonly<Record<string, unknown>>

  constructor(source: DrbdInputSource, value: unknown, path: string) {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new DrbdInputError(source, path, value, 'an object')
    this.path = path
    this.#source = source
    this.#fields = value as Record<string, unknown>
  }

  keys(): readonly string[] {
    return Object.keys(this.#fields)
  }

  has(key: string): boolean {
    return Object.hasOwn(this.#fields, key)
  }

  hasObject(key: string): boolean {
    return this.#fields[key] instanceof Object
  }

  is(key: string, text: string): boolean {
    return this.#fields[key] === text
  }

  text(key: string): string {
    const field = this.#fields[key]
    return typeof field === 'string' && field !== '' ? field : this.#refuse(key, 'a text')
  }

  boolean(key: string): boolean {
    const field = this.#fields[key]
    return typeof field === 'boolean' ? field : this.#refuse(key, 'true or false')
  }

  /** An integer from 0 to 2^32-1. */
  number(key: string): number {
    const field = this.#fields[key]
    const isCount = typeof field === 'number' && Number.isInteger(field) && field >= 0 && field <= MAXIMUM_NUMBER
    return isCount ? field : this.#refuse(key, `a whole number from 0 to ${MAXIMUM_NUMBER}`)
  }

  /** Undefined if the key is missing or not a finite number. drbdsetup may print nan. */
  statistic(key: string): number | undefined {
    const field = this.#fields[key]
    return typeof field === 'number' && Number.isFinite(field) ? field : undefined
  }

  oneOf<const T extends string>(key: string, allowed: readonly T[]): T {
    return allowed[allowed.indexOf(this.#fields[key] as T)] ?? this.#refuse(key, `one of ${allowed.join(', ')}`)
  }

  object(key: string): JsonReader {
    return new JsonReader(this.#source, this.#fields[key], `${this.path}.${key}`)
  }

  /** A missing key reads as empty. */
  objects(key: string): readonly JsonReader[] {
    return this.has(key) ? this.allObjects(key) : []
  }

  /** For keys that are always printed. A missing one means truncated output. */
  allObjects(key: string): readonly JsonReader[] {
    const field = this.#fields[key]
    if (!Array.isArray(field)) return this.#refuse(key, 'an array')
    return field.map((entry: unknown, index) => new JsonReader(this.#source, entry, `${this.path}.${key}[${index}]`))
  }

  #refuse(key: string, allowed: string): never {
    throw new DrbdInputError(this.#source, `${this.path}.${key}`, this.#fields[key], allowed)
  }
}

/** The top-level array of `drbdsetup ... --json`, one reader per resource. */
export function readJsonArray(source: DrbdInputSource, text: string): readonly JsonReader[] {
  if (text.length > MAXIMUM_TEXT_LENGTH)
    throw new DrbdInputError(source, 'the output', `${text.length} characters`, `under ${MAXIMUM_TEXT_LENGTH}`)
  const parsed = parse(source, text)
  if (!Array.isArray(parsed)) throw new DrbdInputError(source, 'the output', text, 'a JSON array of resources')
  return parsed.map((entry: unknown, index) => new JsonReader(source, entry, `[${index}]`))
}

function parse(source: DrbdInputSource, text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (cause) {
    // C's printf writes nan and inf into statistics, which is no JSON. They can only follow a colon outside of strings.
    const repaired = text.replace(/(":\s*)-?(?:nan|inf)(?=\s*[,}])/g, '$1null')
    if (repaired !== text) return parse(source, repaired)
    throw new DrbdInputError(source, 'the output', text, 'valid JSON (cut short, or not from drbdsetup)', cause)
  }
}

/** Rejects duplicates, which would make lookups ambiguous. */
export function refuseTwins<T>(
  source: DrbdInputSource,
  where: string,
  things: readonly T[],
  identity: (thing: T) => string | number,
): readonly T[] {
  const seen = new Set<string | number>()
  for (const thing of things) {
    const id = identity(thing)
    if (seen.has(id)) throw new DrbdInputError(source, where, `twice ${id}`, 'unique')
    seen.add(id)
  }
  return things
}
