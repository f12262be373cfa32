import { expect, test } from 'vitest'
import { healthy, volume } from '../../../test/support/known.ts'
import { at, inventoryOf, lostFence } from '../../../test/support/lost-vms.ts'
import { fencing, first, unfencing } from '../../../test/support/protocol-states.ts'
import { storageEntry } from '../../../test/support/storage-entry.ts'
import { watched, type WatchedOptions } from '../../../test/support/watched.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import { nextEpoch, withStanding } from '../../consensus/protocol/membership.ts'
import type { Fence } from '../../domain/failover/fence/fence.ts'
import { lossesOf } from '../../domain/failover/outcome/losses.ts'
import { vmOutcomes } from '../../domain/failover/outcome/vm-outcome.ts'
import { followStalls } from './standstill.ts'

const inventory = inventoryOf({ web: 'a1', mail: 'a2', db: 'b1' })
const frozen = { problem: null, alarms: [], volumes: [{ ...volume, resource: 'web', isFrozen: true }] }
const reporting = (ofDb: readonly object[]) => (node: string) =>
  [{ resource: 'web' }, { resource: 'mail' }, ...(node === 'a1' ? ofDb : [])].map((change) =>
    storageEntry('b1', { resource: 'db', ...change }),
  )
const roomB = (silentMs: number) => ({ b1: silentMs, b2: silentMs })
const fenced = { membership: fencing(first, 'b1', 'b2'), silentMs: roomB(30_000) }
const lossesAfter = (fence: Fence) => lossesOf([{ fence, outcomes: vmOutcomes({ fence, nowMs: Date.parse(at(12)) }) }])

function overviewOf({ shell, ...options }: WatchedOptions = {}) {
  const { answer, summary, steps, site } = watched({ ...options, shell: { inventory, reported: reporting([{}]), ...shell } }).overview
  return { answer, text: summary.join(' '), steps, vms: Object.fromEntries(site.vms?.map(({ name, state }) => [name, state]) ?? []) }
}

test('a healthy site needs no action', () => {
  expect(overviewOf()).toMatchObject({ answer: 'ok', text: expect.stringMatching(/^All rooms run\. VMs: 3 running\. Nothing/) as string })
})

test('a VM on a silent node does not run, and the countdown to the fence is shown', () => {
  expect(overviewOf({ silentMs: roomB(3_000), shell: { storage: frozen } })).toMatchObject({
    answer: 'wait',
    text: 'b has been silent for 3 s and is not fenced. VMs: 1 unknown, 1 frozen, 1 running. Unless it is heard again, b is fenced within 4 s. Nothing to do.',
    vms: { web: 'frozen', mail: 'running', db: 'unknown' },
  })
})

test('with fencing suspended there is no countdown, and the next step is shown before an operator is called', () => {
  const membership = nextEpoch(first, { cause: { kind: 'no-op' }, fencingPausedBy: 'ada' })
  const { text, steps } = overviewOf({ membership, silentMs: roomB(12_000) })
  expect(text).not.toMatch(/is fenced within|Nothing to do/)
  expect(steps[0]?.next).toContain('roomfence resume')
})

test('without a permit and without an API server, it still counts the paused VMs', () => {
  const { answer, text, vms } = overviewOf({
    hasPermit: false,
    isApiReachable: false,
    silentMs: roomB(30_000),
    stating: { isAcked: false },
  })
  expect([answer, vms]).toEqual(['act', { web: 'paused', mail: 'paused', db: 'unknown' }])
  expect(text).toContain('2 paused, 0 running, as last seen: no API server answers')
})

test('the VMs beside an agent that has just restarted and has no acks yet are not paused', () => {
  const stating = { isAcked: false }
  expect([overviewOf({ stating, havePeersRestarted: true }).vms['mail'], overviewOf({ stating }).vms['mail']]).toEqual([
    'running',
    'paused',
  ])
})

