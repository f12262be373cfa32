/** A demo node whose power goes and comes back while its agent pets the watchdog. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { createNetwork } from '../link/network.ts'
import type { NodeEvent } from './node.ts'
import { createRooms } from './rooms.ts'

const pets = (device: string): string =>
  `const fs = require('node:fs'); const device = fs.openSync(${JSON.stringify(device)}, 'w')
  fs.writeSync(device, '.'); setInterval(() => fs.writeSync(device, '.'), 100); console.log('armed')`

test('the watchdog loses power with the node, and does not fire during the next boot', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'rf-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const network = createNetwork()
  onTestFinished(() => network.close())
  const made = await createRooms({
    directory,
    network,
    rooms: { 'room-a': ['a1'], 'room-b': [] },
    volumes: [],
    freeze: true,
    agentCommand: ({ paths }) => [process.execPath, '-e', pets(paths.watchdog)],
    node: { bootDelayMs: 1_500, watchdogTimeoutSeconds: 1 },
  })
  onTestFinished(() => made.stop())
  const node = made.nodes.get('a1')
  if (!node) throw new Error('there is no a1')
  const events: NodeEvent[] = []
  await node.powerOn()
  await vi.waitFor(() => expect(readFileSync(node.paths.agentLog, 'utf8')).toContain('armed'), { timeout: 20_000 })
  node.onEvent((event) => events.push(event))
  await node.powerOff()
  await node.powerOn()
  await vi.waitFor(() => expect(events.at(-1)?.type).toBe('agentStarted'), { timeout: 20_000 })
  expect(events.filter(({ type }) => type === 'down')).toEqual([{ type: 'down', cause: 'power' }])
})
