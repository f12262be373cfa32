/** What strangers ask is answered by a thread of its own: also while the agent's thread stands still, as it does here. */
import { execFileSync } from 'node:child_process'
import { connect, type Socket } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { afterEach, expect, test } from 'vitest'
import { ObserveServer } from './server.ts'

let server: ObserveServer | undefined
afterEach(async () => server?.stop())

const options = {
  host: '127.0.0.1',
  port: 0,
  metrics: async () => 'epoch 7\n',
  readiness: () => ({ isReady: false, text: 'no permit' }),
  onEnd: () => undefined,
}

/** Asks by another process, for which this thread waits and does nothing else. */
const asked = (port: number, paths: readonly string[], afterMs = 0): unknown =>
  JSON.parse(
    execFileSync(
      process.execPath,
      [
        '--input-type=module',
        '-e',
        `await new Promise((resolve) => setTimeout(resolve, ${afterMs}))
         const page = async (path) => { const answer = await fetch('http://127.0.0.1:${port}' + path); return [answer.status, await answer.text()] }
         console.log(JSON.stringify(await Promise.all(${JSON.stringify(paths)}.map(page))))`,
      ],
      { encoding: 'utf8' },
    ),
  )

test('the pages are served while the main thread is stalled', async () => {
  server = await ObserveServer.start(options)
  expect(asked(server.port, ['/metrics', '/readyz', '/healthz'])).toEqual([
    [200, 'epoch 7\n'],
    [503, 'no permit\n'],
    [200, 'ok\n'],
  ])
})

test('an agent that is stalled for too long is unhealthy', async () => {
  server = await ObserveServer.start({ ...options, stuckMs: 300 })
  expect(asked(server.port, ['/healthz'], 500)).toEqual([[503, expect.stringMatching(/^the agent has stood still for \d+ ms\n$/)]])
})

test('slow clients use no extra memory, and do not block probes', async () => {
  const ended: unknown[] = []
  server = await ObserveServer.start({ ...options, metrics: async () => 'x'.repeat(4_000_000), onEnd: (error) => ended.push(error) })
  const { port } = server
  const sockets = Array.from({ length: 64 }, () =>
    connect(port, '127.0.0.1', function get(this: Socket) {
      this.pause().write('GET /metrics HTTP/1.1\r\n\r\n')
    }).on('error', () => undefined),
  )
  const before = process.memoryUsage.rss()
  await setTimeout(1_000)
  expect(asked(port, ['/healthz'])).toEqual([[200, 'ok\n']])
  expect(process.memoryUsage.rss() - before).toBeLessThan(100_000_000)
  for (const socket of sockets) socket.destroy()
  expect(ended).toEqual([])
})

test('the start fails if the port is in use', async () => {
  server = await ObserveServer.start(options)
  await expect(ObserveServer.start({ ...options, port: server.port })).rejects.toMatchObject({ code: 'EADDRINUSE' })
})

test('metrics are collected on demand, and requests share a collection', async () => {
  let epoch = 0
  const metrics = async (): Promise<string> => `epoch ${(epoch += 1)}\n`
  const epochsOf = async (numbersEveryMs: number): Promise<readonly string[]> => {
    server = await ObserveServer.start({ ...options, metrics, numbersEveryMs })
    const { port } = server
    const ask = async (): Promise<string> => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    const answers = [await ask(), await ask(), ...(await Promise.all([ask(), ask()]))]
    await server.stop()
    return answers
  }
  expect(await epochsOf(3_600_000)).toEqual(Array.from({ length: 4 }, () => 'epoch 1\n'))
  expect((await epochsOf(0)).slice(0, 2)).toEqual(['epoch 3\n', 'epoch 4\n'])
})

test('a failed collection fails the request, but not the agent', async () => {
  const failing = (): never => {
    throw new Error('the sockets are closed')
  }
  server = await ObserveServer.start({ ...options, metrics: failing, numbersEveryMs: 0 })
  const answer = await fetch(`http://127.0.0.1:${server.port}/metrics`)
  expect([answer.status, await answer.text()]).toEqual([500, 'the sockets are closed\n'])
})
