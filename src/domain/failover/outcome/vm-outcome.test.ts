import { describe, expect, test } from 'vitest'
import { at, instanceOf, liveOf, lostFence, vmOf } from '../../../../test/support/lost-vms.ts'
import { fullName } from '../fence/names.ts'
import { lossesOf, MAX_LISTED_VMS } from './losses.ts'
import { type OutcomeInput, recordedOutcome, type VmOutcome, vmOutcomes } from './vm-outcome.ts'

/** Judges one VM at a series of moments, each with the result of the one before. */
function follow(...moments: readonly (readonly [seconds: number, input: Omit<OutcomeInput, 'nowMs'>])[]): VmOutcome | undefined {
  let outcomes: readonly VmOutcome[] = []
  for (const [seconds, input] of moments)
    outcomes = vmOutcomes({ ...input, nowMs: Date.parse(at(seconds)), before: new Map(outcomes.map((one) => [fullName(one), one])) })
  return outcomes[0]
}

const ordered = lostFence([{ state: 'ordered' }], 'Acting')
const finished = lostFence([{ state: 'running', newNode: 'a1' }])
const pending = liveOf(vmOf(), instanceOf({ phase: 'Scheduling' }))
const running = liveOf(vmOf(), instanceOf())
const failed = liveOf(vmOf(), instanceOf({ phase: 'Failed' }))

describe('downtime', () => {
  test('counts from the last sign of life until the VM is seen running', () => {
    const ready = liveOf(vmOf(), instanceOf({ conditions: [{ type: 'Ready', status: 'True', lastTransitionTime: at(40) }] }))
    const outcome = follow(
      [11, { fence: ordered, live: pending }],
      [14.5, { fence: ordered, live: running }],
      [41, { fence: finished, live: ready }],
    )
    expect(outcome).toMatchObject({
      lastSeenAt: at(0),
      orderedAt: at(10),
      runningAt: at(14.5),
      readyAt: at(40),
      downSeconds: 14.5,
      newNode: 'a1',
    })
  })

  test('uses the time that KubeVirt recorded if this agent did not watch the start', () => {
    expect(follow([500, { fence: finished, live: running }])).toMatchObject({ runningAt: at(14), downSeconds: 14 })
  })

  test('survives the un-fence and the deletion of the VM', () => {
    const seen = follow([500, { fence: finished, live: running }])
    const outcome = seen && recordedOutcome(seen)
    const fence = lostFence([{ state: 'running', ...(outcome && { outcome }) }], 'Unfenced')
    expect(follow([9_000, { fence, live: liveOf() }])).toEqual(seen)
  })
})

describe('a VM without a known cause', () => {
  test('is down two minutes after its restart was ordered', () => {
    const stateAt = (seconds: number) => follow([seconds, { fence: ordered, live: pending }])?.state
    expect([stateAt(129), stateAt(130)]).toEqual(['starting', 'down'])
  })

  test('is down two minutes after its proof was due, although its old instance still says Running', () => {
    const live = liveOf(vmOf(), instanceOf({ nodeName: 'b1' }, 'old'))
    const stateAt = (seconds: number) => follow([seconds, { fence: lostFence([{ state: 'waiting' }]), live, maxProofMs: 25_000 }])?.state
    expect([stateAt(144), stateAt(145)]).toEqual(['starting', 'down'])
  })

  test('does not count as starting for ever if its record keeps changing', () => {
    const stateAt = (seconds: number) => follow([seconds, { fence: lostFence([{ state: 'held', at: at(seconds - 1) }]) }])?.state
    expect([stateAt(119), stateAt(120)]).toEqual(['starting', 'down'])
  })

  test('is not late while the waves before it make progress', () => {
    const fence = lostFence([
      { state: 'waiting', proof: 'timed' },
      { name: 'other', state: 'ordered', at: at(300) },
    ])
    expect(follow([310, { fence, live: liveOf(vmOf(), instanceOf({ nodeName: 'b1' }, 'old')) }])?.state).toBe('starting')
  })
})

