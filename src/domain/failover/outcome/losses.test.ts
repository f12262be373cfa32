import { expect, test } from 'vitest'
import { at, instanceOf, liveOf, lostFence, vmOf } from '../../../../test/support/lost-vms.ts'
import { incidentLines } from '../../../report/conditions/vm-lines.ts'
import type { EarlyVm, Fence, OperatorAction, Stall } from '../fence/fence.ts'
import { actionsDuring, earlyVms, stallsDuring } from './fence-report.ts'
import { lossesOf } from './losses.ts'
import { vmOutcomes } from './vm-outcome.ts'

/** The fence of one node, which stopped in order or was lost at `second`. */
function fenceOf(epoch: number, node: string, second: number, { isPlanned = true, endsAt = Infinity, vms = [] as string[] } = {}): Fence {
  const { spec, status, ...fence } = lostFence(
    vms.map((name) => ({ name, node, state: 'running' })),
    endsAt === Infinity ? 'Finished' : 'Unfenced',
  )
  const evidence = { seenBy: 'a1', lastHeard: {}, lastSeenAt: { [node]: at(second) } }
  return {
    ...fence,
    createdAt: at(second + 2),
    spec: { ...spec, epoch, nodes: [node], rooms: [], consented: isPlanned ? [node] : [], evidence },
    status: { ...status, startedAt: at(second + 2), unfenced: status.unfenced.map((one) => ({ ...one, at: at(endsAt) })) },
  }
}

const incidentsOf = (...fences: readonly Fence[]) =>
  lossesOf(fences.map((fence) => ({ fence, outcomes: vmOutcomes({ fence, nowMs: 0 }) }))).incidents

test('the fences of one maintenance are one incident, which counts each VM once', () => {
  const incidents = incidentsOf(fenceOf(12, 'b1', 0, { vms: ['db', 'web'] }), fenceOf(13, 'b2', 3, { vms: ['web', 'mail'] }))
  expect(incidents).toMatchObject([{ id: 'fence-12', subject: 'b1, b2', counts: { running: 3 } }])
})

test('an incident that is partly over names the nodes that are still fenced', () => {
  const [line] = incidentLines(incidentsOf(fenceOf(1, 'b1', 0), fenceOf(2, 'a1', 20, { endsAt: 90 })), 0, false)
  expect(line).toContain('; still fenced: b1 (fence-1, fence-2)')
})

test.each([
  ['much later', fenceOf(1, 'b1', 0), fenceOf(2, 'b2', 600)],
  ['after the un-fence of the first', fenceOf(1, 'b1', 0, { endsAt: 50 }), fenceOf(3, 'b2', 60)],
  ['for a loss during a maintenance', fenceOf(1, 'b1', 0), fenceOf(2, 'a2', 10, { isPlanned: false })],
])('a fence %s begins another incident', (_, first, second) => {
  expect(incidentsOf(first, second).map(({ id }) => id)).toEqual([`fence-${second.spec.epoch}`, 'fence-1'])
})

const stopped = (name: string, node: string, second: number): EarlyVm => ({
  kind: 'VirtualMachine',
  namespace: 'shop',
  name,
  uid: 'old',
  node,
  at: at(second),
})

test('a VM that KubeVirt restarted before the fence belongs to it, with its downtime', () => {
  const fence = fenceOf(1, 'b1', 12, { vms: ['listed'] })
  const early = earlyVms(fence, [
    stopped('db', 'b1', 9),
    stopped('listed', 'b1', 20),
    stopped('elsewhere', 'a1', 9),
    stopped('earlier', 'b1', -600),
  ])
  expect(early.map(({ name }) => name)).toEqual(['db'])
  expect(vmOutcomes({ fence, early, live: liveOf(vmOf(), instanceOf()), nowMs: Date.parse(at(30)) })).toContainEqual(
    expect.objectContaining({ name: 'db', state: 'running', node: 'b1', newNode: 'a1', downSeconds: 5 }),
  )
})

test('the downtime of a listed VM begins when it stopped, if its node answered for longer', () => {
  const fence = fenceOf(1, 'b1', 12, { vms: ['db'] })
  const input = { fence, early: earlyVms(fence, [stopped('db', 'b1', 9)]), live: liveOf(vmOf(), instanceOf()), nowMs: Date.parse(at(30)) }
  expect(vmOutcomes(input)).toMatchObject([{ name: 'db', downSeconds: 5 }])
})

test('a VM of an earlier fence does not belong to the next one', () => {
  expect(earlyVms(fenceOf(3, 'b1', 50), [{ ...stopped('db', 'b1', 9), fencedIn: 1 }])).toEqual([])
})

