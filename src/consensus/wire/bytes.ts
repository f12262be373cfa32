/** Big-endian numbers and short texts, written and read in order. Reading past the end or a bad text ends in `MalformedBytes`. Pure. */

/** Never leaves this folder: the decoder turns it into a refusal. */
export class MalformedBytes extends Error {
  override readonly name = 'MalformedBytes'
}

/** 47 bits: what six bytes hold with a sign. */
const MAX_COUNT = 2 ** 47 - 1

export interface ByteWriter {
  byte(value: number): void
  short(value: number): void
  /** A whole number within 47 bits, sign included. */
  count(value: number): void
  real(value: number): void
  /** At most 255 bytes of UTF-8. */
  text(value: string): void
  raw(value: Uint8Array): void
  bytes(): Buffer
}

/** Large enough for a heartbeat and most other payloads. */
const FIRST_SIZE = 256

export function writer(): ByteWriter {
  let buffer = Buffer.allocUnsafe(FIRST_SIZE)
  let end = 0
  /** Reserves `size` bytes, which the caller must fill. @returns their offset */
  const next = (size: number): number => {
    const at = end
    end += size
    if (end > buffer.length) {
      const larger = Buffer.allocUnsafe(Math.max(end, 2 * buffer.length))
      larger.set(buffer.subarray(0, at))
      buffer = larger
    }
    return at
  }
  const byte = (value: number): void => {
    const at = next(1)
    buffer.writeUInt8(value, at)
  }
  return {
    byte,
    short: (value) => {
      const at = next(2)
      buffer.writeUInt16BE(value, at)
    },
    count: (value) => {
      if (!Number.isSafeInteger(value) || Math.abs(value) > MAX_COUNT) throw new MalformedBytes(`no count: ${value}`)
      const at = next(6)
      buffer.writeIntBE(value, at, 6)
    },
    real: (value) => {
      if (!Number.isFinite(value)) throw new MalformedBytes(`no real number: ${value}`)
      const at = next(8)
      buffer.writeDoubleBE(value, at)
    },
    text: (value) => {
      const size = Buffer.byteLength(value)
      if (size > 255) throw new MalformedBytes(`a text of ${size} bytes`)
      byte(size)
      const at = next(size)
      buffer.write(value, at)
    },
    raw: (value) => {
      const at = next(value.length)
      buffer.set(value, at)
    },
    bytes: () => buffer.subarray(0, end),
  }
}

export interface ByteReader {
  byte(): number
  short(): number
  count(): number
  real(): number
  text(): string
  raw(size: number): Buffer
  rest(): Buffer
  isAtEnd(): boolean
}

const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export function decodedUtf8(bytes: Buffer, from = 0, to = bytes.length): string {
  // Every packet has several names. The lenient decoder needs no view of the bytes, and marks what it cannot decode.
  const text = bytes.toString('utf8', from, to)
  if (!text.includes('\ufffd')) return text
  try {
    return strictUtf8.decode(bytes.subarray(from, to))
  } catch {
    throw new MalformedBytes('no UTF-8')
  }
}

export function reader(bytes: Buffer): ByteReader {
  let at = 0
  /** Consumes `size` bytes. @returns their offset */
  const next = (size: number): number => {
    if (at + size > bytes.length) throw new MalformedBytes('too short')
    at += size
    return at - size
  }
  const byte = (): number => bytes.readUInt8(next(1))
  const raw = (size: number): Buffer => bytes.subarray(next(size), at)
  return {
    byte,
    short: () => bytes.readUInt16BE(next(2)),
    count: () => bytes.readIntBE(next(6), 6),
    real: () => {
      const value = bytes.readDoubleBE(next(8))
      if (!Number.isFinite(value)) throw new MalformedBytes('no finite number')
      return value
    },
    text: () => decodedUtf8(bytes, next(byte()), at),
    raw,
    rest: () => raw(bytes.length - at),
    isAtEnd: () => at === bytes.length,
  }
}
