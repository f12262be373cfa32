/** Test data: the project's own recordings, and other people's files, which are not in the repository. */
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** A folder of test/recordings. The archive is unpacked once, into the cache of the installed packages. */
export function recordingsOf(name: string): string {
  const archive = join(import.meta.dirname, '../recordings/recordings.tar.xz')
  const folder = join(import.meta.dirname, '../../node_modules/.cache', `recordings-${hash('sha1', readFileSync(archive))}`)
  if (existsSync(folder)) return join(folder, name)
  const partial = `${folder}.${process.pid}`
  mkdirSync(partial, { recursive: true })
  try {
    execFileSync('tar', ['-xJf', archive, '-C', partial])
    renameSync(partial, folder)
  } catch (error) {
    rmSync(partial, { recursive: true })
    // Another test process may have been faster.
    if (!existsSync(folder)) throw error
  }
  return join(folder, name)
}

/**
 * What lies there in `ROOMFENCE_SHARED`, or in a `shared` folder beside this repository or above; undefined where there is none.
 *
 * @throws in CI: there a skipped test is a failed one
 */
export function findShared(path: string): string | undefined {
  const named = process.env['ROOMFENCE_SHARED']
  const folders: string[] = named === undefined ? [] : [named]
  if (named === undefined) for (let at = import.meta.dirname; at !== dirname(at); at = dirname(at)) folders.push(join(at, 'shared'))
  const found = folders.map((folder) => join(folder, path)).find((place) => existsSync(place))
  if (found !== undefined) return found
  const message = `no ${path} found: set ROOMFENCE_SHARED to the folder that holds it`
  if (process.env['CI'] === 'true') throw new Error(message)
  console.warn(`SKIPPED: ${message}`)
  return undefined
}
