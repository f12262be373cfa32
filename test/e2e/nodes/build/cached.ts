/** What takes minutes to build is kept below one folder, named by all that goes into it. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { cacheDirectory } from '../../cluster/build/cache.ts'
import type { Print } from '../../pod/image/run.ts'

/** Files below a folder, or the file itself, in an order of their own. */
const filesBelow = (path: string): readonly string[] =>
  statSync(path).isDirectory()
    ? readdirSync(path, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => join(entry.parentPath, entry.name))
        .toSorted()
    : [path]

/**
 * @param parts files, folders and texts that it is made of.
 * @param make fills the folder.
 * @returns the folder. Older ones of that kind go.
 */
export async function cached(
  kind: string,
  parts: { readonly files: readonly string[]; readonly texts: readonly string[] },
  print: Print,
  make: (folder: string) => Promise<void>,
): Promise<string> {
  const hash = createHash('sha256')
  for (const file of parts.files.flatMap(filesBelow)) hash.update(readFileSync(file))
  const parent = join(cacheDirectory(), 'nodes')
  const folder = join(parent, `${kind}-${hash.update(JSON.stringify(parts.texts)).digest('hex').slice(0, 12)}`)
  if (existsSync(folder)) return folder
  const startedMs = performance.now()
  const partial = `${folder}.partial`
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true })
  await make(partial)
  for (const old of readdirSync(parent).filter((name) => name.startsWith(`${kind}-`) && !name.endsWith('.partial')))
    rmSync(join(parent, old), { recursive: true, force: true })
  renameSync(partial, folder)
  print(`${kind}: made in ${Math.round((performance.now() - startedMs) / 1000)} s`)
  return folder
}

/** In memory where that is offered: a package manager waits for the disk after each file. The folder is removed whatever happens. */
export async function inWorkFolder(work: (folder: string) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'roomfence-nodes-'))
  const remove = (): void => rmSync(folder, { recursive: true, force: true })
  process.once('exit', remove)
  try {
    await work(folder)
  } finally {
    process.removeListener('exit', remove)
    remove()
  }
}
