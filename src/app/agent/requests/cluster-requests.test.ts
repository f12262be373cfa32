/** What operators ask for in the cluster: read by one agent, answered once, and then given on. */
import { afterEach, beforeEach, expect, test } from 'vitest'
import { createFailoverBed, eventually, type FailoverBed } from '../../../../test/support/failover-bed.ts'
import { agent, fencing, first, heartbeat, unfencing } from '../../../../test/support/protocol-states.ts'
import { storePolicies } from '../../../../test/support/stored-policies.ts'
import { nextEpoch } from '../../../consensus/protocol/membership.ts'
import type { Input } from '../../../consensus/protocol/state.ts'
import { createLog } from '../../../lib/observe/log.ts'
import { ClusterRequests } from './cluster-requests.ts'

const LATER = 20_000
let bed: FailoverBed
let over: AbortController
const timers = new Set<NodeJS.Timeout>()
beforeEach(async () => {
  bed = await createFailoverBed()
  over = new AbortController()
})
afterEach(async () => {
  for (const timer of timers) clearInterval(timer)
  over.abort()
  await bed.close()
})

function reader(membership = fencing(first, 'b1', 'b2')) {
  const made = agent('a1', { durable: { membership } })
  made.state.process.isApiReachable = true
  const confirmed: string[] = []
  const fed: Input[] = []
  const clock = { nowMs: LATER }
  const written = new ClusterRequests({
    client: bed.client,
    nowMs: () => clock.nowMs,
    isoTime: () => new Date().toISOString(),
    state: () => made.state,
    feed: (input) => {
      if (input.kind === 'confirm-dead') confirmed.push(`${input.nodes.join()} ${input.by}`)
      else fed.push(input)
      made.give(input, clock.nowMs)
    },
    reported: () => undefined,
    onUnfenceWritten: () => {},
    configuration: { isDryRun: false },
    signal: over.signal,
    log: createLog('fatal', 'test'),
  })
  const timer = setInterval(() => {
    clock.nowMs += 1_000
    written.review()
  }, 20)
  timers.add(timer)
  return { made, confirmed, fed, clock }
}

const now = (): string => new Date().toISOString()
const writeFence = async (confirmation: object): Promise<void> => {
  if (!bed.store.get('fences', undefined, 'fence-1'))
    bed.store.create('fences', { metadata: { name: 'fence-1' }, spec: { epoch: 1, clusterId: 'test', nodes: ['b1', 'b2'] } })
  await bed.client.patchMerge('/apis/roomfence.io/v1/fences/fence-1', { confirmation })
}
const replyOnFence = () =>
  (bed.store.get('fences', undefined, 'fence-1')?.['status'] as { confirmation?: { reply: string; text: string; at: string } } | undefined)
    ?.confirmation
const request = (name: string, change: object = {}): void => {
  const spec = { verb: 'confirm-dead', rooms: ['b'], epoch: 0, clusterId: 'test', by: 'ada', ...change }
  bed.store.create('operatorrequests', { metadata: { name }, spec })
}
const replyOn = (name: string) =>
  bed.store.get('operatorrequests', undefined, name)?.['status'] as { reply: string; text: string; repliedBy: string } | undefined

test('a confirmation on a Fence becomes the proof once it is accepted, and survives an agent restart', async () => {
  storePolicies(bed.store)
  const { confirmed } = reader()
  await writeFence({ nodes: ['b1'], by: 'ada', at: now() })
  await eventually('it is known', () => confirmed.length > 0)
  expect(replyOnFence()).toMatchObject({ reply: 'Accepted', repliedBy: 'a1' })
  const restarted = reader()
  await eventually('it is known again', () => restarted.confirmed.length > 0)
  expect([...confirmed, ...restarted.confirmed]).toEqual(['b1 ada', 'b1 ada'])
})

test('an accepted confirmation proves nothing after the node is un-fenced and fenced again', async () => {
  storePolicies(bed.store)
  const renewed = fencing(unfencing(fencing(first, 'b1', 'b2'), 'b1'), 'b1')
  const at = now()
  await writeFence({ nodes: ['b1', 'b2'], by: 'ada', at })
  const status = { confirmation: { by: 'ada', at, reply: 'Accepted', text: '', repliedBy: 'a2' } }
  await bed.client.patchMerge('/apis/roomfence.io/v1/fences/fence-1/status', { status })
  const { confirmed, clock } = reader(renewed)
  await eventually('it is known', () => confirmed.length > 0)
  const fromMs = clock.nowMs
  await eventually('time has gone by', () => clock.nowMs > fromMs + 20_000)
  expect(confirmed).toEqual(['b2 ada'])
})

