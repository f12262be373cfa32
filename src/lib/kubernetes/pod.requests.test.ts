import { describe, expect, test } from 'vitest'
import { podView } from './pod.ts'
import { quantity } from './resources.ts'

const requestsOf = (pod: object) => podView(pod).requests
const asking = (memory: string, more: object = {}) => ({ resources: { requests: { memory, cpu: '100m' } }, ...more })
const GIBI = 2 ** 30

describe('requests of a pod', () => {
  test('are the sum of its containers, its sidecars and the overhead of its runtime class', () => {
    const spec = {
      containers: [asking('1Gi'), asking('1Gi')],
      initContainers: [asking('1Gi', { restartPolicy: 'Always' })],
      overhead: { memory: '512Mi', cpu: '50m' },
    }
    expect(requestsOf({ spec })).toEqual({ cpuMilli: 350, memoryBytes: 3.5 * GIBI })
  })

  test('are those of an init container that needs more than all later containers together', () => {
    const spec = { containers: [asking('1Gi')], initContainers: [asking('3Gi'), asking('2Gi')] }
    expect(requestsOf({ spec }).memoryBytes).toBe(3 * GIBI)
    const beside = { containers: [asking('1Gi')], initContainers: [asking('1Gi', { restartPolicy: 'Always' }), asking('3Gi')] }
    expect(requestsOf({ spec: beside }).memoryBytes).toBe(4 * GIBI)
  })

  test('that are set for the whole pod replace those of its containers', () => {
    expect(requestsOf({ spec: { containers: [asking('1Gi')], resources: { requests: { memory: '2Gi' } } } })).toEqual({
      cpuMilli: 100,
      memoryBytes: 2 * GIBI,
    })
  })

  test('are zero if nothing is requested', () => {
    expect(requestsOf({ spec: { containers: [{ name: 'main' }] } })).toEqual({ cpuMilli: 0, memoryBytes: 0 })
  })
})

test.each([
  ['250m', 0.25],
  ['2', 2],
  ['1.5Gi', 1.5 * GIBI],
  ['1e3', 1_000],
  ['12k', 12_000],
  ['', 0],
  ['much', 0],
])('the quantity %j is %d', (text, value) => {
  expect(quantity(text)).toBe(value)
})