test('a VM that stopped before a node was lost does not belong to the loss', () => {
  expect(earlyVms(fenceOf(1, 'b1', 12, { isPlanned: false }), [stopped('db', 'b1', 9)])).toEqual([])
})

test('a fence has the stalls that overlap it, and the recorded ones take precedence', () => {
  const stall = (name: string, second: number, seconds: number): Stall => ({
    namespace: 'shop',
    name,
    node: 'a1',
    state: 'frozen',
    from: at(second),
    seconds,
  })
  const { status, ...fence } = fenceOf(1, 'b1', 0, { isPlanned: false })
  const recorded = { ...fence, status: { ...status, report: { down: 0, earlyVms: [], stalls: [stall('db', 1, 6)] } } }
  expect(stallsDuring(recorded, [stall('db', 1, 7), stall('web', 1, 5), stall('mail', -60, 5)])).toEqual([
    stall('db', 1, 6),
    stall('web', 1, 5),
  ])
})

test('an incident names the nodes that are still fenced, also before its Fences record an un-fence', () => {
  const textAfter = (...returned: readonly string[]) =>
    incidentLines(
      lossesOf([fenceOf(1, 'b1', 0), fenceOf(2, 'b2', 1)].map((fence) => ({ fence, outcomes: [], returned }))).incidents,
      5,
      false,
    )[0]
  expect(textAfter()).toContain(' and is fenced (')
  expect(textAfter('b1')).toContain('; still fenced: b2 (')
  expect(textAfter('b1', 'b2')).toContain(', and has just been un-fenced (')
})

test('a stall that ended before a drill began is not part of it', () => {
  const stall = (second: number): Stall => ({ namespace: 'shop', name: 'db', node: 'a1', state: 'paused', from: at(second), seconds: 1 })
  const { spec, ...fence } = fenceOf(1, 'b1', 0)
  const evidence = { seenBy: 'a1', lastHeard: {}, lastSeenAt: { b1: at(0) }, maintenanceAt: at(-5) }
  expect(stallsDuring({ ...fence, spec: { ...spec, evidence } }, [stall(-20), stall(-4)])).toEqual([stall(-4)])
})

test('without a last sign of life in the Fence, the downtime is marked as a lower bound', () => {
  const fence = lostFence([{ state: 'running' }])
  const { evidence: _evidence, ...spec } = fence.spec
  const outcomeOf = (one: Fence) => vmOutcomes({ fence: one, live: liveOf(vmOf(), instanceOf()), nowMs: Date.parse(at(30)) })[0]
  expect(outcomeOf({ ...fence, spec })).toMatchObject({ downSeconds: 7, isLowerBound: true })
  expect(outcomeOf(fence)?.isLowerBound).toBeUndefined()
})

test('a VM that its guest shut down just before a maintenance is off, and not down', () => {
  const input = { fence: fenceOf(1, 'b1', 12), early: [stopped('db', 'b1', 9)], nowMs: Date.parse(at(600)) }
  expect(vmOutcomes({ ...input, live: liveOf(vmOf('RerunOnFailure')) })).toMatchObject([{ state: 'off' }])
  expect(vmOutcomes({ ...input, live: liveOf(vmOf('Always')) })).toMatchObject([{ state: 'down' }])
})

/** Suspensions have odd epochs, and resumptions even ones. */
const action = (epoch: number, second: number): OperatorAction => ({
  kind: epoch % 2 === 1 ? 'suspend' : 'resume',
  epoch,
  by: 'ada',
  at: at(second),
})

function actionsOf(seen: readonly OperatorAction[], recorded: readonly OperatorAction[] = []): readonly OperatorAction[] {
  const { spec, status, ...fence } = lostFence([], 'Unfenced')
  const unfenced = status.unfenced.map((one) => ({ ...one, epoch: 10 }))
  const report = { down: 0, earlyVms: [], stalls: [], actions: recorded }
  return actionsDuring({ ...fence, spec: { ...spec, epoch: 5 }, status: { ...status, unfenced, report } }, seen)
}

test('a fence has the suspension that was in force at the loss, and all actions until its un-fence', () => {
  const [earlier, during] = [
    [action(1, -900), action(2, -800)],
    [action(3, -60), action(4, 6), action(7, 100)],
  ]
  expect(actionsOf([...earlier, ...during, action(12, 700)])).toEqual(during)
  expect(actionsOf(earlier)).toEqual([])
})

test('an agent that learned of an action late takes its time from the Fence', () => {
  expect(actionsOf([action(4, 50)], [action(3, -60), action(4, 6)])).toEqual([action(3, -60), action(4, 6)])
})
