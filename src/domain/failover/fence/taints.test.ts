import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { clusterId } from '../../../consensus/protocol/ids.ts'
import type { Taint } from '../../../lib/kubernetes/node.ts'
import {
  fencedTaint,
  immuneTolerations,
  isFenceLost,
  isOurs,
  isUnfencedSince,
  outOfServiceTaint,
  withoutOurs,
  withTaint,
} from './taints.ts'

const anyTaint = fc.record({
  key: fc.constantFrom('node.kubernetes.io/unreachable', 'node.kubernetes.io/out-of-service', 'roomfence.io/fenced', 'team/own'),
  value: fc.constantFrom('', 'roomfence', '7', 'nodeshutdown'),
  effect: fc.constantFrom('NoSchedule', 'NoExecute'),
})

const fence = (epoch: number) => ({ epoch, clusterId: clusterId('test') })

describe('a node that was un-fenced', () => {
  test('is left alone by every fence that is not later', () => {
    const annotations = { 'roomfence.io/unfenced-epoch': '8' }
    expect(isUnfencedSince(annotations, fence(7))).toBe(true)
    expect(isUnfencedSince(annotations, fence(8))).toBe(false)
    expect(isUnfencedSince(annotations, fence(9))).toBe(false)
    expect(isUnfencedSince({}, fence(7))).toBe(false)
    expect(isUnfencedSince({ 'roomfence.io/unfenced-epoch': 'soon' }, fence(7))).toBe(false)
  })

  test('is judged only by the epochs of the same cluster id', () => {
    const left = { 'roomfence.io/unfenced-epoch': '57', 'roomfence.io/unfenced-cluster': 'the one before' }
    expect(isUnfencedSince(left, fence(7))).toBe(false)
    expect(isUnfencedSince({ ...left, 'roomfence.io/unfenced-cluster': 'test' }, fence(7))).toBe(true)
  })
})

describe('our taints on a node', () => {
  test('are added and removed without losing a foreign taint or creating a duplicate', () => {
    fc.assert(
      fc.property(
        fc.uniqueArray(anyTaint, { selector: ({ key, effect }) => `${key} ${effect}` }),
        fc.constantFrom<Taint>(fencedTaint(7), outOfServiceTaint),
        (taints, added) => {
          const foreign = taints.filter((taint) => !isOurs(taint))
          const more = withTaint(taints, added)
          expect(more).toEqual(expect.arrayContaining(foreign))
          expect(new Set(more.map(({ key, effect }) => `${key} ${effect}`)).size).toBe(more.length)
          expect(withoutOurs(more)).toEqual(foreign)
          expect(withTaint(more, added)).toBe(more)
        },
      ),
    )
  })

  test('do not replace a foreign out-of-service taint', () => {
    const theirs = { key: outOfServiceTaint.key, value: 'nodeshutdown', effect: 'NoSchedule' }
    expect(withTaint([theirs], outOfServiceTaint)).toEqual([theirs])
    expect(withoutOurs([theirs])).toEqual([theirs])
  })

  test('have only the effect NoSchedule, because NoExecute would also evict replacements', () => {
    expect([fencedTaint(7).effect, outOfServiceTaint.effect]).toEqual(['NoSchedule', 'NoSchedule'])
  })
})

describe('a fence that was executed', () => {
  const node = (taints: readonly Taint[], unfencedIn?: number) => ({
    taints,
    annotations: unfencedIn === undefined ? {} : { 'roomfence.io/unfenced-epoch': String(unfencedIn) },
  })

  test('is lost if a node lacks its out-of-service taint', () => {
    expect(isFenceLost(node([fencedTaint(7)]), fence(7), true)).toBe(true)
    expect(isFenceLost(node([fencedTaint(7), outOfServiceTaint]), fence(7), true)).toBe(false)
    expect(isFenceLost(node([fencedTaint(7)], 8), fence(7), true)).toBe(false)
  })

  test('is lost on a node without its taint, or with that of an earlier one', () => {
    expect(isFenceLost(node([]), fence(7))).toBe(true)
    expect(isFenceLost(node([outOfServiceTaint]), fence(7))).toBe(true)
    expect(isFenceLost(node([fencedTaint(6)]), fence(7))).toBe(true)
    expect(isFenceLost(node([], 6), fence(7))).toBe(true)
  })

  test('is not lost if the node has its taint or a later one, or was un-fenced since', () => {
    expect(isFenceLost(node([fencedTaint(7)]), fence(7))).toBe(false)
    expect(isFenceLost(node([fencedTaint(9)]), fence(7))).toBe(false)
    expect(isFenceLost(node([], 8), fence(7))).toBe(false)
  })
})

describe('immunity to eviction', () => {
  const unlimited = (key: string) => ({ key, operator: 'Exists', effect: 'NoExecute' })
  const forGood = [
    unlimited('node.kubernetes.io/unreachable'),
    unlimited('node.kubernetes.io/not-ready'),
    unlimited('node.kubernetes.io/out-of-service'),
  ]

  test('removes the time limit of the default tolerations, because the shortest one counts', () => {
    const defaults = forGood.map((toleration) => ({ ...toleration, tolerationSeconds: 300 }))
    expect(immuneTolerations([{ key: 'other', operator: 'Exists', tolerationSeconds: 5 }, ...defaults])).toEqual([
      { key: 'other', operator: 'Exists', tolerationSeconds: 5 },
      ...forGood,
    ])
    expect(immuneTolerations([{ operator: 'Exists', tolerationSeconds: 5 }])).toEqual([{ operator: 'Exists' }])
  })

  test('adds the missing tolerations, and is idempotent', () => {
    expect(immuneTolerations([])).toEqual(forGood)
    expect(immuneTolerations(forGood)).toBeUndefined()
    expect(immuneTolerations([{ operator: 'Exists' }])).toBeUndefined()
  })
})