test('a rejected confirmation never takes effect, and the next one is judged separately', async () => {
  storePolicies(bed.store)
  const { made, confirmed, clock } = reader()
  const at = now()
  made.hear('b1', heartbeat(first), clock.nowMs + 500)
  const stayAlive = setInterval(() => void made.hear('b1', heartbeat(first), clock.nowMs), 5)
  timers.add(stayAlive)
  await writeFence({ nodes: ['b1'], by: 'ada', at })
  await eventually('it is answered', () => replyOnFence() !== undefined)
  expect(replyOnFence()).toMatchObject({ reply: 'Rejected', text: expect.stringContaining('heard b1') })
  clearInterval(stayAlive)
  const silentFromMs = clock.nowMs
  await eventually('it was silent for long', () => clock.nowMs > silentFromMs + 30_000)
  expect(confirmed).toEqual([])
  await writeFence({ nodes: ['b1'], by: 'ada', at: new Date(Date.now() + 1_000).toISOString() })
  await eventually('the next one counts', () => confirmed.length > 0)
})

test('an OperatorRequest is answered once, and takes effect only afterwards', async () => {
  storePolicies(bed.store)
  const { confirmed } = reader(first)
  request('one')
  await eventually('it is given on', () => confirmed.length > 0)
  expect(replyOn('one')).toMatchObject({ reply: 'Accepted', repliedBy: 'a1' })
  request('late', { nodes: ['a2'], clusterId: 'other' })
  await eventually('the next is answered', () => replyOn('late') !== undefined)
  expect(replyOn('late')).toMatchObject({ reply: 'Rejected' })
  expect(new Set(confirmed)).toEqual(new Set(['b1,b2 ada']))
})

test('an accepted request is repeated until the epoch changes', async () => {
  storePolicies(bed.store)
  const { made, confirmed, clock } = reader(first)
  request('one')
  await eventually('it was made again', () => confirmed.length >= 3)
  expect(new Set(confirmed)).toEqual(new Set(['b1,b2 ada']))
  made.state.durable = { ...made.state.durable, membership: fencing(first, 'a2') }
  const [many, fromMs] = [confirmed.length, clock.nowMs]
  await eventually('time has gone by', () => clock.nowMs > fromMs + 20_000)
  expect(confirmed).toHaveLength(many)
})

test('a change that needs a majority is requested only until an epoch includes it', async () => {
  storePolicies(bed.store)
  const { made, fed, clock } = reader(first)
  made.state.epoch.carriedUntilMs = Infinity
  request('one', { verb: 'suspend', rooms: [] })
  await eventually('it was made again', () => fed.length >= 2)
  expect(replyOn('one')).toMatchObject({ reply: 'Accepted', text: expect.stringContaining('Suspending fencing') })
  const suspended = nextEpoch(first, { fencingPausedBy: 'ada', cause: { kind: 'pause-fencing', by: 'ada' } })
  made.state.durable = { ...made.state.durable, membership: suspended }
  await eventually('it is seen', () => clock.nowMs > LATER + 5_000)
  const [many, fromMs] = [fed.length, clock.nowMs]
  await eventually('time has gone by', () => clock.nowMs > fromMs + 20_000)
  expect(fed.slice(many)).toEqual([])
  expect(fed.at(-1)).toEqual({ kind: 'suspend-fencing', isSuspended: true, by: 'ada' })
})

test('a requested un-fence is written to its Nodes, which also get the results of its checks', async () => {
  storePolicies(bed.store)
  const { made } = reader()
  made.state.epoch.carriedUntilMs = Infinity
  request('one', { verb: 'unfence', rooms: [], nodes: ['b1'], epoch: 1, force: true })
  const asked = () => bed.store.get('nodes', undefined, 'b1')?.metadata.annotations?.['roomfence.io/unfence']
  await eventually('it is there', () => asked() !== undefined)
  expect(asked()).toBe('true,force,ada')
  expect(replyOn('one')).toMatchObject({ reply: 'Accepted' })
})

