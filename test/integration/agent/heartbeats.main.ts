/** One end of a heartbeat path, as a process that can live in a network namespace: sends a large cluster's messages, or says what of them came. */
import { createSocket } from 'node:dgram'
import { keyOf } from '../../../src/consensus/wire/packet.ts'
import { pagesOf } from '../../../src/consensus/wire/storage-report.ts'
import { Transport } from '../../../src/consensus/wire/transport.ts'
import { clusterId, epoch, incarnation, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { genesis } from '../../../src/consensus/protocol/membership.ts'
import { storageEntry } from '../../support/storage-entry.ts'

const [role = '', own = '', peer = ''] = process.argv.slice(2)
const PORT = 9812
const NODES = 200
const CONNECTIONS = 1_000
const key = keyOf(Buffer.from('0123456789abcdef0123456789abcdef'))
const others = { sender: 'receiver', receiver: 'sender' } as const

/** Its address comes when the namespaces are joined. */
async function opened(): Promise<Transport> {
  for (;;) {
    try {
      return await Transport.open({
        node: nodeId(role),
        incarnation: incarnation(`${role}-life`),
        paths: [{ name: 'node', listenHost: own, listenPort: PORT }],
        keys: { current: () => key, accepted: () => [key] },
        clock: () => performance.now(),
      })
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
  }
}

const transport = await opened()
const other = nodeId(others[role as keyof typeof others])
transport.setPeers([{ node: other, addresses: [{ path: 'node', host: peer, port: PORT }] }])

if (role === 'sender') {
  const members = Array.from({ length: NODES }, (_, index) => ({
    node: nodeId(`node-${index}.example.org`),
    room: room(index % 2 === 0 ? 'a' : 'b'),
    incarnation: incarnation(crypto.randomUUID()),
    addresses: [{ path: 'node', host: `10.0.${index >> 8}.${index & 255}`, port: PORT }],
  }))
  const membership = genesis(clusterId('large'), members, room('a'), 'w0')
  const entries = Array.from({ length: CONNECTIONS }, (_, index) =>
    storageEntry(`node-${index % NODES}.example.org`, { resource: `pvc-${crypto.randomUUID()}` }),
  )
  const stray = createSocket('udp4')
  let sequence = 0
  setInterval(() => {
    sequence += 1
    transport.send(other, { kind: 'learn', membership })
    for (const page of pagesOf(epoch(0), sequence, entries)) transport.send(other, page)
    // The receiver refuses what comes of these: for its first bytes, or for the version in the third. The large one has to be cut by IP.
    stray.send(Buffer.alloc(100, 'x'), PORT, peer)
    stray.send(Buffer.alloc(5_000, 'RF9'), PORT, peer)
  }, 200)
} else {
  let nodes = 0
  const pages = new Map<number, number>()
  transport.onMessage(({ message }) => {
    if (message.kind === 'learn') nodes = message.membership.members.length
    if (message.kind === 'storage-report') pages.set(message.page, message.entries.length)
    const connections = [...pages.values()].reduce((sum, count) => sum + count, 0)
    process.stdout.write(`${JSON.stringify({ nodes, connections, refused: transport.stats().refused })}\n`)
  })
}