test('a VM that stops again while the fence stands is down again; after the un-fence it is no longer followed', () => {
  const returned = [20, { fence: finished, live: running }] as const
  const crash = (fence: typeof finished) => follow(returned, [1_000, { fence, live: failed }], [1_120, { fence, live: failed }])
  expect(crash(finished)).toMatchObject({ state: 'down', downSeconds: 120 })
  expect(crash(lostFence([{ state: 'running' }], 'Unfenced'))).toMatchObject({ state: 'running', downSeconds: 14 })
})

test('a failed VM stays down after the un-fence, until it runs', () => {
  const fence = lostFence([{ state: 'failed' }], 'Unfenced')
  expect(follow([700, { fence, live: failed }])?.state).toBe('down')
  expect(follow([700, { fence, live: failed }], [900, { fence, live: running }])).toMatchObject({ state: 'running', downSeconds: 900 })
})

test('a VM of the surviving room that is paused for an I/O error is down', () => {
  const paused = instanceOf({ conditions: [{ type: 'Paused', status: 'True', reason: 'PausedIOError' }] })
  expect(follow([20, { fence: lostFence([]), live: liveOf(vmOf(), paused) }])).toMatchObject({ state: 'down', reason: { code: 'IOError' } })
})

test('of 5,000 VMs, those that need attention are listed first, and all are counted', () => {
  const fence = lostFence(
    Array.from({ length: 5_000 }, (_, index) => ({ name: `vm-${index}`, state: index === 4_999 ? 'failed' : 'running' })),
  )
  const { vms, counts } = lossesOf([{ fence, outcomes: vmOutcomes({ fence, nowMs: Date.parse(at(700)) }) }])
  expect([vms.length, vms[0]?.name, counts]).toEqual([MAX_LISTED_VMS, 'vm-4999', { down: 1, starting: 0, off: 0, running: 4_999 }])
})

test('the result of a drill does not change if a VM stops before the room has returned', () => {
  const drill = { kind: 'consent', by: 'ada', result: 'PASSED', failures: [] } as const
  const fence = { ...finished, status: { ...finished.status, drill } }
  expect(follow([20, { fence: finished, live: running }], [60, { fence, live: failed }])).toMatchObject({
    state: 'running',
    downSeconds: 14,
  })
  const survivors = [{ namespace: 'shop', name: 'db', node: 'a1', stoppedAtMs: Date.parse(at(60)) }]
  const empty = { ...fence, status: { ...fence.status, workloads: [] } }
  expect(follow([500, { fence: empty, live: failed, survivors }])).toBeUndefined()
})

test('a VM whose start outlasts a call of virt-handler is starting, and one that KubeVirt refuses is down', () => {
  const stateWith = (message: string) => {
    const conditions = [{ type: 'Synchronized', status: 'False', reason: 'Synchronizing with the Domain failed.', message }]
    return follow([90, { fence: ordered, live: liveOf(vmOf(), instanceOf({ phase: 'Scheduled', conditions })) }])?.state
  }
  expect(['SyncVMI: rpc error: code = DeadlineExceeded', 'no such disk'].map(stateWith)).toEqual(['starting', 'down'])
})

test('a VM that was off long before the loss is listed only if its start fails, and a recent stop counts from its own time', () => {
  const endedAt = (second: number, live = running) => follow([500, { fence: lostFence([{ state: 'ordered', endedAt: at(second) }]), live }])
  expect(endedAt(-300)).toBeUndefined()
  expect(endedAt(-300, pending)).toMatchObject({ state: 'down', lastSeenAt: at(-300) })
  expect([endedAt(-30)?.downSeconds, endedAt(2)?.downSeconds]).toEqual([44, 14])
})

test('a VM that was off before a drill began adds no downtime to it', () => {
  const downSeconds = (second: number) => {
    const { spec, ...fence } = lostFence([{ state: 'ordered', endedAt: at(second) }])
    const evidence = { seenBy: 'a1', lastHeard: {}, lastSeenAt: { b1: at(0) }, maintenanceAt: at(-10) }
    return follow([500, { fence: { ...fence, spec: { ...spec, evidence } }, live: running }])?.downSeconds
  }
  expect([downSeconds(-30), downSeconds(-10)]).toEqual([undefined, 24])
})
