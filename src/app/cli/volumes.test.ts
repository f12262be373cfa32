/** `roomfence volumes`, from the storage reports to its text. */
import { expect, test } from 'vitest'
import { healthy } from '../../../test/support/known.ts'
import { fencing, first } from '../../../test/support/protocol-states.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import type { VirtualMachineInstanceView } from '../../lib/kubernetes/kubevirt.ts'
import { resyncOf, volumesOf } from '../../report/volumes.ts'
import { selected, volumesText } from './volumes.ts'

const GIB = 2 ** 20
const UNPROVEN = { verdict: { isCurrent: false, survivesLoss: false, isPeerClient: false } }
const LOST = { isConnected: false, isPeerUpToDate: false }

const end = (peer: string, change: object = {}) =>
  ({ resource: 'pvc-1', peer, isOwnUpToDate: true, isClient: false, isPrimary: false, isConnected: true, ...change }) as StorageEntry

function factsOf(reports: Readonly<Record<string, readonly StorageEntry[]>>, membership = first) {
  const { state } = healthy(membership).known
  state.process.isApiReachable = true
  const instance = { namespace: 'shop', name: 'db', claims: ['root', 'iso'] } as unknown as VirtualMachineInstanceView
  const resources = new Map(Object.entries({ 'shop/root': 'pvc-1', 'shop/iso': 'nfs-7', 'shop/spare': 'pvc-2' }))
  return {
    state,
    inventory: { instances: new Map([['shop/db', instance]]), resources, drbdResources: new Set<string>() },
    reported: (node: string) => reports[node],
  }
}

const stepOf = (...given: Parameters<typeof factsOf>) => selected(volumesOf(factsOf(...given)), 'pvc-1').volumes[0]?.step

const writer = ['a1', 'b1'].map((peer) => end(peer, { isClient: true, isPrimary: true, isOwnUpToDate: false }))
const target = (leftKib: number, kibPerSecond?: number, resource = 'pvc-1') =>
  end('a1', { resource, isOwnUpToDate: false, resync: { leftKib, kibPerSecond } })

test("shows a VM's claims, resources and replicas, with a resync's progress", () => {
  const site = volumesOf(factsOf({ a1: [end('b1'), end('a2'), end('', { resource: 'pvc-2' })], a2: writer, b1: [target(3 * GIB, 10_240)] }))
  expect(volumesText(site)).toMatchInlineSnapshot(`
    "VM       CLAIM       RESOURCE  NODE  ROOM  REPLICA    DETAIL
    shop/db  iso         -         -     -     unknown    no node reports a DRBD resource for it
    shop/db  root        pvc-1     a1    a     current
                                   a2    a     diskless   writer
                                   b1    b     resyncing  3 GiB left, 10 MiB/s, about 5 min
    -        shop/spare  pvc-2     a1    a     current

    In the whole site, 1 volume resyncs, with 3 GiB left. At the present rate, it is protected again in about 5 min.

      - shop/db (pvc-1): b1 is resyncing
        next: wait, and keep a1 running
      - pvc-2: all its replicas are in one room
        next: roomfence piraeus prints the commands that add one
    "
  `)
  expect(['db', 'shop/db', 'spare', 'pvc-1', 'b'].map((name) => selected(site, name).volumes.length)).toEqual([2, 2, 1, 1, 0])
})

test('a healthy volume has no step', () => {
  expect(stepOf({ a1: [end('b1')], b1: [end('a1')] })).toBeUndefined()
})

test('a step that discards data leaves the node open, and says what each choice loses', () => {
  expect(stepOf({ a1: [end('b1', { repair: { suspicion: 'full' } })], b1: [end('a1', { repair: { suspicion: 'full' } })] })?.next).toBe(
    'choose the replica to keep (a1 loses the writes that only b1 has; b1 loses the writes that only a1 has): ' +
      'ROOMFENCE_NODE=NODE kubectl roomfence use-replica --resource pvc-1 --by NAME',
  )
})

test('use-replica is the second choice after a fence, and no choice before it', () => {
  const reports = { a1: [end('b1', { ...LOST, ...UNPROVEN })] }
  expect(stepOf(reports, fencing(first, 'b1'))?.next).toMatch(/^bring back b1, which loses nothing\. If .* use-replica/)
  const returned = { a1: [end('b1', { ...LOST, isOwnUpToDate: false })], b1: [end('a1', { ...LOST, ...UNPROVEN })] }
  expect(stepOf(returned, fencing(first, 'b1'))?.next).toMatch(/^bring back b1\. If that is impossible: docs/)
  expect(stepOf(reports)).toEqual({ reason: 'b1 does not report, and is not fenced', next: 'roomfence status says whether to wait' })
})

