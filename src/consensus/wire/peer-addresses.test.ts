import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test, vi } from 'vitest'
import { HostNames } from './peer-addresses.ts'

test('host names are resolved in the background, one at a time, and keep their last address during a DNS outage', async () => {
  let isDnsAway = false
  let underWay = 0
  let maximum = 0
  const names = new HostNames({
    find: async (host) => {
      underWay += 1
      maximum = Math.max(maximum, underWay)
      await new Promise((resolve) => setTimeout(resolve, 5))
      underWay -= 1
      if (isDnsAway) throw new Error('EAI_AGAIN')
      return host === 'a1.example' ? '10.0.0.1' : '10.0.0.2'
    },
  })
  expect(names.addressOf('10.0.0.9')).toBe('10.0.0.9')
  expect(names.addressOf('a1.example')).toBeUndefined()
  names.follow(['a1.example', 'b1.example', '10.0.0.9'])
  await vi.waitFor(() => expect([names.addressOf('a1.example'), names.addressOf('b1.example')]).toEqual(['10.0.0.1', '10.0.0.2']))
  isDnsAway = true
  names.follow(['a1.example', 'c1.example'])
  await vi.waitFor(() => expect(underWay).toBe(0))
  expect([names.addressOf('a1.example'), names.addressOf('c1.example')]).toEqual(['10.0.0.1', undefined])
  expect(maximum).toBe(1)
  names.stop()
})

const folder = mkdtempSync(join(tmpdir(), 'roomfence-names-'))
afterAll(() => rmSync(folder, { recursive: true }))

test('an agent that starts during a DNS outage uses the saved addresses', async () => {
  const file = join(folder, 'host-names.json')
  const before = new HostNames({ file, find: async () => '10.0.0.1' })
  before.follow(['a1.example'])
  await vi.waitFor(() => expect(readFileSync(file, 'utf8')).toBe('{"a1.example":"10.0.0.1"}'))
  before.stop()
  const names = new HostNames({ file, find: async () => Promise.reject(new Error('EAI_AGAIN')) })
  names.follow(['a1.example'])
  expect(names.addressOf('a1.example')).toBe('10.0.0.1')
  names.stop()
  writeFileSync(file, '{"a1.example":"no address"')
  expect(new HostNames({ file }).addressOf('a1.example')).toBeUndefined()
})
