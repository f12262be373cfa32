import { expect, test } from 'vitest'
import { evictedAfterMs } from './own-pods.ts'

const unreachable = { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute' }

test.each([
  ['the default toleration', [{ ...unreachable, tolerationSeconds: 300 }], 300_000],
  ['a short toleration beside an unlimited one', [{ operator: 'Exists' }, { ...unreachable, tolerationSeconds: 60 }], 60_000],
  ['an unlimited toleration', [unreachable], Infinity],
  ['a toleration of another taint', [{ ...unreachable, key: 'other' }], 0],
])('the eviction of a pod with %s', (_, tolerations, afterMs) => {
  expect(evictedAfterMs(tolerations)).toBe(afterMs)
})
