import { expect, test } from 'vitest'
import { snapshotOf } from '../../../../test/support/drbd-node.ts'
import { testEnv } from '../../../../test/support/env.ts'
import { agent, fencing, first, lifeOf } from '../../../../test/support/protocol-states.ts'
import { recordedStatus } from '../../../../test/support/survivor-views.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { PeerMemory } from '../memory.ts'
import { NO_REPLICAS } from '../replicas/stored-replicas.ts'
import { Knowledge } from './knowledge.ts'

const ignore = (): void => undefined
const never = () => new Promise<never>(ignore)

const removed: StorageEntry = {
  resource: 'r0',
  peer: 'a1',
  isOwnUpToDate: true,
  isConnected: false,
  isPeerUpToDate: false,
  hasFreezeMode: false,
  isClient: false,
  isPrimary: false,
  isFrozen: false,
  isUnlocked: false,
  isCutByForce: false,
  verdict: { isCurrent: false, survivesLoss: false, isPeerClient: false, isPeerRemoved: true },
}

// A peer reports the same while `drbdadm adjust` has created the resource, but not yet its connections.
test('a replica that a peer reports as removed is no longer awaited, but its memory is kept', () => {
  const membership = fencing(first, 'a1')
  const { state } = agent('a1', { durable: { membership }, nowMs: 0 })
  Object.assign(state.process, { bootedAtMs: 0 })
  const known: PeerMemory = {
    confirmation: 'confirmed',
    lostAtMs: -Infinity,
    connectedAtMs: undefined,
    hasPeerNoticed: false,
    isClient: false,
  }
  const memory = new Map([['r0', new Map([['b1', known]])]])
  const notUp = { ...snapshotOf(recordedStatus('tie-breaker-1-healthy')), resources: [], shown: [] }
  const knowledge = new Knowledge({
    ...testEnv({ state: () => state, nowMs: () => 0 }),
    drbd: { snapshot: () => notUp, onChange: () => ignore, execute: never, refresh: never, stop: ignore },
    configuration: { readEveryMs: 1_000, staleReads: 'allow' },
    store: { loaded: { kind: 'empty' }, save: async () => undefined, close: never },
    kept: { ...NO_REPLICAS, memory },
    send: ignore,
  })
  expect(knowledge.awaited()).toEqual(['r0'])

  const from = nodeId('b1')
  const message = { kind: 'storage-report', epoch: membership.epoch, sequence: 1, page: 0, pages: 1, entries: [removed] } as const
  knowledge.takeReport({ from, incarnation: lifeOf(from), life: '1', path: 'node', message, atMs: 0 }, message)
  knowledge.rememberReading(notUp, () => false)
  expect(knowledge.awaited()).toEqual([])
  expect(knowledge.memory.current().memory).toEqual(memory)
})