test('a VM whose node has not reported its storage during an outage is unknown', () => {
  expect(overviewOf({ silentMs: roomB(3_000), shell: { reported: () => undefined } }).vms).toMatchObject({
    web: 'running',
    mail: 'unknown',
  })
})

test('VMs that were never read are not counted as zero', () => {
  expect(overviewOf({ shell: { inventory: undefined } })).toMatchObject({
    answer: 'unknown',
    text: expect.stringContaining('VMs is unknown') as string,
  })
})

test('an agent whose watch has failed answers unknown', () => {
  expect(overviewOf({ shell: { inventory: { ...inventory, isOutdated: true } } }).answer).toBe('unknown')
})

test('a normal failover says how many VMs restart, and does not mention proofs', () => {
  const losses = lossesAfter(lostFence([{ state: 'waiting', reason: 'no storage proof' }], 'Acting'))
  const { answer, text } = overviewOf({ ...fenced, shell: { losses } })
  expect(answer).toBe('wait')
  expect(text).toMatch(/^b is fenced\. VMs: 1 starting, 2 running\. 1 VM (?:is restarting|restarts in about \d+ s)\. Nothing to do\.$/)
})

test('a fence whose object has not been read is under way', () => {
  expect(overviewOf(fenced)).toMatchObject({ answer: 'wait', vms: { db: 'starting' } })
})

test('a Fence that does not appear is no reason to wait', () => {
  const { answer, text, steps } = overviewOf({ ...fenced, epochAgeMs: 30_000 })
  expect([answer, steps[0]?.reason]).toEqual(['act', 'the failover has not begun'])
  expect(text).not.toMatch(/Nothing to do|under way|restarting/)
})

test.each([
  ['was the target of a resync', [{ isOwnUpToDate: false }]],
  ['was never confirmed', [{ verdict: { isCurrent: false, survivesLoss: false, isPeerClient: false } }]],
  ['does not exist', []],
])('a VM whose surviving replica %s is promised no restart, and needs an operator before its proof', (_, ofDb) => {
  const losses = lossesAfter(lostFence([{ state: 'waiting', reason: 'no storage proof' }], 'Waiting'))
  const shell = { losses, reported: reporting(ofDb) }
  expect(overviewOf({ silentMs: roomB(3_000), shell: { reported: shell.reported } }).text).toMatch(/is fenced within 4 s\.$/)
  expect(overviewOf({ ...fenced, shell })).toMatchObject({
    answer: 'wait',
    text: expect.stringMatching(/running\. The failover is under way\.$/),
  })
  const later = { ...fenced, epochAgeMs: 10_000 }
  expect(overviewOf({ ...later, shell })).toMatchObject({ answer: 'act', steps: [{ next: expect.stringMatching(/volumes shop\/db$/) }] })
  const onOtherStorage = { ...inventory, drbdResources: new Set() }
  const unreported = (node: string) => (node === 'a2' ? undefined : shell.reported(node))
  for (const change of [{ reported: reporting([{}]) }, { inventory: onOtherStorage }, { reported: unreported }])
    expect(overviewOf({ ...later, shell: { ...shell, ...change } }).answer).toBe('wait')
})

test('a failover that needs an operator gives its command on every agent', () => {
  const operator = { waitingFor: 'nothing proves that b1 stopped', next: 'roomfence confirm-dead --node b1 --by NAME' }
  const fence = lostFence([], 'NeedsOperator')
  const losses = lossesAfter({ ...fence, status: { ...fence.status, operator } })
  expect(overviewOf({ ...fenced, shell: { losses } })).toMatchObject({ answer: 'act', steps: [{ next: operator.next }] })
})

