import { chmodSync, mkdtempSync, rmSync, unlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { KeyError, KeyRing, readKey } from './keys.ts'

let folder = ''
let ring: KeyRing | undefined
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-keys-'))
})
afterEach(() => {
  ring?.stop()
  rmSync(folder, { recursive: true })
})

const OLD = 'old-0123456789abcdef0123456789abcdef'
const NEW = 'new-0123456789abcdef0123456789abcdef'

function put(name: string, text: string, mode = 0o600): string {
  const file = join(folder, name)
  writeFileSync(file, text)
  chmodSync(file, mode)
  return file
}

describe('a key file', () => {
  test('gives the same key with or without a trailing newline', () => {
    expect(readKey(put('a', OLD)).id).toBe(readKey(put('b', `${OLD}\r\n`)).id)
  })

  test.each([
    ['unreadable', () => join(folder, 'none')],
    ['too-short', () => put('k', 'x'.repeat(31))],
    ['too-long', () => put('k', OLD.repeat(200))],
    ['too-long', () => '/dev/zero'],
    ['too-plain', () => put('k', 'ab'.repeat(40))],
    ['too-open', () => put('k', OLD, 0o644)],
  ])('is rejected if it is %s, and the error does not reveal the key', (code, file) => {
    const refused = (() => {
      try {
        return readKey(file())
      } catch (error) {
        return error
      }
    })()
    expect(refused).toBeInstanceOf(KeyError)
    expect(refused).toMatchObject({ code, message: expect.not.stringMatching(/abcdef|xxxx|abab/) })
  })
})

describe('a key ring', () => {
  test('signs with the current key and accepts the previous one', () => {
    ring = new KeyRing({ file: put('k', NEW), previousFile: put('p', OLD) }, () => undefined)
    expect(ring.current().id).toBe(readKey(put('x', NEW)).id)
    expect(ring.accepted().length).toBe(2)
  })

  test('accepts only the current key if the previous one is missing or empty', () => {
    ring = new KeyRing({ file: put('k', NEW), previousFile: join(folder, 'none') }, () => undefined)
    expect(ring.accepted().length).toBe(1)
    ring.stop()
    ring = new KeyRing({ file: put('k', NEW), previousFile: put('p', '') }, () => undefined)
    expect(ring.accepted().length).toBe(1)
  })

  test('accepts a replaced key until shortly after all members have used the new one', () => {
    let nowMs = 0
    ring = new KeyRing(
      { file: put('k', OLD) },
      () => undefined,
      () => nowMs,
    )
    const old = ring.current().id
    put('k', NEW)
    ring.reload()
    expect(ring.current().id).not.toBe(old)
    expect(ring.accepted().map(({ id }) => id)).toContain(old)
    expect(ring.settle(['b1'])).toEqual(['b1'])
    nowMs = 600_000
    expect(ring.current('b1').id).toBe(old)
    ring.onUsed('b1', ring.current().id)
    expect(ring.settle(['b1'])).toEqual([])
    expect(ring.accepted().map(({ id }) => id)).toContain(old)
    nowMs = 631_000
    expect(ring.accepted().map(({ id }) => id)).not.toContain(old)
  })

  test('keeps its keys and reports the problem if the files cannot be read', () => {
    const problems: string[] = []
    ring = new KeyRing({ file: put('k', NEW), previousFile: put('p', OLD) }, (problem) => problems.push(problem))
    const before = ring.accepted().map(({ id }) => id)
    unlinkSync(join(folder, 'k'))
    put('p', 'short')
    ring.reload()
    expect(ring.accepted().map(({ id }) => id)).toEqual(before)
    expect(problems).toEqual([expect.stringContaining('ENOENT'), expect.stringContaining('5 bytes')])
  })
})
