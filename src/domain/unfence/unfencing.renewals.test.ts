import { expect, test } from 'vitest'
import { nodeId } from '../../consensus/protocol/ids.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { Renewals } from './unfencing.ts'

const b1 = nodeId('b1')

function createBed() {
  let atMs = 0
  let lists = 0
  const leaseNow = (name: string): object => ({ metadata: { name }, spec: { holderIdentity: name, renewTime: `at ${atMs}` } })
  const client = {
    list: async (_: string, { project }: { readonly project: (object: unknown) => unknown }) => {
      lists += 1
      return {
        items: ['a1', 'b1']
          .map(leaseNow)
          .map(project)
          .filter((one) => one !== undefined),
      }
    },
  } as unknown as KubeClient
  const renewals = new Renewals({ client, nowMs: () => atMs, signal: new AbortController().signal })
  return {
    renewals,
    lists: () => lists,
    lookAt: async (nextMs: number, ...nodes: readonly string[]) => {
      atMs = nextMs
      renewals.review(nodes.map(nodeId))
      // What it lists is there at once.
      await new Promise(setImmediate)
    },
  }
}

test('the oldest reading that is recent enough is used, because every live kubelet has renewed its Lease since', async () => {
  const { renewals, lookAt } = createBed()
  await lookAt(0, 'b1')
  expect(renewals.before(b1)).toBe('at 0')
  await lookAt(12_000, 'b1')
  await lookAt(25_000, 'b1')
  expect(renewals.before(b1)).toBe('at 0')
  await lookAt(25_001, 'b1')
  expect(renewals.before(b1)).toBe('at 12000')
  await lookAt(60_000)
  expect(renewals.before(b1)).toBeUndefined()
})

test('Leases are read only for fenced nodes that have returned', async () => {
  const { renewals, lists, lookAt } = createBed()
  await lookAt(0)
  expect(lists()).toBe(0)
  await lookAt(1, 'b1')
  await lookAt(2, 'b1')
  expect(lists()).toBe(1)
  expect(renewals.before(nodeId('a1'))).toBeUndefined()
})
