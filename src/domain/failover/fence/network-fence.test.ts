import { expect, it } from 'vitest'
import { exampleFence } from '../../../../test/support/failover-examples.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import {
  driverClientsIn,
  isUnblocked,
  isUndone,
  judgeNetworkFence,
  type NetworkFence,
  networkFenceOf,
  newBeside,
  newNetworkFence,
  whyNotYet,
} from './network-fence.ts'

const DRIVER = 'rbd.csi.example.com'
const b1 = nodeId('b1')
const made = newNetworkFence({ fence: exampleFence, node: b1, driver: DRIVER, fenceClass: 'rbd', cidrs: ['192.0.2.1/32'] })
const fence = (change: Partial<NetworkFence> = {}): NetworkFence => ({
  ...networkFenceOf(made),
  result: 'Succeeded',
  message: 'fencing operation successful',
  ...change,
})
const judged = (own: NetworkFence, ...others: readonly NetworkFence[]): string | undefined => {
  const answer = judgeNetworkFence(own, [own, ...others])
  return answer.isProved ? undefined : answer.reason
}

it('a NetworkFence records the node for which it was created', () => {
  expect(networkFenceOf(made)).toMatchObject({
    name: 'fence-7-test.b1.rbd.csi.example.com',
    wanted: 'Fenced',
    cidrs: ['192.0.2.1/32'],
    ofNode: { node: 'b1', epoch: 7, clusterId: 'test' },
  })
})

it('only a successful fence operation counts', () => {
  expect(judged(fence())).toBeUndefined()
  expect(judged(fence({ message: 'unfencing operation successful' }))).toContain('unfencing')
  expect(judged(fence({ result: '', message: '' }))).toContain('has not answered yet')
  expect(judged(fence({ result: 'Failed', message: 'no leader' }))).toContain('Failed: no leader')
  expect(judged(fence({ isTerminating: true }))).toContain('is being lifted')
  // The result of before stays for a while when another state is wanted.
  expect(judged(fence({ wanted: 'Unfenced' }))).toContain('is being lifted')
  expect(isUnblocked(fence({ wanted: 'Unfenced' }))).toBe(false)
  expect(isUnblocked(fence({ wanted: 'Unfenced', message: 'unfencing operation successful' }))).toBe(true)
})

it('another NetworkFence that unblocks the same address cancels it', () => {
  const other = fence({ name: 'before', wanted: 'Unfenced', cidrs: ['192.0.2.0/24'] })
  expect(judged(fence(), other)).toContain('before unblocks the same address')
  expect(whyNotYet(['192.0.2.1/32'], [other])).toContain('before unblocks')
  expect(judged(fence(), { ...other, cidrs: ['198.51.100.0/24'] })).toBeUndefined()
  expect(judged(fence(), { ...other, wanted: 'Fenced' })).toBeUndefined()
})

it('a foreign NetworkFence that is lifted or deleted cancels it', () => {
  const rooks = fence({ name: 'b1', uid: 'rook', ofNode: undefined })
  expect(newBeside(fence(), [fence(), rooks])).toEqual(['rook'])
  const own = fence({ beside: ['rook'] })
  expect(judged(own, rooks)).toBeUndefined()
  expect(judged(own)).toContain('may have unblocked')
  expect(isUndone(own, [own, { ...rooks, wanted: 'Unfenced' }])).toBe(true)
  // Another one of the same name, for a later fence of Rook's.
  expect(judged(own, { ...rooks, uid: 'later' })).toContain('may have unblocked')
  expect(newBeside(own, [rooks, { ...rooks, uid: 'far', cidrs: ['198.51.100.1/32'] }, { ...own, uid: 'ours' }])).toEqual([])
})

it('the clients come from the plugin on the node, for the configured class', () => {
  const clientsOf = driverClientsIn({ [DRIVER]: 'rbd' })
  const details = [{ id: 'x', cidrs: ['192.0.2.1/32'] }]
  const status = (networkFenceClassName: string, field = 'ClientDetails') => ({
    networkFenceClientStatus: [{ networkFenceClassName, [field]: details }],
  })
  const node = { spec: { driver: { name: DRIVER, nodeID: 'b1' } }, status: status('rbd') }
  const clients = { driver: DRIVER, node: 'b1', cidrs: ['192.0.2.1/32'] }
  expect(clientsOf(node)).toEqual(clients)
  expect(clientsOf({ ...node, status: status('rbd', 'clientDetails') })).toEqual(clients)
  expect(clientsOf({ ...node, status: status('other') })).toEqual({ ...clients, cidrs: [] })
  expect(clientsOf({ ...node, metadata: { ownerReferences: [{ kind: 'Deployment' }] } })).toBeUndefined()
  expect(clientsOf({ ...node, spec: { driver: { name: 'other', nodeID: 'b1' } } })).toBeUndefined()
})
