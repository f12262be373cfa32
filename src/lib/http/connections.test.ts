import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { Connections } from './connections.ts'
import { request } from './request.ts'

const running: Server[] = []
afterEach(() => {
  for (const server of running.splice(0)) server.close()
})

/** An answer to `/watch` has no end. */
async function serve() {
  const made: Socket[] = []
  const server = createServer(({ url }, answer) => (url === '/watch' ? answer.write('begun') : answer.end('ok')))
  server.on('connection', (socket) => made.push(socket))
  running.push(server)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, made }
}

test('a burst of calls reuses all short-lived connections of the previous burst', async () => {
  const { url, made } = await serve()
  const connections = new Connections({ server: url, tls: () => ({}), idleMs: 60_000 })
  const call = async (): Promise<string> => {
    const answer = await request(connections, { url, method: 'DELETE', headers: {} }, new AbortController().signal)
    return answer.text()
  }
  for (let burst = 0; burst < 3; burst++) await Promise.all(Array.from({ length: 24 }, call))
  connections.close()
  expect(made).toHaveLength(24)
})

const listed = (port = 0): string => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`

/** The kernel's timer at the client's end, where 02 is keep-alive. Both ports must match: a closed connection may still have the client's. */
const timerOf = ({ remotePort, localPort }: Socket): string | undefined =>
  readFileSync('/proc/self/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .find(([, from, to]) => from === listed(remotePort) && to === listed(localPort))?.[5]
    ?.slice(0, 2)

test('a watch does not wait for a server that has lost its power', async () => {
  const { url, made } = await serve()
  const connections = new Connections({ server: url, tls: () => ({}), keepAlive: false })
  const watching = new AbortController()
  await request(connections, { url: `${url}/watch`, method: 'GET', headers: {} }, watching.signal)
  expect(made.map(timerOf)).toEqual(['02'])
  watching.abort()
  connections.close()
})

test('after a timeout, the next connection tries another server first', async () => {
  const [best, other] = [await serve(), await serve()]
  const connections = new Connections({ server: best.url, servers: () => [best.url, other.url], tls: () => ({}), keepAlive: false })
  const asked: number[][] = []
  const ask = async (): Promise<void> => {
    await request(connections, { url: best.url, method: 'GET', headers: {} }, new AbortController().signal)
    asked.push([best.made.length, other.made.length])
  }
  await ask()
  connections.forgetIdle()
  await ask()
  connections.close()
  expect(asked).toEqual([
    [1, 0],
    [1, 1],
  ])
})

test('a request with a body and an aborted signal rejects, and raises no uncaught error', async () => {
  const { url, made } = await serve()
  const connections = new Connections({ server: url, tls: () => ({}) })
  const sent = request(connections, { url, method: 'PUT', headers: {}, body: '{}' }, AbortSignal.abort())
  await expect(sent).rejects.toMatchObject({ name: 'AbortError', message: 'the request was aborted' })
  expect(made).toEqual([])
})

test('an abort between the headers and the body fails the read', async () => {
  const { url } = await serve()
  const connections = new Connections({ server: url, tls: () => ({}), keepAlive: false })
  const aborting = new AbortController()
  const answer = await request(connections, { url: `${url}/watch`, method: 'PUT', headers: {}, body: '{}' }, aborting.signal)
  aborting.abort()
  await expect(answer.text()).rejects.toThrow(/abort|close/i)
})
