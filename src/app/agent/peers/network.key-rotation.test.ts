/** Key rotations between real transports on loopback. After every step, each node must hear each other node. */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { first, lifeOf, names } from '../../../../test/support/protocol-states.ts'
import { epoch, type NodeId } from '../../../consensus/protocol/ids.ts'
import { KeyRing } from '../../../consensus/wire/keys.ts'
import { Transport } from '../../../consensus/wire/transport.ts'
import { advanceRotation } from './network.ts'

let keyClockMs = 0

async function startNode(folder: string, node: NodeId, key: string) {
  const files = { file: join(folder, node), handOverFile: join(folder, `${node}.handover`) }
  const write = (name: string): void => writeFileSync(files.file, `${name}-0123456789abcdef0123456789abcdef`, { mode: 0o600 })
  write(key)
  const keys = new KeyRing(
    files,
    (problem) => expect.fail(problem),
    () => keyClockMs,
  )
  const paths = [{ name: 'node', listenHost: '127.0.0.1', listenPort: 0 }]
  const transport = await Transport.open({ node, incarnation: lifeOf(node), paths, keys, clock: () => performance.now() })
  const heard = new Set<string>()
  transport.onMessage(({ from, message }) => message.kind === 'want' && heard.add(`${from} ${message.epoch}`))
  const stop = async (): Promise<void> => {
    keys.stop()
    await transport.stop()
  }
  onTestFinished(stop)
  return { node, keys, transport, heard, write, stop }
}

/** 75 s pass for the keys in each round. */
async function expectContact(nodes: readonly Awaited<ReturnType<typeof startNode>>[]): Promise<void> {
  const peers = nodes.map(({ node, transport }) => ({ node, addresses: transport.addresses() }))
  for (const { transport } of nodes) transport.setPeers(peers)
  for (let round = 0; round < 4; round++) {
    keyClockMs += 75_000
    await vi.waitFor(
      () => {
        for (const { node, keys, transport } of nodes) {
          advanceRotation(keys, transport, node, first)
          for (const to of names) if (to !== node) transport.send(to, { kind: 'want', epoch: epoch(keyClockMs) })
        }
        for (const { node, heard } of nodes) expect(names.filter((from) => !heard.has(`${from} ${keyClockMs}`))).toEqual([node])
      },
      { interval: 5, timeout: 4_000 },
    )
  }
}

it.each([
  ['the Secret reaches one node after the other', '0:new 1:new 2:new 3:new'],
  ['agents restart with the new Secret', '0:new:restart 1:new 0:new:restart 2:new:restart 3:new:restart'],
  ['the key changes again before all have it', '0:new 1:new 0:third 2:third 3:new 1:third 3:third'],
  ['an agent crashes in between', '0:new 0:new:crash 1:new 2:new 3:new'],
  ['the change is rolled back', '0:new 1:new 0:old 2:new 1:old 2:old'],
])(
  'keeps all nodes in contact and ends with one key when %s',
  async (_, steps) => {
    const folder = mkdtempSync(join(tmpdir(), 'roomfence-rotation-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const nodes = await Promise.all(names.map(async (node) => startNode(folder, node, 'old')))
    await expectContact(nodes)
    for (const [index, key = '', restart] of steps.split(' ').map((step) => step.split(':'))) {
      const one = nodes[Number(index)] ?? expect.fail('no such node')
      if (restart === undefined) {
        one.write(key)
        one.keys.reload()
      } else {
        if (restart === 'restart') one.keys.handOver()
        await one.stop()
        nodes[Number(index)] = await startNode(folder, one.node, key)
      }
      await expectContact(nodes)
    }
    expect(new Set(nodes.flatMap(({ keys }) => keys.accepted().map(({ id }) => id))).size).toBe(1)
    expect(readdirSync(folder)).toEqual(names)
  },
  30_000,
)
