import { afterEach, expect, test, vi } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { incarnation, nodeId } from '../../../consensus/protocol/ids.ts'
import { keyOf } from '../../../consensus/wire/packet.ts'
import { Transport } from '../../../consensus/wire/transport.ts'
import { Network, PeerProbes } from './network.ts'

const running: Transport[] = []
afterEach(async () => {
  await Promise.all(running.splice(0).map(async (one) => one.stop()))
})

const key = keyOf(Buffer.alloc(32, 7))
const [a1, b1] = [nodeId('a1'), nodeId('b1')]

async function start(name: string, probes?: PeerProbes): Promise<Transport> {
  const transport = await Transport.open({
    node: nodeId(name),
    incarnation: incarnation(`${name}-life`),
    paths: ['node', 'storage'].map((path) => ({ name: path, listenHost: '127.0.0.1', listenPort: 0 })),
    keys: { current: () => key, accepted: () => [key] },
    clock: () => performance.now(),
    ...(probes && { onEcho: (echo) => probes.onEcho(echo) }),
  })
  running.push(transport)
  return transport
}

test('large probes are echoed on each path, and measure the peer’s clock rate', async () => {
  let nowMs = 1_000
  const heardOnMs = new Map([
    ['b1 node', Infinity],
    ['b1 storage', Infinity],
  ])
  const probes = new PeerProbes(heardOnMs)
  const [a, b] = [await start('a1', probes), await start('b1')]
  a.setPeers([{ node: b1, addresses: b.addresses() }])
  b.setPeers([{ node: a1, addresses: a.addresses() }])
  const review = (): void => probes.takeDue([{ node: b1, addresses: b.addresses() }], nowMs).forEach((to) => a.probe(to))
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

test('a clock rate is measured over an interval, which restarts with the peer’s process', () => {
  const probes = new PeerProbes(new Map())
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

test('the protocol is told only of packets that were dropped since the last review', async () => {
  const configuration = { paths: [{ name: 'node', listenHost: '127.0.0.1', listenPort: 0 }], stateDirectory: '/nonexistent' }
  const network = await Network.open(testEnv({ configuration }), incarnation('a1-1'), {
    current: () => key,
    accepted: () => [key],
  } as never)
  running.push(network.transport)
  const feed = vi.fn()
  const calls = [0, 3, 3, 4].map((count) => {
    vi.spyOn(network.transport, 'dropped').mockReturnValue(count)
    network.review(feed)
    return feed.mock.calls.length
  })
  expect(calls).toEqual([0, 1, 1, 2])
})
