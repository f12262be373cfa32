/** What a1 remembers of its replicas when LINSTOR takes one away, and when DRBD is not up yet. */
import { expect, test } from 'vitest'
import { agent } from '../../../../test/support/protocol-states.ts'
import { remembered } from '../../../../test/support/survivor-views.ts'
import { bootId } from '../../../consensus/protocol/ids.ts'
import type { KnownDrbd } from '../drbdsetup.ts'
import { afterReading, marksAfter, marksAfterReading, marksBefore, mayTrustReplica, withoutLostDisks } from './stored-changes.ts'
import { NO_REPLICAS, parseKeptReplicas, replicasAsJson } from './stored-replicas.ts'

const memory = new Map([['pvc-1', remembered(['b1'])]])
const nothing = { kind: 'known', readAtMs: 0, shown: [], resources: [] } as unknown as KnownDrbd
const reading = () => ({ mayTrust: true, statementOf: () => undefined, hasGivenUp: () => false })

test('a replica’s record is kept until DRBD shows it, and is dropped when the replica is removed', () => {
  expect(afterReading(memory, nothing, new Set(), reading)).toEqual({ memory, isWriteRequired: false })
  expect(afterReading(memory, nothing, new Set(['pvc-1']), reading)).toEqual({ memory: new Map(), isWriteRequired: true })
})

test('a clean disconnect from a peer is remembered until this node reconnects or boots', () => {
  const peer = { resource: 'pvc-1', peer: 'b1', peerNodeId: 1 }
  const kept = { ...NO_REPLICAS, ...marksBefore(NO_REPLICAS, { kind: 'disconnect', ...peer }) }
  const boot = { id: bootId('boot-1'), zeroMs: 0 }
  const restarted = parseKeptReplicas(replicasAsJson(kept, boot), boot)
  expect(restarted.left).toEqual(new Map([['pvc-1', new Set(['b1'])]]))
  expect(marksAfter(restarted, { kind: 'connect', ...peer })?.left?.get('pvc-1')).toEqual(new Set())
  expect(parseKeptReplicas(replicasAsJson(kept, boot), { id: bootId('boot-2'), zeroMs: 0 }).left).toEqual(new Map())
})

test.each([
  ['is in sync', {}, false],
  ['has the missing writes', { gap: 'hidden' }, true],
  ['does not begin the resync', { stuckSinceMs: 0 }, true],
] as const)('a connected peer that %s stays marked, so that it is connected again after a repair: %s', (_, known, isMarked) => {
  const kept = { ...NO_REPLICAS, touched: new Map([['pvc-1', new Set(['b1'])]]) }
  const connected = new Map([['pvc-1', remembered(['b1'], { lostAtMs: undefined, ...known })]])
  const { touched } = { ...kept, ...marksAfterReading(kept, connected, () => true) }
  expect(touched.get('pvc-1')?.has('b1')).toBe(isMarked)
})

test('a disk failure clears the replica’s record', () => {
  const kept = { ...NO_REPLICAS, memory, verdicts: new Map([['pvc-1', { kind: 'unknown', bases: new Map([['b1', 1]]) } as const]]) }
  const resourceWith = (diskState: string, connectionState: string, isClient = false) =>
    [
      { name: 'pvc-1', volumes: [{ diskState, isClient }], connections: [{ peer: 'b1', connectionState }] },
    ] as unknown as KnownDrbd['resources']
  const after = withoutLostDisks(kept, resourceWith('Diskless', 'Connecting'))
  expect([after.memory.get('pvc-1')?.get('b1')?.confirmation, after.verdicts.size]).toEqual(['none', 0])
  // A tie-breaker, a disk that is there, and one that DRBD has not attached yet.
  for (const resources of [
    resourceWith('Diskless', 'Connected', true),
    resourceWith('UpToDate', 'Connected'),
    resourceWith('Diskless', 'StandAlone'),
  ])
    expect(withoutLostDisks(kept, resources)).toBe(kept)
})

test('a node that consents to its fence does not trust its replicas, although it still votes', () => {
  const a1 = agent('a1')
  const { state } = a1
  expect(mayTrustReplica(state, true)).toBe(true)
  a1.give({ kind: 'leaving', isHostStopping: true }, 1)
  expect(state.epoch.own?.standing).toBe('voting')
  expect(mayTrustReplica(state, true)).toBe(false)
})
