import { expect, it } from 'vitest'
import { exampleFence } from '../../../test/support/failover-examples.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { KubeError } from '../../lib/kubernetes/errors.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import { NETWORK_FENCE_CLASSES, newNetworkFence } from '../failover/fence/network-fence.ts'
import { finishUnfence } from './unfence.ts'
import { openStorage } from './open-storage.ts'

const b1 = nodeId('b1')
const made = newNetworkFence({ fence: exampleFence, node: b1, driver: 'rbd', fenceClass: 'rbd-fence', cidrs: ['192.0.2.1/32'] })

const openWith = async (classes: readonly string[] | undefined) => {
  const client = {
    list: async (path: string, { project }: { readonly project: (object: unknown) => unknown }) => {
      if (path !== NETWORK_FENCE_CLASSES) return { items: [made].map(project) }
      if (!classes) throw new Error('forbidden')
      return { items: classes.map((name) => project({ metadata: { name } })) }
    },
    patchMerge: async () => {},
  } as unknown as KubeClient
  return (await openStorage(client, new Set([b1]), exampleFence, {})).get('b1')
}

it('reports that a block cannot be lifted after its class was deleted, and gives the command', async () => {
  expect(await openWith(['rbd-fence'])).toMatchObject({ isStuck: false })
  expect(await openWith(undefined)).toMatchObject({ isStuck: false })
  const closed = await openWith(['other'])
  expect(closed?.isStuck).toBe(true)
  expect(closed?.reason).toContain('NetworkFenceClass rbd-fence')
  expect(closed?.reason).toContain('kubectl delete --wait=false networkfence fence-7-test.b1.rbd')
})

it('a driver that writes no status for ten seconds is named on the Node', async () => {
  const replies: (readonly [atMs: number, reply: string])[] = []
  let atMs = 0
  const stopping = new AbortController()
  const client = {
    list: async (path: string, { project }: { readonly project: (object: unknown) => unknown }) => ({
      items: [path === NETWORK_FENCE_CLASSES ? { metadata: { name: 'rbd-fence' } } : made].map(project),
    }),
    get: async (path: string) => {
      if (path !== paths.node(b1)) throw new KubeError('not-found', '', { method: 'GET', path, status: 404, reason: '' })
      return { metadata: { name: b1 } }
    },
    patchMerge: async (path: string, patch: { readonly metadata: { readonly annotations?: Readonly<Record<string, string>> } }) => {
      if (path === paths.node(b1)) replies.push([atMs, patch.metadata.annotations?.['roomfence.io/unfence-answer'] ?? ''])
    },
  } as unknown as KubeClient
  const sleep = async (ms: number): Promise<void> => {
    atMs += ms
    if (atMs > 60_000) stopping.abort()
  }
  await finishUnfence({
    lastFence: exampleFence.epoch,
    epoch: exampleFence.epoch,
    clusterId: exampleFence.clusterId,
    nodes: [b1],
    by: 'ada',
    client,
    clock: { nowMs: () => atMs, isoTime: () => '', sleep },
    isClosingStorage: true,
    overridden: [],
    signal: stopping.signal,
  })
  expect(replies).toEqual([[10_000, expect.stringContaining('its storage still blocks it')]])
})
