import { expect, test } from 'vitest'
import { volumeNamed } from './layout.ts'
import { describeFault, planRound, type PlannedFault, USUAL_FAULTS } from './schedule.ts'

const rounds = Array.from({ length: 40 }, (_, index) => planRound(1, index + 1))
const faults = rounds.flat().map(({ fault }) => fault)

test('a round depends on its seed and its number', () => {
  expect(planRound(1, 2)).toEqual(rounds[1])
  expect(planRound(2, 2)).not.toEqual(rounds[1])
  expect(rounds[3]).not.toEqual(rounds[1])
})

test('every usual kind of fault occurs, unless only some are chosen', () => {
  expect(new Set(faults.map(({ kind }) => kind))).toEqual(new Set(USUAL_FAULTS))
  for (const round of [1, 2])
    for (const kind of ['reboot', 'flap-without-agent'] as const)
      expect(new Set(planRound(1, round, [kind]).map(({ fault }) => fault.kind))).toEqual(new Set([kind]))
})

test('cuts last from 1 to 60 s, and the outages of a flap do not touch', () => {
  const all = faults.flatMap((fault) => ('outages' in fault ? [fault.outages] : []))
  const lengthsMs = all.flat().map(({ forMs }) => forMs)
  expect([Math.floor(Math.min(...lengthsMs) / 1_000), Math.ceil(Math.max(...lengthsMs) / 10_000) * 10]).toEqual([1, 60])
  for (const outages of all)
    for (const [index, { afterMs, forMs }] of outages.entries())
      expect(outages[index + 1]?.afterMs ?? Infinity).toBeGreaterThan(afterMs + forMs)
})

test('in most rounds, a fault begins before an earlier one has ended', () => {
  const endOf = ({ atMs, fault }: PlannedFault): number =>
    atMs + ('outages' in fault ? Math.max(...fault.outages.map((one) => one.afterMs + one.forMs)) : 'forMs' in fault ? fault.forMs : 0)
  const overlapping = rounds.filter((round) => round.some((one, index) => endOf(one) > (round[index + 1]?.atMs ?? Infinity)))
  expect(overlapping.length).toBeGreaterThan(rounds.length * 0.8)
})

test('a new disk is only planned where the volume has a replica', () => {
  const planned = faults.flatMap((fault) => (fault.kind === 'new-disk' ? fault.volumes.map((name) => [name, fault.node] as const) : []))
  expect(planned.length).toBeGreaterThan(0)
  for (const [name, node] of planned) expect(volumeNamed(name).replicas).toContain(node)
})

test('a fault is described with its place and its length', () => {
  const link = { from: 'a1', to: ['b1', 'b2'], isStorage: true }
  const outages = [1_500, 3_000].map((forMs) => ({ afterMs: 0, forMs }))
  expect(describeFault({ kind: 'flap', link, outages })).toBe('flap storage of a1 from b1,b2 for 1.5 s, 3.0 s')
})
