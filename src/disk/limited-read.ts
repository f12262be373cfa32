/** Reads a user's file up to a size limit, so that a wrong or endless file is refused at once. */
import { closeSync, createReadStream, openSync, readSync } from 'node:fs'

export const MIB = 1024 * 1024

export class TooLargeError extends Error {
  constructor(name: string, maxBytes: number) {
    super(`${name} is larger than the limit of ${maxBytes / MIB} MiB. Check that it is the right file.`)
  }
}

/** Reads in pieces, because pipes and devices have no size. @throws TooLargeError */
export function readLimited(file: string, maxBytes: number): Buffer {
  const descriptor = openSync(file, 'r')
  try {
    const pieces: Buffer[] = []
    for (let total = 0; total <= maxBytes; ) {
      const piece = Buffer.allocUnsafe(64 * 1024)
      const length = readSync(descriptor, piece)
      if (length === 0) return Buffer.concat(pieces)
      pieces.push(piece.subarray(0, length))
      total += length
    }
    throw new TooLargeError(file, maxBytes)
  } finally {
    closeSync(descriptor)
  }
}

/** @throws TooLargeError */
export async function readLimitedStream(stream: AsyncIterable<Buffer>, name: string, maxBytes: number): Promise<Buffer> {
  const pieces: Buffer[] = []
  let total = 0
  for await (const piece of stream) {
    total += piece.length
    if (total > maxBytes) throw new TooLargeError(name, maxBytes)
    pieces.push(piece)
  }
  return Buffer.concat(pieces)
}

/** For keys, tokens and certificates. A Kubernetes Secret has the same limit. @throws TooLargeError */
export const readSmallFile = (file: string): Buffer => readLimited(file, MIB)

/** The same, without blocking on a slow disk. */
export const readSmallFileAsync = async (file: string): Promise<string> =>
  (await readLimitedStream(createReadStream(file), file, MIB)).toString()
