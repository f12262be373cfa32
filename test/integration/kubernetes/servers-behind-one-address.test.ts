/** Two API servers behind one address, one of which dies with its room; and an authority that is replaced while an agent runs. */
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { startApiServer } from '../../../src/testbed/stand-ins/apiserver/server.ts'
import { createKubeClient } from '../../../src/lib/kubernetes/client.ts'
import { serviceAccountCredentials } from '../../../src/lib/kubernetes/credentials.ts'
import { paths } from '../../../src/lib/kubernetes/resources.ts'

const endings: (() => unknown)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

const tokens = { secret: { name: 'admin', groups: ['system:masters'] } }
const node = (name: string): object => ({ apiVersion: 'v1', kind: 'Node', metadata: { name } })

/** Every other connection belongs to the server that dies: from then on they are taken, and nobody answers on them. */
async function startRelay(target: number) {
  const sockets = new Set<Socket>()
  const ofTheDead = new Set<Socket>()
  let count = 0
  let isDead = false
  const relay = createServer((socket) => {
    count += 1
    const isOfTheDead = count % 2 === 1
    sockets.add(socket)
    socket.on('error', () => socket.destroy())
    if (isOfTheDead) ofTheDead.add(socket)
    if (isOfTheDead && isDead) return
    const onward = connect(target, '127.0.0.1')
    sockets.add(onward)
    onward.on('error', () => socket.destroy())
    socket.on('data', (chunk) => (isDead && isOfTheDead ? undefined : onward.write(chunk)))
    onward.on('data', (chunk) => (isDead && isOfTheDead ? undefined : socket.write(chunk)))
  })
  relay.listen(0, '127.0.0.1')
  await once(relay, 'listening')
  endings.push(() => {
    for (const socket of sockets) socket.destroy()
    relay.close()
  })
  const address = relay.address()
  return { port: typeof address === 'object' ? (address?.port ?? 0) : 0, loseOne: () => (isDead = true) }
}

function credentialsFor(port: number, caPem: string) {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-account-'))
  endings.push(() => rmSync(folder, { recursive: true }))
  const replaceAuthority = (pem: string): void => writeFileSync(join(folder, 'ca.crt'), pem)
  replaceAuthority(caPem)
  writeFileSync(join(folder, 'token'), 'secret')
  const environment = { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: String(port) }
  return { credentials: serviceAccountCredentials(folder, environment), replaceAuthority }
}

test('no call waits for its timeout when one of two API servers fails', async () => {
  const server = await startApiServer({ tokens })
  endings.push(() => server.close())
  const relay = await startRelay(Number(new URL(server.url).port))
  // A call that waits for the dead one fails.
  const client = createKubeClient({ credentials: credentialsFor(relay.port, server.caPem).credentials, timeoutMs: 8_000 })
  endings.push(() => client.close())
  await client.create(paths.nodes, node('n1'))
  await Promise.all(Array.from({ length: 6 }, async () => client.get(paths.node('n1'))))
  relay.loseOne()
  // Nobody had a reason to write since the room was heard last.
  await new Promise((resolve) => setTimeout(resolve, 1_500))
  for (let count = 0; count < 4; count += 1) {
    await Promise.all(Array.from({ length: 6 }, async () => client.get(paths.node('n1'))))
    await client.patchMerge(paths.node('n1'), { metadata: { labels: { count: String(count) } } })
  }
  expect(await client.get(paths.node('n1'))).toMatchObject({ metadata: { labels: { count: '3' } } })
})

test('the cluster’s certificate authority can be replaced while an agent runs', async () => {
  const before = await startApiServer({ tokens })
  const port = Number(new URL(before.url).port)
  const { credentials, replaceAuthority } = credentialsFor(port, before.caPem)
  const client = createKubeClient({ credentials, timeoutMs: 8_000 })
  endings.push(() => client.close())
  await client.probe()
  await before.close()
  const after = await startApiServer({ tokens, port })
  endings.push(() => after.close())
  await expect(client.probe()).rejects.toThrow(/certificate/)
  replaceAuthority(after.caPem)
  await client.probe()
})
