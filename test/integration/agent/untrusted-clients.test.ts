/** What anybody can do to an agent who reaches its port or holds the other end of its log, and may not. */
import { execFileSync } from 'node:child_process'
import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { until } from '../../support/timing.ts'
import { startAgentProcess } from './agent-process.ts'
import { createNodeOnDisk, membershipOfOne } from './node-on-disk.ts'
import { withoutAgent } from '../../support/metrics-page.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

async function node(more = {}) {
  const made = await createNodeOnDisk({ node: 'a1', more, membership: membershipOfOne('a1') })
  endings.push(made.remove)
  return made
}

async function startedAgent(stdout?: number) {
  const { file } = await node()
  const agent = await startAgentProcess(file, stdout === undefined ? {} : { stdout })
  endings.push(() => agent.end())
  return agent
}

/** Writes `text` on a connection of its own and resolves with all that came back, when the other end has closed it. */
const answerTo = async (port: number, text: string): Promise<string> =>
  new Promise((resolve) => {
    let answer = ''
    const socket: Socket = connect(port, '127.0.0.1', () => socket.write(text))
    socket.on('data', (chunk: Buffer) => (answer += chunk.toString('latin1')))
    // What it has not read when it closes comes back as a reset.
    socket.on('error', () => undefined)
    socket.on('close', () => resolve(answer))
  })

test('thousands of pipelined requests get only one answer', async () => {
  const { observePort, usedMs } = await startedAgent()
  const request = 'GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n'
  const before = usedMs()
  const writes = 10
  for (let count = 0; count < writes; count += 1) {
    const answer = await answerTo(observePort, request.repeat(Math.floor(65_536 / request.length)))
    expect(answer.match(/HTTP\/1\.1 /g)?.length ?? 0).toBeLessThanOrEqual(1)
  }
  // With node:http one such write took seconds.
  expect(usedMs() - before).toBeLessThan(writes * 100)
})

test('idle connections do not block a probe, and the status is not served over the network', async () => {
  const { observePort } = await startedAgent()
  const page = async (path: string, method = 'GET') => fetch(`http://127.0.0.1:${observePort}${path}`, { method })
  await until('the agent has its first permit', 10_000, async () => (await page('/readyz')).ok)
  const sockets = Array.from({ length: 200 }, () => connect(observePort, '127.0.0.1').on('error', () => undefined))
  endings.push(() => sockets.forEach((socket) => socket.destroy()))
  await until('all are connected, or closed again', 10_000, () => sockets.every(({ connecting }) => !connecting))
  expect(await (await page('/readyz')).text()).toBe('ok\n')
  expect(withoutAgent(await (await page('/metrics?x=1')).text())).toContain('\nroomfence_epoch 0\n')
  expect((await page('/metrics', 'HEAD')).status).toBe(200)
  expect(await (await page('/status')).json()).toMatchObject({ members: [], proofs: [] })
  expect([(await page('/report')).status, (await page('/readyz', 'POST')).status]).toEqual([404, 405])
})

test('an agent keeps running if nothing reads its log', async () => {
  const { directory, file } = await node({ log: { level: 'info' } })
  const pipe = join(directory, 'log')
  execFileSync('mkfifo', [pipe])
  const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK)
  const filler = openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK)
  const writer = openSync(pipe, constants.O_WRONLY)
  endings.push(() => [reader, filler, writer].forEach((one) => closeSync(one)))
  expect(() => {
    for (;;) writeSync(filler, 'x'.repeat(4096))
  }).toThrow(/EAGAIN/)
  const agent = await startAgentProcess(file, { stdout: writer })
  endings.push(() => agent.end())
  await until('it has a permit', 10_000, async () => Number((await agent.status())['permitRemainingSeconds']) > 0)
  await agent.end('SIGTERM')
  expect(agent.hasEnded()).toBe(true)
})
