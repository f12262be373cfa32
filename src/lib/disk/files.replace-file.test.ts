import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { type Disk, realDisk, replaceFile } from './files.ts'

test('the content is synced before the rename, and the rename before the call returns', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roomfence-replace-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  const file = join(directory, 'settings')
  const done: string[] = []
  const disk: Disk = {
    open: async (path, flags, mode) => {
      const handle = await realDisk.open(path, flags, mode)
      return {
        writeFile: async (...data) => handle.writeFile(...data),
        sync: async () => {
          done.push(`sync ${path}`)
          await handle.sync()
        },
        close: async () => handle.close(),
      }
    },
    rename: async (from, to) => {
      done.push(`rename ${from} ${to}`)
      await realDisk.rename(from, to)
    },
  }
  for (const text of ['old', 'new']) await replaceFile(file, async (aside) => writeFile(aside, text), disk)
  expect(await readFile(file, 'utf8')).toBe('new')
  expect(await readdir(directory)).toEqual(['settings'])
  const once = [`sync ${file}.new`, `rename ${file}.new ${file}`, `sync ${directory}`]
  expect(done).toEqual([...once, ...once])
})
