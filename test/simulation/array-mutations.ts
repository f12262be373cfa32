/** Each rule about the kernel's writes, with the schedule in which its absence corrupts a volume. */
import type { Fault, WorldOptions } from '../../src/testbed/sim/schedule/schedule.ts'
import { type Edit, edit } from '../support/mutation.ts'
import { cut, type DirectedSchedule, filter, lastPets, mend, scheduleOf } from './directed-schedules.ts'
import type { DirectedMutation } from './mutant.ts'

type Story = Parameters<typeof scheduleOf>[1]
const isolated = ['a', 'witness', 'api']
const upgrade = (target: string): Fault => ({ kind: 'install', target, newestFormat: 3, backMs: 100 })

export const onArray =
  (planned: Story['planned'], options: Partial<WorldOptions> = {}, more: Partial<Story> = {}): DirectedSchedule =>
  (seed) =>
    scheduleOf(seed, {
      options: { vms: 0, array: { homes: ['b1', 'b1'] }, ...options },
      timings: { unmountGraceMs: 10_000 },
      planned,
      untilMs: 32_000,
      isLeftUnrepaired: true,
      ...more,
    })

const roomCut = [10_000, ...cut('b', ...isolated)] as const
const linkCut = [10_000, ...cut('b', 'a')] as const
const healed = [19_000, ...mend('b', 'api')] as const
const oldLoser = (...planned: Story['planned']) =>
  onArray([[2_000, upgrade('a1')], [5_000, upgrade('a2')], ...planned], { newestFormat: 2 })
const maintenance = [10_000, { kind: 'maintenance', target: 'b1', isOn: true }] as const

const twoWriters = (name: string, schedule: DirectedSchedule, ...edits: readonly Edit[]): DirectedMutation => ({
  name,
  schedule,
  edits,
  caughtBy: 'P1 single writer',
  seeds: 12,
})

export const arrayMutations: readonly DirectedMutation[] = [
  twoWriters(
    'a kill counts while volumes are open',
    onArray([[9_000, { kind: 'host', target: 'b1', how: 'lose-array', forMs: 6_000 }], maintenance]),
    edit('consensus/protocol/step.ts#onContained', 'isVerified: input.isVerified', 'isVerified: input.isVerified || isUnmounting'),
  ),
  twoWriters(
    'the grace period never ends',
    onArray([roomCut]),
    edit('consensus/protocol/self-reset.ts#graceUntilMs', 'permitSeenAtMs + usedGraceMs(state, grantedGraceMs(state))', 'Infinity'),
  ),
  twoWriters(
    'the timed proof leaves out the grace period',
    onArray([roomCut]),
    edit('consensus/protocol/proof.ts#timedProof', '+ graceLastsMs(times, graceMs)', ''),
  ),
  twoWriters(
    'the grace period is used before a majority has acked it',
    onArray([
      [100, { kind: 'host', target: 'b1', how: 'lose-array', forMs: 8_000 }],
      [7_000, { kind: 'suspension', isSuspended: true }],
      [8_100, ...filter('heartbeat', ['b'], ['a'], 'lost')],
      roomCut,
      [10_100, { kind: 'suspension', isSuspended: false }],
    ]),
    edit('consensus/protocol/self-reset.ts#grantedGraceMs', 'terms.isAcked', 'true'),
  ),
  twoWriters(
    'the grace period is used while survivors run a released version',
    onArray([[2_000, upgrade('b1')], roomCut, healed], { newestFormat: 2 }),
    edit('consensus/protocol/self-reset.ts#wantedGraceMs', '|| format < GRACE_FORMAT', ''),
  ),
  twoWriters(
    "a released node's timed proof covers its kernel",
    oldLoser(roomCut),
    edit('consensus/protocol/proof.ts#lastAckOf', 'graceMs !== undefined', 'true'),
  ),
  twoWriters(
    "a released node's kill covers its kernel",
    oldLoser(linkCut, [14_000, ...mend('b', 'a')]),
    edit('consensus/protocol/proof.ts#nodeProof', 'contact.statement?.graceMs === undefined', 'false'),
  ),
  twoWriters(
    "a released node's consent covers its kernel",
    oldLoser(maintenance),
    edit('consensus/protocol/proof.ts#isKernelConsent', '?? 1) >= GRACE_FORMAT', '?? 1) >= 1'),
    // This rule covers the other one while the node's statement is remembered.
    edit('consensus/protocol/proof.ts#isKernelConsent', 'statement.graceMs === undefined', 'false'),
  ),
  twoWriters(
    'the plan takes any proof for storage other than DRBD',
    oldLoser(roomCut, healed),
    edit('domain/failover/plan/pod-verdict.ts#proofOf', ', proofNeeded.scope', ''),
  ),
  twoWriters(
    'a Lease is released on any proof',
    onArray([maintenance]),
    edit('domain/failover/fence/proofs.ts#isOff', "answer.proof.kind === 'power'", 'true'),
  ),
  twoWriters(
    'a host that wakes up keeps its grants',
    onArray([[...roomCut, { kind: 'host', target: 'b', how: 'suspend', forMs: 12_000 }]], { vms: 4, array: { homes: [] } }),
    edit('consensus/protocol/step.ts#take', 'dropGrants(state, nowMs)', ''),
  ),
  twoWriters(
    "the driver's timeout counts although the measured one is longer",
    onArray([roomCut], { vms: 4, array: { homes: [], watchdogs: { b1: 'late', b2: 'late' } } }, { strikes: lastPets }),
    edit('consensus/protocol/self-reset.ts#resetsAfterMs', '!measured', 'true'),
  ),
]