test.each([
  ['ROOMFENCE_NODE=a1 kubectl roomfence drbdadm status pvc-1', end('b1', LOST), end('a1', LOST)],
  ['"A suspect replica"', end('b1', { isPeerSkipped: true }), end('a1')],
  ['the agents to repair it', end('b1', { repair: { accusation: 'marks' } }), end('a1')],
  ['"A failed disk"', end('b1'), end('a1', { isOwnUpToDate: false, isDetached: true })],
  ['"No current replica is left"', end('b1', { isDetached: true }), end('a1', { isOwnUpToDate: false })],
  ['what it waits for', end('b1', { isPrimary: true, isFrozen: true }), end('a1')],
  ['if that lasts: ROOMFENCE_NODE=b1', end('b1'), end('a1', { isOwnUpToDate: false })],
  ['If no resync makes progress: ROOMFENCE_NODE=b1', end('b1'), target(GIB)],
])('the next step is %s', (next, a1, b1) => {
  expect(stepOf({ a1: [a1], b1: [b1] })?.next).toContain(next)
})

test('without an API server it shows what the agent still knows, and says so', () => {
  const facts = factsOf({ a1: [end('b1')], b1: [end('a1')] })
  facts.state.process.isApiReachable = false
  expect(volumesText(volumesOf(facts))).toMatch(/^No API server answers[^]*shop\/db +root +pvc-1 +a1/)
  expect(volumesText(volumesOf({ ...facts, inventory: undefined }))).toMatch(/^This agent has not read the VMs[^]*\n- +- +pvc-1 +a1/)
})

test('the estimate is that of the slowest node, whose paused resyncs wait for its running ones', () => {
  const b1 = [target(600, 10), target(400, undefined, 'pvc-2')]
  expect(resyncOf(factsOf({ b1, b2: [target(50, 1, 'pvc-3')] }))).toMatchObject({ count: 3, leftKib: 1_050, seconds: 100 })
  expect(resyncOf(factsOf({ b1, b2: [target(50, undefined, 'pvc-3')] }))).not.toHaveProperty('seconds')
  expect(resyncOf(factsOf({ b1: [end('a1')] }))).toBeUndefined()
})

test('a VM that is off is found by its name, and an instance takes the place of its template', () => {
  const facts = factsOf({ a1: [end('b1'), end('b1', { resource: 'pvc-9' })] })
  const vms = new Map(['db', 'archive'].map((name) => [`shop/${name}`, { namespace: 'shop', claims: ['new'] }]))
  const site = volumesOf(facts, { vms, resources: new Map([...facts.inventory.resources, ['shop/new', 'pvc-9']]) })
  expect(['archive', 'db'].map((name) => selected(site, name).volumes.map(({ resource }) => resource))).toEqual([['pvc-9'], ['', 'pvc-1']])
})

test.each([
  ['unproven', 'is silent', false, undefined],
  ['unproven', 'writes', false, { isPrimary: true }],
  ['current', 'does not write', false, {}],
  ['current', 'is silent in freeze mode', true, undefined],
])('a replica is %s if its disconnected peer %s', (expected, _, survivesLoss, peer) => {
  const a1 = [end('b1', { ...LOST, verdict: { isCurrent: true, survivesLoss, isPeerClient: false } })]
  const site = volumesOf(factsOf({ a1, ...(peer && { b1: [end('a1', { ...LOST, ...peer })] }) }))
  expect(selected(site, 'pvc-1').volumes[0]?.replicas[0]).toMatchObject({ node: 'a1', verdict: expected })
})

test('a frozen diskless writer that lacks a connection is sent to its cause', () => {
  const a2 = writer.map((entry) => ({ ...entry, ...LOST, isFrozen: true }))
  expect(stepOf({ a1: [end('b1')], b1: [end('a1')], a2 })?.next).toMatch(/^ROOMFENCE_NODE=a2 .* "A refused connection"$/)
})

test('a step with kubectl says that it needs an API server, and what to do without one', () => {
  const text = volumesText(volumesOf(factsOf({ a1: [end('b1')], b1: [end('a1', { isOwnUpToDate: false })] })))
  expect(text).toMatch(/kubectl roomfence drbdadm status pvc-1[^]*They need an API server\. Without one: /)
})
