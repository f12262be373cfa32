/** Reads files up to a size limit, and replaces them atomically. Adapter. */
import { closeSync, createReadStream, openSync, readSync } from 'node:fs'
import { type FileHandle, open, rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'

// Reads a user's file up to a size limit, so that a wrong or endless file is refused at once.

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

// Replaces a file atomically and durably.

/** Tests replace these calls to inject disk failures. */
export interface Disk {
  open(file: string, flags: string, mode: number): Promise<Pick<FileHandle, 'writeFile' | 'sync' | 'close'>>
  rename(from: string, to: string): Promise<void>
}

export const realDisk: Disk = { open, rename }

/** @param path a file, or a directory for the names in it */
export async function syncPath(path: string, disk: Disk): Promise<void> {
  const handle = await disk.open(path, 'r', 0)
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** A power loss leaves either the old or the new file. Without the sync before the rename, it could leave an empty one. */
export async function replaceFile(file: string, write: (aside: string) => Promise<void>, disk = realDisk): Promise<void> {
  const aside = `${file}.new`
  await write(aside)
  await syncPath(aside, disk)
  await disk.rename(aside, file)
  await syncPath(dirname(file), disk)
}

export const replaceContent = (file: string, content: string | Uint8Array, mode = 0o666): Promise<void> =>
  replaceFile(file, async (aside) => writeFile(aside, content, { mode }))
