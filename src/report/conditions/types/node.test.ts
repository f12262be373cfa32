import { expect, test } from 'vitest'
import { healthy } from '../../../../test/support/known.ts'
import { fencing, first, heartbeat } from '../../../../test/support/protocol-states.ts'
import { findingsOf } from '../../check.ts'
import type { AgentFacts } from '../agent-facts.ts'
import { nodeConditions } from './node.ts'

const holding = (known: AgentFacts): readonly string[] =>
  nodeConditions.filter((type) => findingsOf(type, known).length > 0).map(({ id }) => id)

test.each([
  [undefined, ['KernelNotProved']],
  [0, []],
])('a kill that is stated with graceMs %s is reported as %j', (graceMs, ids) => {
  const fence = fencing(first, 'b1')
  const { made, known } = healthy(fence)
  made.hear('b1', heartbeat(fence, 2, { killedEpoch: 1, graceMs }), known.nowMs)
  expect(holding(known)).toEqual(ids)
})

test('a pending unmount, an open watchdog that is not stated, and softdog without a lockup panic are reported', () => {
  const { known } = healthy()
  const { process } = known.state
  process.containment = { ...process.containment, isUnmounting: true }
  process.watchdogMs = undefined
  const host = { maySleep: false, bootGuard: 'ran', hasLockupPanic: false } as const
  expect(holding({ ...known, host, watchdog: { ...known.watchdog, identity: 'Software Watchdog' } })).toEqual([
    'NoWatchdog',
    'WatchdogMayStop',
    'VolumesStillOpen',
  ])
})
