import { readFileSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { agent } from '../../../../test/support/protocol-states.ts'
import type { KnownDrbd } from '../../../domain/drbd/drbdsetup.ts'
import type { ShownResource } from '../../../domain/drbd/show.ts'
import { parseStatus } from '../../../domain/drbd/status.ts'
import { doWritersFreeze, type LongGraceOptions, watchLongGrace } from './long-grace.ts'

const resources = parseStatus(
  readFileSync(new URL('../../../domain/drbd/fixtures/frozen-primary.status-9.22.txt', import.meta.url), 'utf8'),
)

function drbdWith(fencing: string, usermodeHelper = 'disabled'): KnownDrbd {
  const shown = resources.map(({ name, connections }) => ({
    name,
    connections: connections.map(({ peer, peerNodeId }) => ({ peer, peerNodeId, fencing, protocol: 'C' })),
  })) as unknown as readonly ShownResource[]
  return { kind: 'known', readAtMs: 0, shownAtMs: 0, resources, shown, usermodeHelper, problems: [] }
}

test.each([
  ['in freeze mode, although its connections are down', drbdWith('resource-and-stonith'), false, true],
  ['without freeze mode', drbdWith('dont-care'), false, false],
  ['without freeze mode towards fenced peers only', drbdWith('dont-care'), true, true],
  ['with a usermode helper', drbdWith('resource-and-stonith', '/sbin/drbdadm'), false, false],
  ['that writes no volume', { ...drbdWith('resource-and-stonith'), resources: [] }, false, false],
])('the writers of a node %s', (_, drbd, isFenced, doFreeze) => {
  expect(doWritersFreeze(drbd, () => isFenced)).toBe(doFreeze)
})

test.each<readonly [string, Partial<LongGraceOptions>, number | undefined]>([
  ['by default', {}, 240_000],
  ['if a period is configured', { configuration: { containment: { unmountGraceMs: 20_000 } } }, undefined],
  ['without the right to release volumes', { mayReleaseVolumes: async () => false }, undefined],
  ['with a pod that Kubernetes evicts sooner', { firstEvictionMs: async () => 60_000 }, undefined],
  ['with a VM on other storage', { areVmsOnDrbd: () => false }, undefined],
  ['without freeze mode', { drbd: { snapshot: () => drbdWith('dont-care') } }, undefined],
])('the long grace period %s', async (_, change, graceMs) => {
  const { state } = agent('a1')
  const review = watchLongGrace({
    configuration: { containment: {} },
    drbd: { snapshot: () => drbdWith('resource-and-stonith') },
    state: () => state,
    nowMs: () => 0,
    areVmsOnDrbd: () => true,
    mayReleaseVolumes: async () => true,
    openPods: () => ['backup'],
    firstEvictionMs: async () => 300_000,
    ...change,
  })
  expect(review()).toBeUndefined()
  await setImmediate()
  expect(review()).toBe(graceMs)
})
