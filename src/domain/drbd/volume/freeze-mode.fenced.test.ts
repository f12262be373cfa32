import { expect, test } from 'vitest'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import { room } from '../../../consensus/protocol/ids.ts'
import { judgeFreezeMode } from './freeze-mode.ts'
import type { Resource } from '../model.ts'
import { parseShow } from '../adapter/show.ts'
import { parseStatus } from '../adapter/status.ts'

const resource = parseStatus(drbdFixture('survivor-secondary.status-9.22'))[0] as Resource

function shownWith(net: object) {
  const connections = resource.connections.map(({ peer, peerNodeId }) => ({ _peer_node_id: peerNodeId, net: { _name: peer, ...net } }))
  return parseShow(JSON.stringify([{ resource: resource.name, connections }]))[0]
}

test('an unlocked connection to a fenced peer is not reported as a fault, and is not freeze mode either', () => {
  const shown = shownWith({ fencing: 'dont-care', protocol: 'C' })
  const judge = (isFenced: boolean) =>
    judgeFreezeMode({
      resource,
      shown,
      ownRoom: room('a'),
      peerRoom: () => room('b'),
      usermodeHelper: 'disabled',
      isFenced: () => isFenced,
    })
  expect(judge(true)).toMatchObject({ isOn: false, isConfigured: false, reasons: [] })
  expect(judge(false).reasons).not.toEqual([])
})

test('a volume that allows two Primaries is reported with a next step', () => {
  const shown = shownWith({ 'allow-two-primaries': true })
  const { warnings } = judgeFreezeMode({ resource, shown, ownRoom: 'a', peerRoom: () => 'b', usermodeHelper: 'disabled' })
  expect(warnings.join()).toContain('roomfence check --pre prints the command')
})

test('the transport of a connection is read, because nftables cannot block RDMA', () => {
  expect(['rdma', 'rdma2', 'tcp', ''].map((transport) => shownWith({ transport })?.connections[0]?.isRdma)).toEqual([
    true,
    true,
    undefined,
    undefined,
  ])
})

test('a connection that only the options show is a reason against freeze mode', () => {
  const shown = shownWith({ fencing: 'resource-and-stonith', protocol: 'C' })
  const connections = [...(shown?.connections ?? []), ...(shown?.connections.map((one) => ({ ...one, peer: 'new', peerNodeId: 9 })) ?? [])]
  const site = { ownRoom: room('a'), peerRoom: () => room('b'), usermodeHelper: 'disabled' }
  expect(judgeFreezeMode({ resource, shown: shown && { ...shown, connections }, ...site }).reasons).toContain(
    'the connection to new is configured but not in the status',
  )
})
