/** Nodes that come back by themselves: the coordinator's shell against the embedded API server. */
import { afterEach, expect, test, vi } from 'vitest'
import { fencingEpochs } from '../../../src/app/agent/fences/committed-fence.ts'
import { contactOf } from '../../../src/consensus/protocol/contact.ts'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import type { Membership } from '../../../src/consensus/protocol/membership.ts'
import { returnPolicy } from '../../../src/consensus/protocol/rejoin.ts'
import type { Configuration } from '../../../src/domain/config/schema.ts'
import type { RecordedReturn } from '../../../src/domain/failover/fence/fence.ts'
import { Rejoining } from '../../../src/domain/unfence/rejoining.ts'
import { Unfencing } from '../../../src/domain/unfence/unfencing.ts'
import { testEnv } from '../../support/env.ts'
import { createFailoverBed, eventually, type FailoverBed, testConfig } from '../../support/failover-bed.ts'
import { agent, fencing, first, lifeOf, unfencing } from '../../support/protocol-states.ts'

let bed: FailoverBed
const stopping = new AbortController()
const endings: (() => void)[] = []
afterEach(async () => {
  for (const end of endings.splice(0)) end()
  await bed.close()
})

const b1 = nodeId('b1')

/** a1 coordinates; the fenced nodes are heard and have killed. */
async function coordinatorOf(membership: Membership, failover: Partial<Configuration['failover']> = {}) {
  bed = await createFailoverBed()
  const fencedNodes = membership.members.filter(({ standing }) => standing === 'fenced').map(({ node }) => node)
  bed.store.create('fences', {
    metadata: { name: `fence-${membership.epoch}` },
    spec: { epoch: membership.epoch, clusterId: 'test', nodes: fencedNodes, rooms: [], reason: 'test', dryRun: false },
  })
  const { state } = agent('a1', { durable: { membership } })
  for (const node of fencedNodes)
    Object.assign(contactOf(state, node), {
      heardAtMs: Infinity,
      incarnation: lifeOf(node),
      statement: { killedEpoch: membership.epoch, isLeaving: false },
    })
  const asked: string[] = []
  const env = testEnv({
    configuration: { failover: { ...testConfig, rejoin: { nodes: 'automatic', rooms: 'manual' }, rejoinAfterMs: 100, ...failover } },
    client: bed.client,
    state: () => state,
    feed: (input) => {
      if (input.kind !== 'unfence') return
      asked.push(`${input.nodes.join()} by ${input.by}`)
      state.durable = { ...state.durable, membership: unfencing(membership, ...input.nodes) }
    },
    signal: stopping.signal,
  })
  const { rejoin, rejoinAfterMs, singleNodes } = env.configuration.failover
  const executed = () => fencingEpochs(membership, singleNodes)
  const rejoining = new Rejoining(env, returnPolicy(rejoin, rejoinAfterMs), new Unfencing(env, { reported: () => [] }), executed)
  const timer = setInterval(() => {
    rejoining.review(true)
  }, 20)
  endings.push(() => clearInterval(timer))
  const returns = (): readonly RecordedReturn[] | undefined =>
    (bed.store.get('fences', undefined, `fence-${membership.epoch}`)?.['status'] as { returns?: readonly RecordedReturn[] } | undefined)
      ?.returns
  return { asked, returns, waiting: () => rejoining.waiting(), readReplies: () => rejoining.readReplies() }
}

test('a node that was fenced alone is un-fenced automatically, and its Fence records that', async () => {
  const { asked, returns, waiting } = await coordinatorOf(fencing(first, 'b1'))
  await eventually('its un-fence', () => asked.length > 0)
  expect(asked).toEqual(['b1 by roomfence'])
  await eventually('nothing is waited for', () => returns()?.length === 0)
  expect(waiting()).toEqual([])
  const unfenced = () =>
    (bed.store.get('fences', undefined, 'fence-1')?.['status'] as { unfenced?: readonly { by: string }[] } | undefined)?.unfenced
  expect(await eventually('the record', unfenced)).toMatchObject([{ node: 'b1', by: 'roomfence' }])
})

test('a rejected automatic un-fence gives its reason in the Fence, not in an operator’s reply', async () => {
  const { asked, returns } = await coordinatorOf(fencing(first, 'b1'))
  bed.store.create('volumeattachments', {
    metadata: { name: 'left-over', finalizers: ['gone.example/attached'] },
    spec: { attacher: 'gone.example', nodeName: 'b1', source: { persistentVolumeName: 'other' } },
  })
  await eventually('the reason', () =>
    returns()?.some(({ waitingFor }) => waitingFor.includes('VolumeAttachment left-over still attached')),
  )
  expect(asked).toEqual([])
  expect(bed.store.get('nodes', undefined, b1)?.metadata.annotations?.['roomfence.io/unfence-answer']).toBeUndefined()
})

test('a lost room waits for an operator, and shows the command', async () => {
  const { asked, returns } = await coordinatorOf(fencing(first, 'b1', 'b2'))
  await eventually('what is waited for', () => returns()?.length === 2)
  expect(returns()?.[0]).toMatchObject({
    node: 'b1',
    waitingFor: expect.stringMatching(/^an operator, because /) as string,
    command: 'roomfence unfence --node b1 --by NAME',
  })
  expect(Date.parse(returns()?.[0]?.since ?? '')).toBeGreaterThan(0)
  await eventually('events', () =>
    bed.store.list('events').some((event) => (event as unknown as { reason: string }).reason === 'ReturnWaits'),
  )
  expect(asked).toEqual([])
})

test.each([
  ['on', 'roomfence unfence --node b1 --by NAME'],
  ['off', 'roomfence unfence --node b1 --by NAME'],
] as const)('the API server accepts the command, with failover.singleNodes: %s', async (singleNodes, command) => {
  const { waiting } = await coordinatorOf(fencing(first, 'b1'), { singleNodes, rejoin: { nodes: 'manual', rooms: 'manual' } })
  await eventually('what is waited for', () => waiting().length === 1)
  expect(waiting()).toMatchObject([{ node: 'b1', command }])
})

test('an un-fence that waits for its back-off is reported, instead of the command that was just typed', async () => {
  const { waiting, readReplies } = await coordinatorOf(fencing(first, 'b1', 'b2'))
  const annotations = {
    'roomfence.io/unfence': 'true,ada',
    'roomfence.io/unfence-answer': 'rejected: an un-fence is accepted from noon on',
  }
  await bed.client.patchMerge('/api/v1/nodes/b1', { metadata: { annotations } })
  await vi.waitFor(async () => {
    await readReplies()
    expect(waiting()).toMatchObject([
      { node: 'b1', waitingFor: expect.stringContaining('accepted from noon on'), command: expect.stringMatching(/^wait.* --force$/) },
      { node: 'b2', command: 'roomfence unfence --node b2 --by NAME' },
    ])
  }, 15_000)
})
