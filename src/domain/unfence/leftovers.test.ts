import { expect, it, onTestFinished, vi } from 'vitest'
import { testEnv } from '../../../test/support/env.ts'
import { first } from '../../../test/support/protocol-states.ts'
import { nodeId } from '../../consensus/protocol/ids.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { KubeError, type KubeErrorCode } from '../../lib/kubernetes/errors.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import { NETWORK_FENCES, newNetworkFence } from '../failover/fence/network-fence.ts'
import { fencedTaint } from '../failover/fence/taints.ts'
import { Leftovers } from './leftovers.ts'

const errorOf = (code: KubeErrorCode, status: number): KubeError =>
  new KubeError(code, code, { method: 'GET', path: '', status, reason: '' })

/** Nodes b1 and b2 still have the taint of a fence that is over. @returns those from which it is taken away */
function takeAway(networkFences: () => readonly object[]): ReadonlySet<string> {
  const clean = new Set<string>()
  const nodeOf = (name: string): object => ({
    metadata: { name, uid: name, resourceVersion: '1' },
    spec: { taints: [fencedTaint(first.epoch)] },
  })
  const client = {
    list: async (path: string, { project }: { readonly project: (object: unknown) => unknown }) => ({
      items: (path === NETWORK_FENCES ? networkFences() : path === paths.nodes ? ['b1', 'b2'].map(nodeOf) : []).map(project),
    }),
    get: async (path: string) => {
      if (path.includes('fences')) throw errorOf('not-found', 404)
      return nodeOf(path.slice(-2))
    },
    patchMerge: async (path: string) => clean.add(path.slice(-2)),
  } as unknown as KubeClient
  const sleep = async (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
  const stopping = new AbortController()
  const configuration = { networkFence: { classes: { 'rbd.csi.example.com': 'rbd' } } }
  const env = testEnv({ configuration, client, nowMs: () => 0, sleep, signal: stopping.signal })
  new Leftovers(env, () => false).remove(first).catch(() => {})
  onTestFinished(() => stopping.abort())
  return clean
}

it('a node that cannot be unblocked at its storage does not delay the others', async () => {
  const closing = { fence: first, node: nodeId('b1'), driver: 'rbd.csi.example.com', fenceClass: 'gone', cidrs: ['192.0.2.11/32'] }
  const clean = takeAway(() => [{ ...newNetworkFence(closing), status: { result: 'Failed', message: 'no such class' } }])
  await vi.waitFor(() => expect([...clean]).toContain('b2'))
})

it('an agent that may not list NetworkFences assumes that it created none', async () => {
  const clean = takeAway(() => {
    throw errorOf('forbidden', 403)
  })
  await vi.waitFor(() => expect([...clean]).toEqual(['b1', 'b2']))
})
