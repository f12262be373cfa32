/** The command with its operator's answers, before an agent that is simulated. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import { afterAll, beforeAll, expect, test } from 'vitest'

const main = fileURLToPath(new URL('./main.ts', import.meta.url))
let directory = ''
let agent: Worker

/** In a thread of its own: the command is waited for in this one. Each request that comes is one more `asked`. */
const STAND_IN = `
const { createServer } = require('node:http')
const { workerData: { socket, asked }, parentPort } = require('node:worker_threads')
const tested = { node: 'b1', timeoutMs: 10000, isRunning: false }
createServer((request, response) => {
  if (request.method === 'POST') Atomics.add(asked, 0, 1)
  response.end(JSON.stringify(request.method === 'POST' ? { isAccepted: true, nodes: ['b1'], text: 'reset now' } : request.url === '/status' ? {} : tested))
}).listen(socket, () => parentPort.postMessage('ready'))`
const asked = new Int32Array(new SharedArrayBuffer(4))

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'roomfence-watchdog-test-'))
  const paths = '[{ name: node, listenHost: 127.0.0.1, listenPort: 1 }]'
  writeFileSync(join(directory, 'agent.yaml'), `node: b1\nstateDirectory: ${directory}\nkeys: { file: /none }\npaths: ${paths}\n`)
  agent = new Worker(STAND_IN, { eval: true, workerData: { socket: join(directory, 'control.sock'), asked } })
  await new Promise((resolve) => agent.once('message', resolve))
})
afterAll(async () => {
  await agent.terminate()
  rmSync(directory, { recursive: true })
})

test.each([
  ['no', 0, 'nothing was done'],
  ['yes\na1', 0, 'nothing was done'],
  ['', 0, 'nothing was done'],
  ['yes\nb1', 1, 'the node is still there'],
])('asked twice and answered %j, it asks the agent %i times', (input, times, said) => {
  asked[0] = 0
  const args = [main, 'watchdog-test', '--config', join(directory, 'agent.yaml'), '--by', 'ada']
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8', input })
  expect({ status, times: asked[0] }).toEqual({ status: 1, times })
  expect(stdout).toContain(said)
})
