/** What a dead disk or a restored register takes with it: what is left to an operator, and what is not. */
import { describe, expect, it } from 'vitest'
import { runSchedule } from '../run/run.ts'
import {
  type Fault,
  hostileTimings,
  HOSTILE_WATCHDOG_MS,
  shippedBrakes,
  type Planned,
  type Schedule,
  type Strike,
  type WorldOptions,
} from '../schedule/schedule.ts'

const diskDies = (target: string): Fault => ({ kind: 'disk', target, how: 'dead' })

async function countsOf(
  options: Partial<WorldOptions>,
  planned: readonly Planned[],
  strikes: readonly Strike[],
): Promise<ReadonlyMap<string, number>> {
  const schedule: Schedule = {
    options: {
      seed: 1,
      nodesOfRooms: [3, 1],
      hasWitness: false,
      paths: 1,
      vms: 4,
      isFreezeMode: false,
      timings: hostileTimings,
      watchdogMs: HOSTILE_WATCHDOG_MS,
      tickMs: 50,
      rebootMs: [1_500, 2_000],
      brakes: shippedBrakes,
      ...options,
    },
    planned,
    strikes,
    untilMs: 14_000,
    finale: undefined,
  }
  const { violations, counts } = await runSchedule(schedule)
  expect(violations).toEqual([])
  return counts
}

describe('a disk that fails between its promise and the first accept', () => {
  const fenceOfNode: readonly Planned[] = [{ atMs: 5_000, fault: { kind: 'power-off', target: 'a2' } }]
  const asItAccepts = (target: string): readonly Strike[] => [{ moment: 'accept', nth: 1, fault: diskDies(target) }]

  it('needs an operator if the remaining voters can neither choose nor rule out the value', async () => {
    const counts = await countsOf({}, fenceOfNode, asItAccepts('b1'))
    expect(counts.get('exception P6: state was lost while an epoch was being chosen (Lost state directories)')).toBe(1)
  })

  it('needs no operator if the other voters finish the value', async () => {
    const counts = await countsOf({}, fenceOfNode, asItAccepts('a3'))
    expect(counts.get('fault disk')).toBe(1)
    expect([...counts.keys()].filter((what) => what.startsWith('exception P6'))).toEqual([])
  })
})

describe('a failed disk and a restored register', () => {
  const lostWith = (restored: readonly Planned[]): Promise<ReadonlyMap<string, number>> =>
    countsOf(
      { nodesOfRooms: [1, 1], hasWitness: true, vms: 2 },
      [
        { atMs: 2_000, fault: { kind: 'suspension', isSuspended: true } },
        // Else it is a member again before the restore.
        { atMs: 5_000, fault: { kind: 'filter', from: 'a1', to: 'b1', message: 'join', lateMs: 'lost' } },
        { atMs: 5_100, fault: diskDies('a1') },
        ...restored,
        { atMs: 13_900, fault: { kind: 'power-off', target: 'a' } },
        { atMs: 13_900, fault: { kind: 'power-off', target: 'b' } },
      ],
      [],
    )

  it('leave no majority, even if no node was running to notice', async () => {
    const counts = await lostWith([{ atMs: 13_800, fault: { kind: 'witness', how: 'restore' } }])
    expect(counts.get('witness restores')).toBe(1)
    expect(counts.get('exception P6: a majority of the votes lost its state (Lost state directories)')).toBe(1)
  })

  it('leave a majority while the register is unchanged', async () => {
    expect((await lostWith([])).get('exception P6: a majority of the votes lost its state (Lost state directories)')).toBeUndefined()
  })
})
