/** Reads files up to a size limit, and replaces them atomically. Adapter. */
import { closeSync, createReadStream, openSync, readFileSync, readSync, statSync } from 'node:fs'
import { access, type FileHandle, open, rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errnoOf } from './state-file.ts'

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

/** Rejects with the result of `tooLarge`, and reads no further. */
export async function readLimitedStream(stream: AsyncIterable<Uint8Array>, maxBytes: number, tooLarge: () => Error): Promise<Buffer> {
  const pieces: Uint8Array[] = []
  let total = 0
  for await (const piece of stream) {
    total += piece.length
    if (total > maxBytes) throw tooLarge()
    pieces.push(piece)
  }
  return Buffer.concat(pieces)
}

/** For keys, tokens and certificates. A Kubernetes Secret has the same limit. @throws TooLargeError */
export const readSmallFile = (file: string): Buffer => readLimited(file, MIB)

/** The same, without blocking on a slow disk. */
export const readSmallFileAsync = async (file: string): Promise<string> =>
  (await readLimitedStream(createReadStream(file), MIB, () => new TooLargeError(file, MIB))).toString()

/** The trimmed text, or undefined if the file cannot be read for any reason. */
export function readOptional(file: string): string | undefined {
  try {
    return readFileSync(file, 'utf8').trim()
  } catch {
    return undefined
  }
}

/** False if the path is missing. Rejects after any other error. */
export async function exists(path: string): Promise<boolean> {
  try {
    await access(path)
    return true
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return false
    throw error
  }
}

/** Changes when one of the files is written, replaced, created or removed. */
export const stampOf = (files: readonly string[]): string =>
  files
    .map((file) => {
      const stat = statSync(file, { throwIfNoEntry: false })
      return stat ? `${stat.ino} ${stat.mtimeMs} ${stat.size}` : '-'
    })
    .join()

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
