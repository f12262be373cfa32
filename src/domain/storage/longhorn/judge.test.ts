import { describe, expect, it } from 'vitest'
import { judgeVolume, type LonghornEngine, type LonghornReplica, noteModes, replicasAtFence, type SeenModes } from './judge.ts'

const replica = (node: string, change: Partial<LonghornReplica> = {}): LonghornReplica => ({
  name: `vol-r-${node}`,
  volume: 'vol',
  node,
  isActive: true,
  failedAt: '',
  healthyAt: '2026-01-01T00:00:00Z',
  ...change,
})
const engine = (change: Partial<LonghornEngine> = {}): LonghornEngine => ({
  volume: 'vol',
  node: 'b1',
  isRunning: true,
  modes: { 'vol-r-a1': 'RW', 'vol-r-b1': 'RW' },
  ...change,
})
const seenOf = (engines: readonly LonghornEngine[], dead: readonly string[] = []): SeenModes => {
  const seen: SeenModes = new Map()
  noteModes(seen, engines, (node) => !dead.includes(node))
  return seen
}
const isLost = (node: string): boolean => node.startsWith('b')
const judged = (replicas: readonly LonghornReplica[], seen = seenOf([engine()]), now = replicas) =>
  judgeVolume('vol', now, replicasAtFence(replicas, seen, isLost), isLost)

it('a volume may start where a survivor has a replica that was current', () => {
  expect(judged([replica('a1'), replica('b1')])).toEqual({ data: 'usable', reason: 'the replica on a1 was current' })
})

describe('a volume is held when the only replica of the survivors', () => {
  it.each<readonly [string, Partial<LonghornReplica>, Partial<LonghornEngine>, string]>([
    ['had failed', { failedAt: '2026-01-02T00:00:00Z' }, {}, 'failed at 2026-01-02'],
    ['was never complete', { healthyAt: '' }, {}, 'never complete'],
    ['was being rebuilt', {}, { modes: { 'vol-r-a1': 'WO', 'vol-r-b1': 'RW' } }, 'mode WO'],
    ['had an error', {}, { modes: { 'vol-r-a1': 'ERR', 'vol-r-b1': 'RW' } }, 'mode ERR'],
    ['was not in use', {}, { modes: { 'vol-r-b1': 'RW' } }, 'not in use'],
    ['is not active', { isActive: false }, {}, 'no survivor has a replica: they are on b1'],
  ])('%s', (_, change, seen, reason) => {
    const answer = judged([replica('a1', change), replica('b1')], seenOf([engine(seen)]))
    expect(answer.data).toBe('stale')
    expect(answer.reason).toContain(reason)
  })

  it('is in the lost room', () => expect(judged([replica('b1'), replica('b2')]).data).toBe('stale'))
})

describe('Longhorn’s state after the fence began', () => {
  it('does not make a stale replica current, because Longhorn clears the failure when it starts from that replica', () => {
    const answer = judged([replica('a1', { failedAt: '2026-01-02T00:00:00Z' })], undefined, [replica('a1')])
    expect(answer).toEqual({ data: 'stale', reason: 'the replica on a1 failed at 2026-01-02T00:00:00Z' })
    expect(judged([replica('a1', { healthyAt: '' })], undefined, [replica('a1'), replica('a2')]).reason).toContain('a2 was made since')
  })

  it('disqualifies a current replica that has since failed or been removed', () => {
    expect(judged([replica('a1')], undefined, [replica('a1', { failedAt: '2026-01-03T00:00:00Z' })]).data).toBe('stale')
    expect(judged([replica('a1')], undefined, [replica('b1')]).data).toBe('stale')
  })
})

describe('an engine’s report counts', () => {
  it('only while its node is alive', () => {
    expect(judged([replica('a1')], seenOf([engine()], ['b1'])).data).toBe('unknown')
    const seen = seenOf([engine({ modes: { 'vol-r-a1': 'WO' } })])
    noteModes(seen, [engine()], () => false)
    expect(judged([replica('a1')], seen).data).toBe('stale')
  })

  it('only while it runs, and until its volume is gone', () => {
    expect(judged([replica('a1')], seenOf([engine({ isRunning: false })])).data).toBe('unknown')
    const seen = seenOf([engine()])
    noteModes(seen, [engine({ isRunning: false, modes: {} })], () => true)
    expect(judged([replica('a1')], seen).data).toBe('usable')
    noteModes(seen, [], () => true)
    expect(seen.size).toBe(0)
  })
})

describe('a live migration, which renames every replica,', () => {
  const original = replica('a1', { dataId: 'disk-1/vol-7f' })
  const clone = { ...original, name: 'clone' }
  const target = engine({ node: 'b2', modes: { clone: 'RW' } })
  const seenWith = (...engines: readonly LonghornEngine[]): SeenModes => {
    const seen: SeenModes = new Map()
    noteModes(seen, engines, () => true, [original, clone].slice(0, engines.length))
    return seen
  }

  it('keeps the volume usable, whenever it was read', () => {
    expect(judged([clone], seenWith(engine())).data).toBe('usable')
    expect(judged([original], seenWith(engine(), target)).data).toBe('usable')
    expect(judged([original], seenWith(engine()), [clone]).data).toBe('usable')
  })

  it('makes no replica current that one engine reports as failed, or that has other data', () => {
    const failed = engine({ modes: { 'vol-r-a1': 'ERR' } })
    for (const seen of [seenWith(failed, target), seenWith(target, failed)]) expect(judged([clone], seen).data).toBe('stale')
    expect(judged([{ ...clone, dataId: 'disk-1/vol-80' }], seenWith(engine())).data).toBe('stale')
  })
})
