/** The agent that is left when the preferred room has gone, there is no witness and no API server: paused, until an operator speaks. */
import { statSync } from 'node:fs'
import { afterEach, expect, test } from 'vitest'
import { readStatus, requestAndWait } from '../../../src/app/agent/requests/client.ts'
import { controlSocket } from '../../../src/app/agent/requests/control.ts'
import { runAgent } from '../../../src/app/agent/run.ts'
import { FORCED_STEP } from '../../../src/consensus/protocol/forced.ts'
import { clusterId, incarnation, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { genesis, type Membership } from '../../../src/consensus/protocol/membership.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { fencedEpoch, fencedTaint } from '../../../src/domain/failover/fence/taints.ts'
import { nodeView } from '../../../src/lib/kubernetes/node.ts'
import { paths } from '../../../src/lib/kubernetes/resources.ts'
import { freeUdpPort } from '../../../src/testbed/stand-ins/link/ports.ts'
import { createFailoverBed } from '../../support/failover-bed.ts'
import { fencing } from '../../support/protocol-states.ts'
import { storePolicies } from '../../support/stored-policies.ts'
import { until } from '../../support/timing.ts'
import { createNodeOnDisk } from './node-on-disk.ts'

const endings: (() => void | Promise<void>)[] = []
afterEach(async () => {
  for (const end of endings.splice(0).toReversed()) await end()
})

/** Node b1 of a cluster of a1 (preferred room a, never there) and b1, without a witness. */
async function leftAlone(server?: Parameters<typeof createNodeOnDisk>[0]['server'], change = (first: Membership) => first) {
  const at = (listening: number) => [{ path: 'node', host: '127.0.0.1', port: listening }]
  const made = await createNodeOnDisk({
    node: 'b1',
    ...(server && { server }),
    more: { timings: { apiCallMs: 2_000 } },
    membership: async (own, port) =>
      change(
        genesis(
          clusterId('left'),
          [
            { node: nodeId('a1'), room: room('a'), incarnation: incarnation('a1-1'), addresses: at(await freeUdpPort('127.0.0.1')) },
            { node: nodeId('b1'), room: room('b'), incarnation: own, addresses: at(port) },
          ],
          room('a'),
          undefined,
        ),
      ),
  })
  endings.push(made.remove)
  return made
}

test('a room continues on a confirmation over the control socket, without API server and witness, and reports its progress', async () => {
  const { file, state } = await leftAlone()
  const printed: string[] = []
  const print = (line: string): void => void printed.push(line)
  const confirm = async (node: string) =>
    requestAndWait({ config: file, request: { kind: 'confirm-dead', rooms: [], nodes: [node], by: 'ada' }, waitMs: 30_000, print })
  await expect(confirm('a1')).rejects.toThrow('does not answer on')

  const agent = await runAgent(loadConfiguration(file, {}))
  endings.push(() => agent.stop())
  expect(statSync(controlSocket(state)).mode & 0o777).toBe(0o600)
  expect(await confirm('b1')).toBe(1)
  expect(printed.splice(0)).toEqual(['rejected: b1 is alive: it answers you'])
  expect((await fetch(`http://127.0.0.1:${agent.observePort}/readyz`)).status).toBe(503)

  expect(await confirm('a1')).toBe(0)
  expect(printed.at(0)).toContain('Fencing a1 on the confirmation of ada, in a forced epoch')
  expect(printed.at(-1)).toBe(`epoch ${FORCED_STEP}: a1 fenced by the confirmation of ada`)
  await until('it is ready', 10_000, async () => (await fetch(`http://127.0.0.1:${agent.observePort}/readyz`)).status === 200)
  const status = (await readStatus(state)) as { proofs: unknown }
  expect(status.proofs).toMatchObject([{ node: 'a1', isProved: true, kind: 'human' }])

  const suspend = async (isSuspended: boolean) =>
    requestAndWait({ config: file, request: { kind: 'suspend-fencing', isSuspended, by: 'bob' }, waitMs: 30_000, print: () => {} })
  const statusOf = async () => (await readStatus(state)) as { fencingPausedBy: string | null; members: unknown }
  expect(await suspend(true)).toBe(0)
  expect((await statusOf()).fencingPausedBy).toBe('bob')
  expect(await suspend(false)).toBe(0)
  expect((await statusOf()).fencingPausedBy).toBeNull()
  const maintenance = async (isOn: boolean, node: string) =>
    requestAndWait({ config: file, request: { kind: 'maintenance', rooms: [], nodes: [node], isOn, by: 'bob' }, waitMs: 30_000, print })
  printed.splice(0)
  expect(await maintenance(true, 'b1')).toBe(1)
  expect(printed).toEqual(['rejected: nobody would be left to vote: leave one room out'])
  expect(await maintenance(true, 'a1')).toBe(0)
  expect((await statusOf()).members).toMatchObject([{ node: 'a1', standing: 'fenced', isInMaintenance: true }, { node: 'b1' }])
  expect(await maintenance(false, 'a1')).toBe(0)

  const unfence = async (node: string) =>
    requestAndWait({
      config: file,
      request: { kind: 'unfence', rooms: [], nodes: [node], isForced: false, by: 'ada' },
      waitMs: 30_000,
      print,
      isInteractive: true,
    })
  printed.splice(0)
  expect(await unfence('b1')).toBe(0)
  expect(await unfence('a1')).toBe(1)
  expect(printed).toEqual([
    expect.stringMatching(/^Back in service: b1\./),
    'rejected: b1 reaches no API server, and an un-fence needs one: ask a node that does',
  ])
})

test('a room without a permit also continues on an OperatorRequest, and replies there', async () => {
  const bed = await createFailoverBed()
  endings.push(() => bed.close())
  storePolicies(bed.store)
  const { url, caPem } = bed.server
  const { file } = await leftAlone({ url, caPem, token: 'test-token' })
  const agent = await runAgent(loadConfiguration(file, {}))
  endings.push(() => agent.stop())
  bed.store.create('operatorrequests', {
    metadata: { name: 'one' },
    spec: { verb: 'confirm-dead', rooms: ['a'], epoch: 0, clusterId: 'left', by: 'ada' },
  })
  const isReady = async () => (await fetch(`http://127.0.0.1:${agent.observePort}/readyz`)).status === 200
  await until('it has a permit', 30_000, isReady)
  expect(bed.store.get('operatorrequests', undefined, 'one')?.['status']).toMatchObject({
    reply: 'Accepted',
    text: 'Fencing a1 on the confirmation of ada, in a forced epoch',
    repliedBy: 'b1',
  })
})

test('a fenced node recovers by the command that its status prints, and removes its own taint', async () => {
  const bed = await createFailoverBed()
  endings.push(() => bed.close())
  await bed.client.patchMerge(paths.node('b1'), { spec: { taints: [fencedTaint(1)] } })
  const { file, state } = await leftAlone({ ...bed.server, token: 'test-token' }, (first) => fencing(first, 'b1'))
  const agent = await runAgent(loadConfiguration(file, {}))
  endings.push(() => agent.stop())
  await until('it prints the command', 30_000, async () =>
    JSON.stringify(await readStatus(state)).includes('confirm-dead --room a --by NAME'),
  )
  const confirm = async (isRecovery: boolean) =>
    requestAndWait({
      config: file,
      request: { kind: 'confirm-dead', rooms: ['a'], nodes: [], by: 'ada', isRecovery },
      waitMs: 30_000,
      print: () => {},
    })
  expect([await confirm(false), await confirm(true)]).toEqual([1, 0])
  const taintOf = async (node: string) => fencedEpoch(nodeView(await bed.client.get(paths.node(node))).taints)
  await until(
    'the taint has moved to a1',
    60_000,
    async () => (await taintOf('b1')) === undefined && (await taintOf('a1')) === FORCED_STEP + 1,
  )
}, 120_000)
