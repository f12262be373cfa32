import { mkdtempSync, rmSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { createLog } from '../../../lib/observe/log.ts'
import { controlSocket, pathOf, startControl } from './control.ts'

test.each([
  ['2,000 nodes', 2_000, 'n', { isAccepted: true }],
  ['2,001 nodes', 2_001, 'n', { isAccepted: false }],
  ['more than 64 KiB', 300, 'n'.repeat(253), { isAccepted: false, reason: 'longer than 65536 bytes' }],
])('a request with %s', async (_, count, name, answer) => {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-control-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const socketPath = controlSocket(folder)
  const reply = () => ({ isAccepted: true as const, nodes: [], text: '' })
  const control = await startControl({ path: socketPath, reads: {}, reply, log: createLog('fatal', 'test') })
  onTestFinished(() => control.stop())
  const body = JSON.stringify({ rooms: [], nodes: Array.from({ length: count }, () => name), isOn: true, by: 'ada' })
  const received = await new Promise((resolve, reject) => {
    request({ socketPath, method: 'POST', path: pathOf('maintenance') }, (response) => resolve(json(response)))
      .on('error', reject)
      .end(body)
  })
  expect(received).toMatchObject(answer)
})
