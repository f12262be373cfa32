/** A node leaves in order, against the demo's DRBD: b1 goes, a1 stays. */
import { afterEach, expect, test } from 'vitest'
import { closeAll, type End, open, pair, until, written } from '../../../../test/support/storage-testbed.ts'
import { quietView } from '../../../../test/support/survivor-views.ts'
import { statusObject } from '../../../testbed/stand-ins/storage/render.ts'
import { commandLine, type DrbdCommand, type NextStep } from '../commands.ts'
import { planConnections } from './connections.ts'
import { planLeaver, planStayer } from './leaving.ts'
import type { Resource } from '../model.ts'
import { parseStatus } from '../adapter/status.ts'
import { volumeWith } from '../../../../test/support/repair-readings.ts'

afterEach(closeAll)

function read(end: End): Resource {
  const [resource] = parseStatus(JSON.stringify([statusObject(end.resource())]))
  if (resource === undefined) throw new Error('no resource')
  return resource
}
async function runs(end: End, step: NextStep | undefined): Promise<DrbdCommand['kind'] | undefined> {
  if (step?.kind !== 'run') return undefined
  expect(await end.run(...commandLine(step.command))).toBe(0)
  return step.command.kind
}
const a1: ReadonlySet<string> = new Set(['a1'])
const b1: ReadonlySet<string> = new Set(['b1'])
const follows = (end: End, returning: ReadonlySet<string>) =>
  planConnections('connected', { ...quietView(read(end), undefined), confirmedSecondary: a1, returning })
const leaves = (end: End) => planLeaver({ resource: read(end), staying: a1 })
const stays = (end: End, isTaken: boolean) => planStayer({ resource: read(end), self: 'a1', leaving: b1, isTaken })

test('a replica leaves a writer without a pause, and only the writer stays UpToDate', async () => {
  const { a, b } = await pair()
  const guest = await open(a)
  await written(guest, 'before')
  await until(() => expect(read(b).connections[0]?.peerRole).toBe('Primary'))
  expect(stays(a, false)).toBeUndefined()
  expect(await runs(b, leaves(b))).toBe('disconnect')
  expect(leaves(b)).toMatchObject({ kind: 'done' })
  await written(guest, 'after')
  expect([a.state().suspendedFencing, a.state().peerDisk, b.state().disk]).toEqual([false, 'Outdated', 'Outdated'])
})

test('a host that cancels its shutdown reconnects only the connections that it closed', async () => {
  const { a, b } = await pair()
  const guest = await open(a)
  await until(() => expect(read(b).connections[0]?.peerRole).toBe('Primary'))
  expect(follows(b, a1)).toBeUndefined()
  expect(await runs(b, leaves(b))).toBe('disconnect')
  await written(guest, 'alone')
  expect(follows(b, new Set())).toBeUndefined()
  expect(await runs(b, follows(b, a1))).toBe('connect')
  await until(() => expect([a.state().peerDisk, b.state().disk]).toEqual(['UpToDate', 'UpToDate']))
  expect(follows(b, a1)).toBeUndefined()
})

test('without a writer, the remaining node is promoted briefly, and can then open the device without an unlock', async () => {
  const { a, b } = await pair()
  expect(leaves(b)).toMatchObject({ kind: 'wait' })
  expect(await runs(a, stays(a, false))).toBe('take')
  expect(stays(a, true)).toBeUndefined()
  await until(() => expect(leaves(b).kind).toBe('run'))
  expect(await runs(b, leaves(b))).toBe('disconnect')
  await until(() => expect(stays(a, true)).toBeDefined())
  expect(await runs(a, stays(a, true))).toBe('release')
  expect(stays(a, false)).toBeUndefined()
  const guest = await open(a)
  await written(guest, 'alone')
  expect([a.state().suspendedFencing, b.state().disk]).toEqual([false, 'Outdated'])
})

test('the last current replica does not leave, and neither does one in use', async () => {
  const { a, b } = await pair()
  const resource = read(b)
  const [connection] = resource.connections
  if (connection === undefined) throw new Error('no connection')
  const behind = { ...connection, volumes: connection.volumes.map((one) => ({ ...one, peerDiskState: 'Inconsistent' as const })) }
  expect(planLeaver({ resource: { ...resource, connections: [behind] }, staying: a1 })).toMatchObject({ kind: 'blocked' })
  expect(planLeaver({ resource, staying: new Set() })).toMatchObject({ kind: 'done', outcome: 'no remaining node is connected' })
  // DRBD would refuse it while another peer is away, and what that one needs would never be done.
  const [own] = read(a).connections
  if (own === undefined) throw new Error('no connection')
  const away = { ...own, peer: 'a2', peerNodeId: 7, connectionState: 'Connecting' as const }
  const besides = (disk: 'DUnknown' | 'Outdated') => ({
    ...read(a),
    connections: [own, { ...away, volumes: away.volumes.map((one) => ({ ...one, peerDiskState: disk })) }],
  })
  expect(planStayer({ resource: besides('DUnknown'), self: 'a1', leaving: b1, isTaken: false })).toBeUndefined()
  expect(planStayer({ resource: besides('Outdated'), self: 'a1', leaving: b1, isTaken: false })).toMatchObject({ kind: 'run' })
  const guest = await open(b)
  expect(leaves(b)).toMatchObject({ kind: 'wait', reason: 'pvc-1 is still in use here' })
  guest.close()
  // Of several that stay, one takes it.
  expect(planStayer({ resource: read(a), self: 'z9', leaving: new Set(['b2']), isTaken: false })).toBeUndefined()
})

test('a replica does not leave while DRBD skips a remaining replica', async () => {
  const { b } = await pair()
  const resource = read(b)
  const skipped = resource.connections.map((one) => ({
    ...one,
    volumes: one.volumes.map((volume) => ({ ...volume, peerDiskState: 'Outdated' as const, replicationState: 'Established' as const })),
  }))
  expect(planLeaver({ resource, staying: a1 }).kind).toBe('wait')
  expect(planLeaver({ resource: { ...resource, connections: skipped }, staying: a1 })).toMatchObject({
    kind: 'blocked',
    nextStep: expect.stringContaining('until it is repaired') as string,
  })
})

test('if two replicas leave together, the second one also leaves cleanly', async () => {
  const { b } = await pair()
  const resource = read(b)
  const [stayer] = resource.connections
  if (stayer === undefined) throw new Error('no connection')
  const leaver = {
    ...stayer,
    peer: 'b2',
    peerNodeId: 7,
    volumes: stayer.volumes.map((one) => ({ ...one, peerDiskState: 'Outdated' as const })),
  }
  const beside = { ...resource, connections: [{ ...stayer, peerRole: 'Primary' as const }, leaver] }
  expect(planLeaver({ resource: beside, staying: a1 })).toMatchObject({ kind: 'run', command: { kind: 'disconnect', peer: 'a1' } })
})

test('an Outdated replica leaves its other peers without a promotion', () => {
  const kindOf = (disk: 'UpToDate' | 'Outdated') => planLeaver({ resource: volumeWith({ a1: {} }, { disk }), staying: a1 }).kind
  expect([kindOf('UpToDate'), kindOf('Outdated')]).toEqual(['wait', 'run'])
})
