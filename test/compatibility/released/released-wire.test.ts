/** This version exchanges packets with an agent of the first release. payloads.json has the bytes that its encoder wrote for these messages. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { encodeMessage, type WireMessage } from '../../../src/consensus/wire/message-codec.ts'
import { Transport } from '../../../src/consensus/wire/transport.ts'
import { encodePacket, keyOf, NO_NONCE, type Nonce } from '../../../src/consensus/wire/packet.ts'
import { bootId, epoch, incarnation, nodeId } from '../../../src/consensus/protocol/ids.ts'
import { setup } from '../../support/known.ts'
import { FIRST_RELEASE, releasedText } from './releases.ts'

const payloads = JSON.parse(releasedText(FIRST_RELEASE, 'payloads.json')) as Record<string, string>
const flags = {
  isInSync: true,
  isLeaving: true,
  isApiReachable: true,
  isDryRun: false,
  isInformed: false,
  isAcked: true,
  isRestarting: true,
}
const statement = { bootId: bootId('boot'), watchdogMs: 5000, killedEpoch: -1, witnessVersion: 3, ...flags }
const door = { node: nodeId('b1'), ackedAgoMs: 7, installedAgoMs: 9, watchdogMs: 5000, isOfFormerVotes: false }
const heartbeat = { kind: 'heartbeat', sequence: 1, epoch: epoch(2), digest: 'd', statement } as const
const consent = { kind: 'consent', statement } as const
const doorsWith = (change: object) =>
  ({ kind: 'doors', epoch: epoch(2), doors: [door, { ...door, node: nodeId('b2'), ...change }] }) as const
const [self, peer, key] = [nodeId('a1'), nodeId('a2'), keyOf(Buffer.alloc(32, 7))]

/** A transport of this version, and a socket that has greeted it as the first release. */
async function connected() {
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  await once(socket, 'listening')
  const keys = { current: () => key, accepted: () => [key] }
  const paths = [{ name: 'node', listenHost: '127.0.0.1', listenPort: 0 }]
  const transport = await Transport.open({ node: self, incarnation: incarnation('new'), paths, keys, clock: () => performance.now() })
  onTestFinished(async () => {
    socket.close()
    await transport.stop()
  })
  transport.setPeers([{ node: peer, addresses: [{ path: 'node', host: '127.0.0.1', port: socket.address().port }] }])
  const heard: WireMessage[] = []
  transport.onMessage(({ message }) => heard.push(message))
  const nextPacket = async () => ((await once(socket, 'message')) as [Buffer])[0]
  let [counter, receiverNonce] = [0, NO_NONCE]
  const send = (message: WireMessage): void => {
    const header = {
      sender: peer,
      incarnation: incarnation('old'),
      senderNonce: '1'.repeat(16) as Nonce,
      receiverNonce,
      counter: ++counter,
      path: 'node',
    }
    const hex = payloads[message.kind]
    const packet = encodePacket({ ...header, message }, self, key, hex === undefined ? undefined : Buffer.from(hex, 'hex'))
    if (packet.isWhole) socket.send(packet.bytes, transport.addresses()[0]?.port, '127.0.0.1')
  }
  const hear = async (message: WireMessage) => {
    send(message)
    return vi.waitUntil(() => heard.shift(), 10_000)
  }
  const payloadFor = async (message: Parameters<typeof transport.send>[1]): Promise<string> => {
    transport.send(peer, message)
    const packet = await nextPacket()
    return packet.subarray(-32 - packet.readUInt16BE(34), -32).toString('hex')
  }
  send(heartbeat)
  receiverNonce = (await nextPacket()).toString('hex', 8, 16) as Nonce
  await hear(heartbeat)
  return { transport, hear, payloadFor }
}

test('its messages are understood, and it does not look stranded', async () => {
  const { hear } = await connected()
  for (const message of [heartbeat, doorsWith({ watchdogMs: undefined }), consent]) expect(await hear(message)).toEqual(message)
})

test('it gets exactly its own encoding, no unknown messages, and no conditional watchdog', async () => {
  const { transport, payloadFor } = await connected()
  transport.send(peer, setup())
  for (const message of [heartbeat, consent, doorsWith({ isOfFormerVotes: true })])
    expect(await payloadFor(message)).toBe(payloads[message.kind])
})

test('it gets a long message in one packet', async () => {
  const long = { ...doorsWith({}), doors: Array.from({ length: 100 }, () => door) }
  expect(await (await connected()).payloadFor(long)).toBe(encodeMessage(long, true).toString('hex'))
})

test('a peer that has sent anything newer gets the current encoding from then on', async () => {
  const { hear, payloadFor } = await connected()
  await hear(setup())
  expect(await hear(heartbeat)).toMatchObject({ statement: { isAcked: false } })
  expect(await payloadFor(heartbeat)).toBe(encodeMessage(heartbeat).toString('hex'))
})
