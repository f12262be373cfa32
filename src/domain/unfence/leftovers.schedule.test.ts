import { once } from 'node:events'
import { expect, it, vi } from 'vitest'
import { testEnv } from '../../../test/support/env.ts'
import { agent, fencing, first, unfencing } from '../../../test/support/protocol-states.ts'
import { epoch, nodeId } from '../../consensus/protocol/ids.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { KubeError } from '../../lib/kubernetes/errors.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import { NETWORK_FENCE_CLASSES, NETWORK_FENCES, newNetworkFence } from '../failover/fence/network-fence.ts'
import { fencedTaint } from '../failover/fence/taints.ts'
import { Leftovers } from './leftovers.ts'

/** On a machine that has much else to do. */
const until = async (holds: () => unknown): Promise<unknown> => vi.waitFor(holds, { timeout: 20_000, interval: 5 })

const membership = unfencing(fencing(first, 'b1', 'b2'), 'b1', 'b2')

/** Taints of a fence that is over, on nodes of which the storage of b1 cannot be opened. */
function createBed(tainted: ReadonlySet<string>, release: (node: string) => void) {
  let maxListed = 0
  /** Those who wait for the storage of b1. */
  let waiting = 0
  const closing = {
    fence: fencing(first, 'b1'),
    node: nodeId('b1'),
    driver: 'rbd.csi.example.com',
    fenceClass: 'rbd',
    cidrs: ['192.0.2.11/32'],
  }
  const nodeOf = (name: string): object => ({
    metadata: { name, uid: name, resourceVersion: '1' },
    spec: { taints: [fencedTaint(epoch(name === 'b1' ? 1 : 2))] },
  })
  const listed = (path: string): readonly object[] => {
    if (path === NETWORK_FENCES) return [newNetworkFence(closing)]
    if (path === NETWORK_FENCE_CLASSES) return [{ metadata: { name: 'rbd' } }]
    maxListed = tainted.size
    return [...tainted].map(nodeOf)
  }
  const client = {
    list: async (path: string, { project }: { readonly project: (object: unknown) => unknown }) => ({ items: listed(path).map(project) }),
    get: async (path: string) => {
      if (path.includes('fences')) throw new KubeError('not-found', '', { method: 'GET', path, status: 404, reason: '' })
      return nodeOf(path.slice(-2))
    },
    patchMerge: async (path: string, patch: { readonly spec?: { readonly taints?: unknown } }) => {
      if (patch.spec?.taints && path.startsWith(paths.nodes)) release(path.slice(-2))
    },
  } as unknown as KubeClient
  const stopping = new AbortController()
  let atMs = 0
  const env = testEnv({
    configuration: { networkFence: { classes: { 'rbd.csi.example.com': 'rbd' } } },
    client,
    nowMs: () => atMs,
    sleep: async () => {
      waiting += 1
      await once(stopping.signal, 'abort')
    },
    state: () => agent('a1', { durable: { membership } }).state,
    signal: stopping.signal,
  })
  const leftovers = new Leftovers(env, () => false)
  /** Looks until so many were listed. */
  const sees = async (nodes: number): Promise<unknown> =>
    until(() => {
      atMs += 300_000
      leftovers.review(true)
      expect(maxListed).toBe(nodes)
    })
  return { sees, waiting: () => waiting, stop: () => stopping.abort() }
}

it('new leftovers are found while another node cannot be unblocked at its storage', async () => {
  const tainted = new Set(['b1'])
  const released = new Set<string>()
  const bed = createBed(tainted, (node) => released.add(node))
  await bed.sees(1)
  tainted.add('b2')
  await bed.sees(2)
  await until(() => expect([...released]).toEqual(['b2']))
  bed.stop()
})

it('a node whose taints cannot be removed does not start a second wait for another node’s storage', async () => {
  let refused = 0
  const bed = createBed(new Set(['b1', 'b2']), () => {
    refused += 1
    throw new KubeError('invalid', 'a webhook', { method: 'PATCH', path: '', status: 422, reason: '' })
  })
  await until(async () => {
    await bed.sees(2)
    expect(refused).toBeGreaterThan(3)
  })
  expect(bed.waiting()).toBe(1)
  bed.stop()
})
