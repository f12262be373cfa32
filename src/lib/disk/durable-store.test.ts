import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, truncateSync, unlinkSync, writeFileSync } from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { openDurableStore } from './durable-store.ts'
import type { Disk } from './files.ts'
import { decodeStateFile, DurableError, encodeStateFile } from './state-file.ts'

interface State {
  readonly promised: number
}

function parse(value: unknown): State {
  if (typeof value !== 'object' || value === null || !('promised' in value) || typeof value.promised !== 'number')
    throw new Error('promised: no number')
  return { promised: value.promised }
}

let directory = ''
beforeEach(() => {
  directory = join(mkdtempSync(join(tmpdir(), 'roomfence-disk-')), 'state')
})
afterEach(() => rmSync(join(directory, '..'), { recursive: true, force: true }))

const openHere = (disk?: Disk) => openDurableStore({ directory, name: 'agent', parse, ...(disk && { disk }) })
const stateFile = () => join(directory, 'agent.state')

async function codeOf(attempt: Promise<unknown>): Promise<string> {
  try {
    await attempt
  } catch (error) {
    if (error instanceof DurableError) return error.code
    throw error
  }
  return 'none'
}

async function saved(...values: number[]): Promise<void> {
  const store = await openHere()
  for (const promised of values) await store.save({ promised })
  await store.close()
}

describe('a durable store', () => {
  test('is empty in a directory that never held a value', async () => {
    const store = await openHere()
    expect(store.loaded).toEqual({ kind: 'empty' })
    await store.close()
  })

  test('returns the last saved value', async () => {
    await saved(1, 2, 3)
    const store = await openHere()
    expect(store.loaded).toEqual({ kind: 'value', value: { promised: 3 }, generation: 3 })
    await store.close()
  })

  test('keeps the previous generation for operators', async () => {
    await saved(1, 2)
    expect(decodeStateFile(readFileSync(join(directory, 'agent.previous')))).toMatchObject({ generation: 1, value: { promised: 1 } })
  })

  test('writes only the newest of the values that were saved during a write, and resolves them together', async () => {
    const store = await openHere()
    const first = store.save({ promised: 0 })
    await Promise.resolve()
    const rest = Array.from({ length: 19 }, (_, index) => store.save({ promised: index + 1 }))
    await first
    expect(decodeStateFile(readFileSync(stateFile()))).toMatchObject({ generation: 1, value: { promised: 0 } })
    await rest[0]
    expect(decodeStateFile(readFileSync(stateFile()))).toMatchObject({ generation: 2, value: { promised: 19 } })
    await Promise.all(rest)
    await store.close()
    expect(decodeStateFile(readFileSync(stateFile()))).toMatchObject({ generation: 2 })
  })

  test('reports a missing file as lost, not as empty', async () => {
    await saved(1)
    unlinkSync(stateFile())
    expect(await codeOf(openHere())).toBe('lost')
    unlinkSync(join(directory, 'agent.exists'))
    const store = await openHere()
    expect(store.loaded.kind).toBe('empty')
    await store.close()
  })

  test('does not fall back to the previous generation, which lacks promises', async () => {
    await saved(1, 2)
    unlinkSync(join(directory, 'agent.exists'))
    unlinkSync(stateFile())
    expect(await codeOf(openHere())).toBe('lost')
  })

  test('reports a file that is truncated at any byte as corrupt', async () => {
    await saved(1, 2)
    const whole = readFileSync(stateFile())
    for (let length = 0; length < whole.length; length++) {
      writeFileSync(stateFile(), whole.subarray(0, length))
      expect(await codeOf(openHere())).toBe('corrupt')
    }
    truncateSync(stateFile(), whole.length + 4096)
    expect(await codeOf(openHere())).toBe('corrupt')
  })

  test('names the file and the next step of a corrupt state', async () => {
    await saved(1)
    writeFileSync(stateFile(), 'x')
    await expect(openHere()).rejects.toThrow(/agent\.state: its header line is missing\. Next step: do not restore a backup/)
  })

  test('reports content that its parser rejects as invalid', async () => {
    await saved(1)
    writeFileSync(stateFile(), encodeStateFile(2, { promised: 'much' }))
    expect(await codeOf(openHere())).toBe('invalid')
  })

  test('ignores a value that was still being written at a power loss', async () => {
    await saved(1)
    writeFileSync(join(directory, 'agent.new'), encodeStateFile(2, { promised: 2 }).subarray(0, 40))
    const store = await openHere()
    expect(store.loaded).toMatchObject({ value: { promised: 1 } })
    await store.close()
  })

  test('is held by one program at a time', async () => {
    const store = await openHere()
    expect(await codeOf(openHere())).toBe('locked')
    await store.close()
    expect(await codeOf(openHere().then((second) => second.close()))).toBe('none')
  })

  test('cannot be locked by a user without write access, such as through an abstract socket', async () => {
    await saved(1)
    const { dev, ino } = statSync(directory)
    const squatter = createServer().listen({ path: `\0roomfence-directory-${dev}-${ino}` })
    await once(squatter, 'listening')
    try {
      expect(await codeOf(openHere().then((store) => store.close()))).toBe('none')
    } finally {
      squatter.close()
    }
  })

  /** Another program, with the directory in hand. */
  async function startHolder(): Promise<ChildProcess> {
    const script = `import('${join(import.meta.dirname, 'durable-store.ts')}').then(async ({ openDurableStore }) => {
      const store = await openDurableStore({ directory: ${JSON.stringify(directory)}, name: 'agent', parse: (value) => value })
      await store.save({ promised: 7 }); console.log('holds'); setInterval(() => {}, 1000) })`
    const holder = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
    await once(holder.stdout, 'data')
    return holder
  }

  test('is free again when its holder was killed', async () => {
    const holder = await startHolder()
    try {
      expect(await codeOf(openHere())).toBe('locked')
    } finally {
      holder.kill('SIGKILL')
    }
    await once(holder, 'exit')
    const store = await openHere()
    expect(store.loaded).toMatchObject({ value: { promised: 7 } })
    await store.close()
    expect(existsSync(join(directory, 'lock'))).toBe(false)
  })

  test('stays locked by a stalled holder, however many processes try to open it', async () => {
    const holder = await startHolder()
    holder.kill('SIGSTOP')
    // More than the kernel keeps for a program that answers nobody.
    const asking = Array.from({ length: 600 }, () => connect(join(directory, 'lock.sock')).on('error', () => undefined))
    try {
      expect(await codeOf(openHere())).toBe('locked')
    } finally {
      for (const one of asking) one.destroy()
      holder.kill('SIGKILL')
    }
  })

  test('refuses to save after it was closed', async () => {
    const store = await openHere()
    await store.close()
    await expect(store.save({ promised: 1 })).rejects.toThrow(DurableError)
  })
})

