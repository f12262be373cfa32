/** What Rook does with NetworkFences of its own, on an API server of one list. */
import { expect, it } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { judgeNetworkFence, latestOfOurs, networkFenceOf, newNetworkFence } from '../../failover/fence/network-fence.ts'
import { restoreBlocks } from './closed-storage.ts'

interface Stored {
  readonly metadata: { readonly name: string; readonly uid?: string; readonly annotations?: object }
  readonly spec: object
  readonly status?: object
}

const fenced = fencing(first, 'b1')
const cidrs = ['192.0.2.11/32']
const closing = { fence: fenced, node: nodeId('b1'), driver: 'rbd.csi.example.com', fenceClass: 'rbd', cidrs }
const rooks: Stored = { metadata: { name: 'b1', uid: 'rook' }, spec: { fenceState: 'Fenced', cidrs } }

/** Each NetworkFence succeeds at once. */
function createBed() {
  const stored: Stored[] = []
  let uids = 0
  const create = async (_: string, made: object): Promise<void> => {
    const one = made as Stored
    const status = { result: 'Succeeded', message: 'fencing operation successful' }
    stored.push({ ...one, metadata: { uid: `u${++uids}`, ...one.metadata }, status })
  }
  const client = {
    list: async (_: string, { project }: { readonly project: (object: unknown) => unknown }) => ({ items: stored.map(project) }),
    create,
    patchMerge: async (path: string, { metadata }: Stored) => {
      const at = stored.findIndex((one) => path.endsWith(`/${one.metadata.name}`))
      const before = stored[at] ?? rooks
      stored[at] = { ...before, metadata: { ...before.metadata, annotations: { ...before.metadata.annotations, ...metadata.annotations } } }
    },
  } as unknown as KubeClient
  const looks = async (membership: Membership): Promise<void> => {
    for (let looked = 0; looked < 3; looked++) await restoreBlocks(membership, testEnv({ client }))
  }
  const all = () => stored.map(networkFenceOf)
  const isProved = (): readonly boolean[] => latestOfOurs(all()).map((one) => judgeNetworkFence(one, all()).isProved)
  const remove = (name: string): void =>
    void stored.splice(
      stored.findIndex(({ metadata }) => metadata.name === name),
      1,
    )
  return { stored, create, looks, isProved, remove, names: () => stored.map(({ metadata }) => metadata.name) }
}

it('a block that Rook lifts between two checks is restored, once each time', async () => {
  const bed = createBed()
  await bed.create('', newNetworkFence(closing))
  const [own = ''] = bed.names()
  bed.stored.push(rooks)
  await bed.looks(fenced)
  expect(bed.isProved()).toEqual([true])
  bed.remove('b1')
  expect(bed.isProved()).toEqual([false])
  await bed.looks(fenced)
  expect(bed.names()).toEqual([own, `${own}.again-2`])
  expect(bed.isProved()).toEqual([true])
  bed.stored.push({ ...rooks, metadata: { name: 'b1', uid: 'rook again' } })
  await bed.looks(fenced)
  bed.remove('b1')
  await bed.looks(fenced)
  expect(bed.names()).toEqual([own, `${own}.again-2`, `${own}.again-3`])
})

it('a block is restored only after the unblocking has finished, and not for a node that has returned', async () => {
  const bed = createBed()
  await bed.create('', newNetworkFence(closing))
  bed.stored.push({ ...rooks, spec: { fenceState: 'Unfenced', cidrs } })
  await bed.looks(fenced)
  expect(bed.names()).toHaveLength(2)
  bed.remove('b1')
  await bed.looks(first)
  expect(bed.names()).toHaveLength(1)
  await bed.looks(fenced)
  expect(bed.names()).toHaveLength(2)
})