test('requests are ignored if no admission policy checks their author', async () => {
  const { confirmed } = reader(first)
  request('one')
  await eventually('it is answered', () => replyOn('one') !== undefined)
  expect(replyOn('one')).toMatchObject({ reply: 'Rejected', text: expect.stringContaining('admission policies roomfence-nodes') })
  expect(confirmed).toEqual([])
})

test('only the coordinator reads requests', async () => {
  let calls = 0
  bed.server.faults.set({ appliesTo: () => ++calls < 0 })
  const { made, clock } = reader()
  made.state.process.isApiReachable = false
  const fromMs = clock.nowMs
  await eventually('it was asked often', () => clock.nowMs > fromMs + 10_000)
  expect(calls).toBe(0)
})

test('a request whose reply fails does not block the others', async () => {
  storePolicies(bed.store)
  bed.server.faults.set({ answer: { status: 500 }, appliesTo: ({ method, path }) => method === 'PATCH' && path.includes('/broken') })
  request('broken')
  request('later', { clusterId: 'other' })
  reader()
  await eventually('the later one has its reply', () => replyOn('later') !== undefined)
  await writeFence({ nodes: ['b1'], by: 'ada', at: now() })
  await eventually('so has a Fence', () => replyOnFence() !== undefined)
  expect(replyOn('broken')).toBeUndefined()
})

const KEY = 'roomfence.io/confirm-dead'
const annotate = (node: string, value: string) =>
  bed.client.patchMerge(`/api/v1/nodes/${node}`, { metadata: { annotations: { [KEY]: value } } })

async function answerOn(node: string): Promise<string> {
  const value = (): string => bed.store.get('nodes', undefined, node)?.metadata.annotations?.[KEY] ?? ''
  await eventually(`${node} has an answer`, () => /^(?:accepted|rejected): /.test(value()))
  return value()
}

/** The rejection of an annotation that was already there shows that the watch has started. */
async function watchingReader(membership?: Parameters<typeof reader>[0]) {
  await annotate('b2', 'fence-1,mallory')
  const started = reader(membership)
  expect(await answerOn('b2')).toBe('rejected: its age and author cannot be verified. Use: kubectl roomfence confirm-dead --node b2')
  return started
}

test('the confirm-dead annotation proves a fence, and counts only once', async () => {
  storePolicies(bed.store)
  const { confirmed } = await watchingReader()
  await annotate('b1', 'fence-1,ada')
  expect(await answerOn('b1')).toMatch(/^accepted: /)
  await eventually('the protocol has it', () => confirmed.length > 0)
  expect(confirmed).toEqual(['b1 ada'])
  for (const timer of timers) clearInterval(timer)
  expect((await watchingReader()).confirmed).toEqual([])
})

test('confirm-dead annotations for the current epoch are combined into one request', async () => {
  storePolicies(bed.store)
  const { confirmed } = await watchingReader(first)
  await annotate('b1', 'epoch-0,ada')
  await answerOn('b1')
  await annotate('b2', 'ada, epoch-0')
  await eventually('both nodes are confirmed', () => confirmed.includes('b1,b2 ada'))
  expect(await answerOn('b2')).toMatch(/^accepted: /)
})

test.each([
  { when: 'without admission policies', hasPolicies: false, isAlive: false, value: 'fence-1,ada', reason: 'not in force' },
  { when: 'for another fence', hasPolicies: true, isAlive: false, value: 'fence-9,ada', reason: 'does not name "fence-1"' },
  { when: 'for a node that is heard', hasPolicies: true, isAlive: true, value: 'fence-1,ada', reason: 'heard b1' },
])('the confirm-dead annotation is rejected $when', async ({ hasPolicies, isAlive, value, reason }) => {
  if (hasPolicies) storePolicies(bed.store)
  const { confirmed, made, clock } = await watchingReader()
  if (isAlive) timers.add(setInterval(() => made.hear('b1', heartbeat(first), clock.nowMs), 5))
  await annotate('b1', value)
  expect(await answerOn('b1')).toMatch(new RegExp(`^rejected: .*${reason}.*kubectl roomfence confirm-dead --node b1$`))
  expect(confirmed).toEqual([])
})
