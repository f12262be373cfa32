import { expect, it, vi } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { exampleFence } from '../../../../test/support/failover-examples.ts'
import { agent, first, heartbeat } from '../../../../test/support/protocol-states.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { KubeError } from '../../../lib/kubernetes/errors.ts'
import { LonghornVolumes } from './longhorn-volumes.ts'

/** Two minutes of an agent whose API server answers so. */
async function warningsOf(code: 'forbidden' | 'not-found'): Promise<readonly string[]> {
  const warnings: string[] = []
  const made = agent('a1')
  made.give({ kind: 'api', isReachable: true }, 0)
  let atMs = 0
  const path = '/apis/longhorn.io/v1beta2/engines'
  const text = 'engines.longhorn.io is forbidden: User "x" cannot list resource "engines" in API group "longhorn.io" at the cluster scope'
  const list = async (): Promise<never> => {
    throw new KubeError(code, text, { method: 'GET', path, status: 403, reason: '' })
  }
  const volumes = new LonghornVolumes(
    testEnv({
      client: { list } as never,
      state: () => made.state,
      nowMs: () => atMs,
      log: { warn: (_: object, line: string) => warnings.push(line), debug: () => undefined } as never,
    }),
  )
  for (; atMs <= 120_000; atMs += 60_000) {
    volumes.review()
    await new Promise((resolve) => setImmediate(resolve))
  }
  return warnings
}

it('a missing permission is logged once, before a fence needs it', async () => {
  expect(await warningsOf('forbidden')).toEqual([expect.stringContaining('resources: ["engines"]')])
  expect(await warningsOf('not-found')).toEqual([])
})

const atFence = { volume: 'pvc-1', name: 'pvc-1-r-a', node: 'a1', lack: '' }

/** Objects as Longhorn has them while a VM runs on b1, with a replica on a1 and on b1. */
function createLonghorn(): {
  readonly client: KubeClient
  readonly fences: Record<string, object>
  engineMode: string
} {
  const made: { engineMode: string; fences: Record<string, object> } = { engineMode: 'RW', fences: {} }
  const list = async (path: string, { project }: { readonly project: (object: unknown) => unknown }) => {
    const replicas = ['a', 'b'].map((room) => ({
      metadata: { name: `pvc-1-r-${room}` },
      spec: { volumeName: 'pvc-1', nodeID: `${room}1`, active: true, failedAt: '', healthyAt: '2026-01-01T00:00:00Z' },
    }))
    const modes = { 'pvc-1-r-a': made.engineMode, 'pvc-1-r-b': 'RW' }
    const engine = { spec: { volumeName: 'pvc-1', nodeID: 'b1' }, status: { currentState: 'running', replicaModeMap: modes } }
    return { items: (path.endsWith('/engines') ? [engine] : replicas).map(project), resourceVersion: '1' }
  }
  const fenceOf = (name: string): object => ({
    metadata: { name, uid: 'u', resourceVersion: '1', creationTimestamp: '' },
    spec: {},
    status: made.fences[name],
  })
  const client = {
    list,
    get: async (path: string) => fenceOf(path.split('/').at(-1) ?? ''),
    patchMerge: async (path: string, { status }: { readonly status: object }) => {
      Object.assign(made.fences, { [path.split('/').at(-2) ?? '']: status })
      return {}
    },
  }
  return Object.assign(made, { client: client as unknown as KubeClient })
}

const volumesOf = (client: KubeClient, hasSeen: boolean) => {
  const made = agent('a1')
  made.give({ kind: 'api', isReachable: true }, 0)
  if (hasSeen) made.hear('b1', heartbeat(first), 0)
  const log = { warn: () => undefined, debug: () => undefined } as never
  return new LonghornVolumes(testEnv({ client, state: () => made.state, nowMs: () => 0, log }))
}

it('an agent that starts during a fence uses the record in the Fence', async () => {
  const longhorn = createLonghorn()
  const before = volumesOf(longhorn.client, true)
  before.review()
  await new Promise((resolve) => setImmediate(resolve))
  before.forFence(exampleFence, longhorn.client).onRecorded()
  await vi.waitFor(() => expect(longhorn.fences['fence-7']).toEqual({ longhorn: [atFence] }))

  // What its engine says by now is of a dead node, and this agent has seen nothing else.
  longhorn.engineMode = 'WO'
  const after = volumesOf(longhorn.client, false)
  after.review()
  await new Promise((resolve) => setImmediate(resolve))
  expect(await after.forFence(exampleFence, longhorn.client).isDataCurrent('pvc-1')).toEqual({
    data: 'usable',
    reason: 'the replica on a1 was current',
  })
  expect((await after.forFence({ ...exampleFence, id: 'fence-8' }, longhorn.client).isDataCurrent('pvc-1')).data).toBe('unknown')
})

it('the next agent adds the volumes that the first one did not record', async () => {
  const longhorn = createLonghorn()
  const other = { ...atFence, volume: 'pvc-2', name: 'pvc-2-r-a' }
  longhorn.fences['fence-7'] = { longhorn: [other] }
  const volumes = volumesOf(longhorn.client, true)
  volumes.review()
  await new Promise((resolve) => setImmediate(resolve))
  expect((await volumes.forFence(exampleFence, longhorn.client).isDataCurrent('pvc-1')).data).toBe('usable')
  expect(longhorn.fences['fence-7']).toEqual({ longhorn: [other, atFence] })
})
