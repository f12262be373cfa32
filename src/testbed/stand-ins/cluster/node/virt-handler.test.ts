import { expect, onTestFinished, test, vi } from 'vitest'
import { systemClock } from '../work-queue.ts'
import { MIGRATION_ANNOTATION } from './live-migration.ts'
import { createVirtHandler } from './virt-handler.ts'

test('a handover that hangs does not delay the migration of another instance', async () => {
  const names = ['frozen', 'healthy']
  const migrationState = { targetNodeAddress: 'a1', sourceNode: 'b1', startTimestamp: '2027-01-01T00:00:00Z' }
  const objects = {
    virtualmachineinstances: names.map((name) => ({
      metadata: { name, uid: name, annotations: { [MIGRATION_ANNOTATION]: '1' } },
      status: { phase: 'Running', migrationState },
    })),
    pods: names.map((name) => ({
      metadata: { name, uid: name, ownerReferences: [{ kind: 'VirtualMachineInstance', uid: name, controller: true }] },
      spec: { nodeName: 'b1' },
    })),
  }
  const stopPod = vi.fn(async () => new Promise(() => undefined))
  const handler = createVirtHandler(
    {
      context: { api: { list: (plural) => objects[plural] }, clock: systemClock, timeFactor: 1 },
      host: { name: 'b1', runningPods: () => new Set(names), stopPod },
      holding: async (_, work) => work(),
    },
    () => true,
  )
  onTestFinished(() => handler.stop())
  for (const name of names) handler.see(name)
  await expect.poll(() => stopPod.mock.calls.flat()).toEqual(names)
})
