import { once } from 'node:events'
import { mkdtempSync, renameSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'

const ROUNDS = 300

/** Tries when it is told to, says whether it holds the directory, and gives it free. */
const program = (directory: string): string => `
  const { parentPort } = require('node:worker_threads')
  import(${JSON.stringify(join(import.meta.dirname, 'directory-lock.ts'))}).then(({ lockDirectory }) => {
    let lock
    parentPort.on('message', async (what) => {
      if (what === 'take') lock = await lockDirectory(${JSON.stringify(directory)}).catch(() => undefined)
      else await lock?.release()
      parentPort.postMessage(lock !== undefined)
    })
    parentPort.postMessage(false)
  })`

/** As a host has it that lost its power. */
async function leaveBehind(directory: string): Promise<void> {
  const server = createServer().listen(join(directory, 'other.sock'))
  await once(server, 'listening')
  renameSync(join(directory, 'other.sock'), join(directory, 'lock.sock'))
  await new Promise((resolve) => server.close(resolve))
}

test('a directory has at most one holder, even if several processes find a stale lock at once', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-lock-'))
  const workers = Array.from({ length: 3 }, () => new Worker(program(directory), { eval: true }))
  const answers = async (): Promise<readonly boolean[]> =>
    (await Promise.all(workers.map(async (worker) => once(worker, 'message')))).map(([isHeld]) => isHeld === true)
  const haveAll = async (what: 'take' | 'release'): Promise<readonly boolean[]> => {
    const answered = answers()
    for (const worker of workers) worker.postMessage(what, [])
    return answered
  }
  try {
    await answers()
    const holders = new Map<number, number>()
    for (let round = 0; round < ROUNDS; round++) {
      await leaveBehind(directory)
      const held = (await haveAll('take')).filter(Boolean).length
      holders.set(held, (holders.get(held) ?? 0) + 1)
      await haveAll('release')
    }
    expect([...holders.keys()].filter((held) => held > 1)).toEqual([])
    // Where each gives way to another it is tried again.
    expect(holders.get(1)).toBeGreaterThan(ROUNDS / 2)
  } finally {
    await Promise.all(workers.map(async (worker) => worker.terminate()))
    rmSync(directory, { recursive: true })
  }
})