test('a node without votes calls no operator if the others have fenced it', () => {
  const conditions = [{ id: 'NoPermit', isUrgent: true, wait: 'votes', reason: 'room b is gone', next: 'go and look' }]
  const fence = lostFence([])
  const losses = lossesAfter({ ...fence, spec: { ...fence.spec, nodes: ['a1', 'a2'] } })
  expect(overviewOf({ hasPermit: false, shell: { conditions } }).answer).toBe('act')
  expect(overviewOf({ hasPermit: false, silentMs: roomB(20_000), shell: { conditions, losses } })).toMatchObject({
    answer: 'unknown',
    text: expect.stringMatching(/\. The other nodes have fenced a1, so it cannot tell\. Ask one of them\.$/) as string,
  })
})

test('a freeze without a known end is no reason to wait', () => {
  const { answer, text, steps } = overviewOf({ shell: { storage: frozen, conditions: [] } })
  expect([answer, text, steps[0]?.reason]).toEqual([
    'unknown',
    expect.not.stringContaining('Nothing'),
    'roomfence cannot tell when this ends',
  ])
})

test('a room that returns is back and not paused, although a VM there is paused until its permit', () => {
  const returning = { membership: unfencing(fenced.membership, 'b1', 'b2'), stating: { isAcked: false } }
  const { text, vms } = overviewOf(returning)
  expect([text, vms['db']]).toEqual([expect.stringContaining('b is back, and resyncing.'), 'paused'])
  const alone = overviewOf({ hasPermit: false, stating: { isAcked: false, isInQuarantine: true } })
  expect(alone.text, 'without a majority').toContain('b is paused')
})

test('a node in quarantine counts as back, in its own report and in those of the others', () => {
  const back = unfencing(fencing(first, 'a1'), 'a1')
  const membership = { ...back, members: withStanding(back, [nodeId('a1')], 'voting') }
  expect(overviewOf({ membership }).text).toMatch(/^a1 is back/)
  expect(overviewOf({ stating: { isInQuarantine: true } }).text).toMatch(/^a2 is back/)
})

test.each([
  ['NoVirtualMachine', /^it has no VirtualMachine, so create it again/],
  ['Unschedulable', /^if it or a volume is tied to the lost room, bring that back/],
])('a VM that is down as %s gets its own step', (code, next) => {
  const losses = lossesAfter(lostFence([{ state: 'failed' }]))
  const vms = losses.vms.map((vm) => ({ ...vm, reason: { code, message: '' } }))
  expect(overviewOf({ ...fenced, shell: { losses: { ...losses, vms } } }).steps[0]?.next).toMatch(next)
})

test('a stall lasts from the first to the last time that the VM is seen frozen', () => {
  const known = { ...healthy().known, inventory, reported: () => [] }
  const begun = followStalls([], { ...known, storage: frozen }, 1_000)
  const open = followStalls(begun, { ...known, storage: frozen }, 4_000)
  expect(open).toMatchObject([{ name: 'web', state: 'frozen', seconds: 3, isOpen: true }])
  const ended = followStalls(open, known, 7_000)
  const again = (wallMs: number) => followStalls(ended, { ...known, storage: frozen }, wallMs).length
  expect([again(8_000), again(10_000)], 'only a short gap is ignored').toEqual([1, 2])
  expect(followStalls(ended, known, 60_000)).toEqual([
    { namespace: 'shop', name: 'web', node: 'a1', state: 'frozen', from: '1970-01-01T00:00:01.000Z', seconds: 6 },
  ])
})

test('a freeze counts from the silence that caused it', () => {
  const { known } = healthy()
  const facts = { ...known, nowMs: known.nowMs + 4_000, inventory: inventoryOf({ web: 'a1' }), storage: frozen }
  facts.state.epoch.carriedUntilMs = Infinity
  expect(followStalls([], facts, 10_000)).toMatchObject([{ name: 'web', from: '1970-01-01T00:00:06.000Z' }])
  const ended = followStalls(followStalls([], facts, 10_000), { ...facts, storage: known.storage }, 11_000)
  expect(followStalls(ended, facts, 12_000), 'a gap within the same silence').toMatchObject([{ seconds: 5, isOpen: true }])
})
