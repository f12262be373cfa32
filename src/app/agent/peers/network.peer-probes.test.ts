import { afterEach, expect, test, vi } from 'vitest'
import { incarnation, nodeId } from '../../../consensus/protocol/ids.ts'
import { keyOf } from '../../../consensus/wire/packet.ts'
import { createTransport, type Transport } from '../../../consensus/wire/transport.ts'
import { createPeerProbes, type PeerProbes } from './network.ts'

const running: Transport[] = []
afterEach(async () => {
  await Promise.all(running.splice(0).map(async (one) => one.stop()))
})

const key = keyOf(Buffer.alloc(32, 7))
const [a1, b1] = [nodeId('a1'), nodeId('b1')]

async function start(name: string, probes?: PeerProbes): Promise<Transport> {
  const transport = await createTransport({
    node: nodeId(name),
    incarnation: incarnation(`${name}-life`),
    paths: ['node', 'storage'].map((path) => ({ name: path, listenHost: '127.0.0.1', listenPort: 0 })),
    keys: { current: () => key, accepted: () => [key] },
    clock: () => performance.now(),
    ...(probes && { onEcho: probes.onEcho }),
  })
  running.push(transport)
  return transport
}

test('large packets come back on each path, and tell how fast the other clock runs', async () => {
  let nowMs = 1_000
  const heardOnMs = new Map([
    ['b1 node', Infinity],
    ['b1 storage', Infinity],
  ])
  const probes = createPeerProbes({ nowMs: () => nowMs, heardOnMs })
  const [a, b] = [await start('a1', probes), await start('b1')]
  a.setPeers([{ node: b1, addresses: b.addresses() }])
  b.setPeers([{ node: a1, addresses: a.addresses() }])
  const review = (): void => probes.review([{ node: b1, addresses: b.addresses() }], (to) => a.probe(to))
  // The first ones only teach each other's nonces.
  review()
  expect([...probes.unansweredSinceMs]).toEqual([
    ['b1 node', 1_000],
    ['b1 storage', 1_000],
  ])
  await vi.waitFor(
    () => {
      const { size } = probes.unansweredSinceMs
      nowMs += 30_000
      if (size > 0) review()
      expect(size).toBe(0)
    },
    { timeout: 10_000, interval: 200 },
  )
})

test('the rate of a clock is taken over a while, and begins anew with the peer', () => {
  const probes = createPeerProbes({ nowMs: () => 0, heardOnMs: new Map() })
  const echo = (atMs: number, theirMs: number, life = 'x') =>
    probes.onEcho({ from: b1, life, path: 'node', askedAtMs: atMs, theirMs, atMs })
  echo(0, 0)
  echo(10, 500)
  expect(probes.clockRates.size).toBe(0)
  echo(30_000, 33_000)
  expect(probes.clockRates.get('b1')?.share).toBeCloseTo(0.1)
  echo(60_000, 5, 'y')
  expect(probes.clockRates.get('b1')?.share).toBeCloseTo(0.1)
})
