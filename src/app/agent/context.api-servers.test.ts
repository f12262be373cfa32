import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { fencing, first } from '../../../test/support/protocol-states.ts'
import { createKubeClient } from '../../lib/kubernetes/client.ts'
import { apiServersFor } from './context.ts'

const cluster = { apiServers: { a: 'https://a', b: 'https://b' } }
const ofRooms = { cluster, datastore: { kind: 'none' } } as const

test('the API server in the agent’s room is used first, and one in a fenced room only as a last resort', () => {
  expect(apiServersFor(ofRooms, { room: 'b', membership: undefined })).toEqual(['https://b', 'https://a'])
  expect(apiServersFor(ofRooms, { room: 'b', membership: fencing(first, 'b1') })).toEqual(['https://b', 'https://a'])
  expect(apiServersFor(ofRooms, { room: 'b', membership: fencing(first, 'b1', 'b2') })).toEqual(['https://a'])
  expect(apiServersFor(ofRooms, { room: 'b', membership: fencing(first, 'a1', 'a2', 'b1', 'b2') })).toEqual(['https://b', 'https://a'])
  expect(apiServersFor({ ...ofRooms, cluster: { apiServers: {} } }, { room: 'b', membership: first })).toEqual([])
})

test('no API server is used beside the datastore of a fenced node, although the rest of its room is alive', () => {
  const datastore = {
    kind: 'command',
    instances: { a1: 'rooma', b1: 'roomb' },
    program: ['x'],
    onPromotion: [],
    onOld: [],
    lookEveryMs: 1_000,
    mayGiveUpMs: 0,
  } as const
  const serversWith = (...fenced: readonly string[]) =>
    apiServersFor({ cluster, datastore }, { room: 'b', membership: fencing(first, ...fenced) })
  expect(serversWith('b1')).toEqual(['https://a'])
  expect(serversWith('b2')).toEqual(['https://b', 'https://a'])
})

const servers: Server[] = []
afterEach(() => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections()
    server.close()
  }
})

async function startServer(name: string): Promise<string> {
  const server = createServer((_, response) => void response.end(JSON.stringify({ name })))
  servers.push(server)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('a client uses the first server, falls back to the next, and leaves a server that is no longer wanted', async () => {
  const [own, other] = [await startServer('own'), await startServer('other')]
  let wanted = [own, other]
  const credentials = { server: 'http://127.0.0.1:1', tls: () => ({}), authorization: async () => undefined }
  const client = createKubeClient({ credentials, servers: () => wanted, timeoutMs: 5_000 })
  expect(await client.get('/')).toEqual({ name: 'own' })
  wanted = [other]
  expect(await client.get('/')).toEqual({ name: 'other' })
  wanted = [own, other]
  servers[0]?.closeAllConnections()
  servers[0]?.close()
  expect(await client.get('/')).toEqual({ name: 'other' })
  client.close()
})