describe('a disk that fails', () => {
  /** Fails the n-th call to it with `errno`, and works otherwise. */
  function failing(at: number, errno: string): Disk {
    let calls = 0
    const fail = () => {
      calls += 1
      if (calls === at) throw Object.assign(new Error(errno), { code: errno })
    }
    return {
      open: async (file, flags, mode) => {
        fail()
        const handle = await open(file, flags, mode)
        return {
          writeFile: async (bytes) => {
            fail()
            return handle.writeFile(bytes)
          },
          sync: async () => {
            fail()
            return handle.sync()
          },
          close: () => handle.close(),
        }
      },
      rename: async (from, to) => {
        fail()
        return rename(from, to)
      },
    }
  }

  test('at any step leaves the complete old or new value, and the next save succeeds', async () => {
    await saved(1)
    for (let step = 1; ; step++) {
      const store = await openHere(failing(step, 'EIO'))
      const before = store.loaded.kind === 'value' ? store.loaded.value.promised : -1
      const code = await codeOf(store.save({ promised: before + 1 }))
      expect([before, before + 1]).toContain((decodeStateFile(readFileSync(stateFile())) as { value: State }).value.promised)
      if (code === 'none') {
        expect(step).toBeGreaterThan(8)
        await store.close()
        break
      }
      expect(code).toBe('io')
      await store.save({ promised: before + 2 })
      await store.close()
      const second = await openHere()
      expect(second.loaded).toMatchObject({ value: { promised: before + 2 } })
      await second.close()
    }
  })

  test('on the very first save leaves an empty directory or a value, never a loss', async () => {
    for (let step = 1; step <= 9; step++) {
      const store = await openHere(failing(step, 'ENOSPC'))
      const code = await codeOf(store.save({ promised: step }))
      await store.close()
      expect(['no-space', 'none']).toContain(code)
      const second = await openHere()
      expect(['empty', 'value']).toContain(second.loaded.kind)
      await second.close()
      rmSync(directory, { recursive: true })
    }
  })

  test.each([
    ['ENOSPC', 'no-space'],
    ['EROFS', 'denied'],
    ['EIO', 'io'],
  ])('with %s gives the code %s and keeps the cause', async (errno, code) => {
    const store = await openHere(failing(1, errno))
    await expect(store.save({ promised: 1 })).rejects.toMatchObject({ code, cause: { code: errno } })
    await store.close()
  })
})

describe('a record', () => {
  test('with any bit flipped is invalid', () => {
    const whole = encodeStateFile(12, { promised: 5, text: 'µ' })
    for (let bit = 0; bit < whole.length * 8; bit++) {
      const flipped = Buffer.from(whole)
      flipped.writeUInt8(flipped.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3)
      expect(decodeStateFile(flipped).isSound).toBe(false)
    }
  })

  test('is decoded to the value that was encoded', () => {
    fc.assert(
      fc.property(fc.nat(), fc.jsonValue(), (generation, value) => {
        expect(decodeStateFile(encodeStateFile(generation, value))).toEqual({
          isSound: true,
          generation,
          value: JSON.parse(JSON.stringify(value)),
        })
      }),
    )
  })

  test('differs from any other bytes', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
        expect(decodeStateFile(Buffer.from(bytes)).isSound).toBe(false)
      }),
    )
  })
})
