import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { isGuest } from './host.ts'

const folder = mkdtempSync(join(tmpdir(), 'rf-guest-'))
afterAll(() => rmSync(folder, { recursive: true }))

test('a virtual machine is detected by a CPU flag, or by a file that only guests have', () => {
  const cpuinfo = join(folder, 'cpuinfo')
  const marked = join(folder, 'type')
  writeFileSync(cpuinfo, 'processor\t: 0\nmodel name\t: a hypervisor of note\nflags\t\t: fpu vme sse2\n')
  expect(isGuest({ cpuinfo, marks: [marked] })).toBe(false)
  writeFileSync(marked, 'xen\n')
  expect(isGuest({ cpuinfo, marks: [marked] })).toBe(true)
  writeFileSync(cpuinfo, 'processor\t: 0\nflags\t\t: fpu vme hypervisor sse2\n')
  expect(isGuest({ cpuinfo, marks: [] })).toBe(true)
  expect(isGuest({ cpuinfo: join(folder, 'nothing'), marks: [] })).toBe(false)
})
