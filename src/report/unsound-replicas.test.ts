import { expect, test } from 'vitest'
import { healthy } from '../../test/support/known.ts'
import type { StorageEntry } from '../consensus/wire/storage-report.ts'
import type { VirtualMachineInstanceView } from '../lib/kubernetes/kubevirt.ts'
import { unsoundReplicas } from './unsound-replicas.ts'

const instance = { namespace: 'shop', name: 'db', claims: ['root'] } as unknown as VirtualMachineInstanceView
const inventory = {
  instances: new Map([['shop/db', instance]]),
  resources: new Map([['shop/root', 'used']]),
  drbdResources: new Set(['used']),
}

/** The volume has replicas on a1 and b1, whose reports differ from healthy ones by these fields. */
function found(resource: string, ofA1: object, ofB1: object, hasInventory = true) {
  const end = (peer: string, change: object) => [{ resource, peer, isOwnUpToDate: true, isConnected: true, ...change } as StorageEntry]
  const reports: Readonly<Record<string, readonly StorageEntry[]>> = { a1: end('b1', ofA1), b1: end('a1', ofB1) }
  return unsoundReplicas({ state: healthy().known.state, ...(hasInventory && { inventory }), reported: (node) => reports[node] })
}

const SUSPECT = { repair: { suspicion: 'full' } }
const BEHIND = { isOwnUpToDate: false }

test.each([
  ['healthy', 'used', {}, {}, undefined],
  ['suspect', 'used', {}, SUSPECT, 'suspect'],
  ['accused by its peer', 'used', { repair: { accusation: 'marks' } }, {}, 'suspect'],
  ['the target of a resync', 'spare', {}, { ...BEHIND, resync: { leftKib: 4 } }, 'resyncing'],
  ['suspect, and being repaired', 'used', {}, { ...BEHIND, ...SUSPECT, resync: { leftKib: 4 } }, 'suspect'],
  ['behind, and in use', 'used', {}, BEHIND, 'behind'],
  ['behind, and unused', 'spare', {}, BEHIND, undefined],
])('a replica that is %s', (_, resource, ofA1, ofB1, verdict) => {
  const vm = resource === 'used' ? 'shop/db' : ''
  expect(found(resource, ofA1, ofB1)).toEqual(verdict === undefined ? [] : [{ node: 'b1', resource, verdict, vm }])
})

test('a suspect replica could be that of any VM while the VMs are unread', () => {
  expect(found('used', {}, SUSPECT, false)).toStrictEqual([{ node: 'b1', resource: 'used', verdict: 'suspect' }])
})
