/** The pure parts of the bench: what the figures mean, what the table says. The measuring is run by `npm run bench -- failover` alone. */
import { array, assert, nat, option, property } from 'fast-check'
import { describe, expect, it } from 'vitest'
import { callsBetween, kubernetesCalls } from './agent-cost.ts'
import { columns, faults, ratio, type Recovery, remarks, type RoundResult, spread, table } from './bench-table.ts'

const vm = (name: string, orderedMs?: number, runningMs?: number): Recovery => ({ kind: 'VM', name, orderedMs, runningMs })
const results: readonly RoundResult[] = [
  { round: 'roomfence', watchedMs: 30_000, recoveries: [vm('a', 20_000, 24_000), vm('b', 21_000, 25_000), vm('c', 22_000, 29_000)] },
  { round: 'taint', watchedMs: 90_000, recoveries: [vm('a', 70_000, 75_000), vm('b', 71_000, 76_000), vm('c', 72_000)] },
  { round: 'kubernetes', watchedMs: 480_000, recoveries: [vm('a'), vm('b'), vm('c')] },
]

describe('first, median and last', () => {
  it('use the later of the two middle values for an even count', () => {
    expect(spread([4, 1, 3, 2])).toEqual({ count: 4, back: 4, firstMs: 1, medianMs: 3, lastMs: 4 })
  })

  it('count a workload that did not return as the latest', () => {
    expect(spread([undefined, 5, 3])).toEqual({ count: 3, back: 2, firstMs: 3, medianMs: 5, lastMs: undefined })
    expect(spread([undefined, 5, undefined])).toEqual({ count: 3, back: 1, firstMs: 5, medianMs: undefined, lastMs: undefined })
    expect(spread([])).toEqual({ count: 0, back: 0, firstMs: undefined, medianMs: undefined, lastMs: undefined })
  })

  it('are ordered, and cover only the workloads that returned', () => {
    assert(
      property(array(option(nat(), { nil: undefined }), { minLength: 1 }), (times) => {
        const { count, back, firstMs, medianMs, lastMs } = spread(times)
        const known = times.filter((ms) => ms !== undefined)
        expect([count, back]).toEqual([times.length, known.length])
        expect(firstMs).toBe(known.length === 0 ? undefined : Math.min(...known))
        expect(lastMs).toBe(known.length < times.length ? undefined : Math.max(...known))
        if (medianMs !== undefined) {
          // more than half are back by the median, and not more than half before it
          expect(known.filter((ms) => ms <= medianMs).length * 2).toBeGreaterThan(times.length)
          expect(known.filter((ms) => ms < medianMs).length * 2).toBeLessThanOrEqual(times.length)
        } else expect(known.length * 2).toBeLessThanOrEqual(times.length)
      }),
    )
  })
})

describe('the table', () => {
  it('has one row per round, and compares the medians with roomfence', () => {
    expect(table(results)).toEqual([
      'VM (3)                ordered: first   median     last  running: first   median       last  of roomfence  back',
      'roomfence                     20.0 s   21.0 s   22.0 s          24.0 s   25.0 s     29.0 s         1.0 x   3/3',
      'taint alone, by hand          70.0 s   71.0 s   72.0 s          75.0 s   76.0 s  > 1.5 min         3.0 x   2/3',
      'Kubernetes alone             > 8 min  > 8 min  > 8 min         > 8 min  > 8 min    > 8 min      > 19.2 x   0/3',
      '',
    ])
  })

  it('omits absent kinds of workload, and separates the others', () => {
    const web: Recovery = { kind: 'Deployment pod', name: 'web', orderedMs: undefined, runningMs: 4_000 }
    const lines = table([{ round: 'roomfence', watchedMs: 5_000, recoveries: [web] }])
    expect(lines).toHaveLength(3)
    expect(lines[0]).toMatch(/^Deployment pod \(1\) /)
    expect(lines[1]).toMatch(/^roomfence +> 0\.1 min .* 4\.0 s +1\.0 x +1\/1$/)
  })

  it('gives no ratio if roomfence was not measured', () => {
    expect(ratio(5_000, 9_000, undefined)).toBe('-')
    expect(ratio(undefined, 60_000, 30_000)).toBe('> 2.0 x')
    expect(ratio(60_000, 90_000, 30_000)).toBe('2.0 x')
  })

  it('names the workloads that did not return', () => {
    expect(remarks(results)).toEqual([
      'taint alone, by hand: 1 of 3 VMs not back after 1.5 min',
      'Kubernetes alone: 3 of 3 VMs not back after 8 min',
    ])
  })

  it('has columns as wide as their widest cell', () => {
    expect(
      columns([
        ['a', '1', 'x'],
        ['bbb', '1000', ''],
      ]),
    ).toEqual(['a       1  x', 'bbb  1000'])
  })
})

describe('a run fails', () => {
  const fine = { ranTwice: [], unfinished: undefined }
  const [byRoomfence, byTaint, byKubernetes] = results.map((result) => ({ ...result, ...fine }))
  if (!byRoomfence || !byTaint || !byKubernetes) throw new Error('three rounds')

  it('only for roomfence, not if Kubernetes or the taint leaves a workload down', () => {
    expect(faults([byRoomfence, byTaint, byKubernetes])).toEqual([])
  })

  it('if any workload ran twice in any round', () => {
    expect(faults([{ ...byTaint, ranTwice: ['vm x/a'] }])).toEqual(['taint alone, by hand: ran twice: vm x/a'])
  })

  it('if roomfence did not finish, or left a workload down', () => {
    expect(faults([{ ...byRoomfence, recoveries: [vm('a', 1_000)], unfinished: 'its fence is Waiting' }])).toEqual([
      'roomfence: its fence is Waiting',
      'roomfence: VM a is not back',
    ])
  })
})

describe('an agent’s API calls', () => {
  const before = kubernetesCalls(
    '# TYPE x counter\nroomfence_kubernetes_calls_total{method="GET",outcome="ok"} 10\nother{method="GET",outcome="ok"} 99\n',
  )
  const after = kubernetesCalls(
    'roomfence_kubernetes_calls_total{method="GET",outcome="ok"} 12\nroomfence_kubernetes_calls_total{outcome="conflict",method="PATCH"} 30\n',
  )

  it('are the difference between two samples, most frequent first', () => {
    expect(callsBetween(before, after)).toBe('32: 30 PATCH conflict, 2 GET ok')
  })

  it('are empty if the samples are equal', () => {
    expect(callsBetween(after, after)).toBe('0')
  })
})
