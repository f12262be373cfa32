/** Replaces a file atomically and durably. Adapter. */
import { type FileHandle, open, rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'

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
