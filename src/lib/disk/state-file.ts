/**
 * The bytes of a durable file: one header line, then JSON. Pure.
 *
 *     roomfence-state 1 GENERATION LENGTH SHA256\n{...}
 *
 * GENERATION counts the saves, LENGTH is that of the JSON in bytes, SHA256 (hexadecimal) is over `GENERATION LENGTH\n` and the JSON.
 */
import { createHash } from 'node:crypto'
import { parseJson } from '../kubernetes/reading.ts'

const MAGIC = 'roomfence-state'
const FORMAT = '1'

const checksum = (generation: number, body: Buffer): string =>
  createHash('sha256').update(`${generation} ${body.length}\n`).update(body).digest('hex')

export function encodeStateFile(generation: number, value: unknown): Buffer {
  const body = Buffer.from(JSON.stringify(value), 'utf8')
  return Buffer.concat([Buffer.from(`${MAGIC} ${FORMAT} ${generation} ${body.length} ${checksum(generation, body)}\n`), body])
}

export type DecodedStateFile =
  | { readonly isSound: true; readonly generation: number; readonly value: unknown }
  | { readonly isSound: false; readonly reason: string }

/** Never throws: any input gives a value or a reason. */
export function decodeStateFile(bytes: Buffer): DecodedStateFile {
  const torn = (reason: string): DecodedStateFile => ({ isSound: false, reason })
  if (bytes.length === 0) return torn('the file is empty')
  const end = bytes.subarray(0, 200).indexOf(0x0a)
  if (end < 0) return torn('its header line is missing')
  const header = bytes.toString('latin1', 0, end)
  const match = /^roomfence-state (\d{1,4}) (\d{1,15}) (\d{1,10}) ([0-9a-f]{64})$/.exec(header)
  if (!match) return torn('its header line is not one of ours')
  if (match[1] !== FORMAT) return torn(`it has format ${match[1]}, this program reads ${FORMAT}`)
  const body = bytes.subarray(end + 1)
  const generation = Number(match[2])
  if (body.length !== Number(match[3])) return torn(`it should have ${match[3]} bytes after its header and has ${body.length}`)
  // Require the canonical spelling, so that a damaged header such as `007` does not pass.
  if (header !== `${MAGIC} ${FORMAT} ${generation} ${body.length} ${checksum(generation, body)}`) return torn('its checksum does not match')
  const value = parseJson(body.toString('utf8'))
  return value === undefined ? torn('its checksum matches but it holds no JSON') : { isSound: true, generation, value }
}

// Readers for single fields of stored state. Each throws an Error that names the field.

export type Fields = { readonly [field: string]: unknown }

export function fieldsOf(value: unknown, what: string): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Error(`${what} is not a mapping`)
  return value as Fields
}

export function textField(fields: Fields, field: string): string {
  const value = fields[field]
  if (typeof value !== 'string' || value === '') throw new Error(`${field} is not a text`)
  return value
}

export function wholeField(fields: Fields, field: string): number {
  const value = fields[field]
  if (typeof value !== 'number' || !Number.isSafeInteger(value)) throw new Error(`${field} is not a whole number`)
  return value
}

// Errors of the state on disk. Each names the file and a next step.

/**
 * `locked`: another live program holds the directory. `lost`: there was a file and it is gone. `corrupt`: its bytes are not what was written.
 * `invalid`: the bytes are right, their content is not allowed. `no-space`, `denied`, `io`: the operating system refused.
 */
export type DurableErrorCode = 'locked' | 'lost' | 'corrupt' | 'invalid' | 'no-space' | 'denied' | 'io'

export class DurableError extends Error {
  override readonly name = 'DurableError'
  readonly code: DurableErrorCode
  readonly file: string

  constructor(code: DurableErrorCode, file: string, seen: string, nextStep: string, cause?: unknown) {
    super(`${file}: ${seen}. Next step: ${nextStep}`, { cause })
    this.code = code
    this.file = file
  }
}

export const errnoOf = (error: unknown): string | undefined =>
  error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined

const NO_SPACE = new Set(['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE'])
const DENIED = new Set(['EACCES', 'EPERM', 'ENOTDIR', 'EISDIR'])

/** Wraps an operating system error about `file`. */
export function refusedBySystem(file: string, doing: string, cause: unknown): DurableError {
  const errno = errnoOf(cause) ?? String(cause)
  if (NO_SPACE.has(errno))
    return new DurableError('no-space', file, `${doing} failed: ${errno}`, 'free space on its file system; it is tried again', cause)
  if (errno === 'EROFS')
    return new DurableError(
      'denied',
      file,
      `${doing} failed: its file system is read-only`,
      'kernels do this to a disk that fails: see the kernel log, repair or replace it, then restart this agent',
      cause,
    )
  if (DENIED.has(errno)) return new DurableError('denied', file, `${doing} failed: ${errno}`, 'let this user write there', cause)
  return new DurableError(
    'io',
    file,
    `${doing} failed: ${errno}`,
    'check the disk (kernel log, SMART); a node without a sound disk must not vote',
    cause,
  )
}
