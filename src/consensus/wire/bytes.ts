/** Big-endian numbers and short texts, written and read in order. Reading past the end or a bad text ends in `MalformedBytes`. Pure. */

/** Never leaves this folder: the decoder turns it into a refusal. */
export class MalformedBytes extends Error {
  override readonly name = 'MalformedBytes'
}

/** 47 bits: what six bytes hold with a sign. */
const MAX_COUNT = 2 ** 47 - 1

/** Large enough for a heartbeat and most other payloads. */
const FIRST_SIZE = 256

export class ByteWriter {
  #buffer = Buffer.allocUnsafe(FIRST_SIZE)
  #end = 0

  byte(value: number): void {
    const at = this.#next(1)
    this.#buffer.writeUInt8(value, at)
  }

  short(value: number): void {
    const at = this.#next(2)
    this.#buffer.writeUInt16BE(value, at)
  }

  /** A whole number within 47 bits, sign included. */
  count(value: number): void {
    if (!Number.isSafeInteger(value) || Math.abs(value) > MAX_COUNT) throw new MalformedBytes(`no count: ${value}`)
    const at = this.#next(6)
    this.#buffer.writeIntBE(value, at, 6)
  }

  real(value: number): void {
    if (!Number.isFinite(value)) throw new MalformedBytes(`no real number: ${value}`)
    const at = this.#next(8)
    this.#buffer.writeDoubleBE(value, at)
  }

  /** At most 255 bytes of UTF-8. */
  text(value: string): void {
    const size = Buffer.byteLength(value)
    if (size > 255) throw new MalformedBytes(`a text of ${size} bytes`)
    this.byte(size)
    const at = this.#next(size)
    this.#buffer.write(value, at)
  }

  raw(value: Uint8Array): void {
    const at = this.#next(value.length)
    this.#buffer.set(value, at)
  }

  bytes(): Buffer {
    return this.#buffer.subarray(0, this.#end)
  }

  /** Reserves `size` bytes, which the caller must fill. @returns their offset */
  #next(size: number): number {
    const at = this.#end
    this.#end += size
    if (this.#end > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(Math.max(this.#end, 2 * this.#buffer.length))
      larger.set(this.#buffer.subarray(0, at))
      this.#buffer = larger
    }
    return at
  }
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

export class ByteReader {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  byte(): number {
    return this.#bytes.readUInt8(this.#next(1))
  }

  short(): number {
    return this.#bytes.readUInt16BE(this.#next(2))
  }

  count(): number {
    return this.#bytes.readIntBE(this.#next(6), 6)
  }

  real(): number {
    const value = this.#bytes.readDoubleBE(this.#next(8))
    if (!Number.isFinite(value)) throw new MalformedBytes('no finite number')
    return value
  }

  text(): string {
    return decodedUtf8(this.#bytes, this.#next(this.byte()), this.#at)
  }

  raw(size: number): Buffer {
    return this.#bytes.subarray(this.#next(size), this.#at)
  }

  rest(): Buffer {
    return this.raw(this.#bytes.length - this.#at)
  }

  isAtEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  /** Consumes `size` bytes. @returns their offset */
  #next(size: number): number {
    if (this.#at + size > this.#bytes.length) throw new MalformedBytes('too short')
    this.#at += size
    return this.#at - size
  }
}
