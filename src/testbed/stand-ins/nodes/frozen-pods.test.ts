import { expect, test } from 'vitest'
import { withFrozenPods } from './frozen-pods.ts'
import type { NodeHost } from './node.ts'

test('a killed pod is not restarted while its node is contained, but new pods start, and all do after a boot', async () => {
  const started: string[] = []
  let bootId = 'first'
  let isContained = false
  const bare = {
    get bootId() {
      return bootId
    },
    startPod: async ({ uid }: { readonly uid: string }) => void started.push(uid),
  } as unknown as NodeHost
  const host = withFrozenPods(bare, async () => isContained)
  const pod = (uid: string) => ({ uid, namespace: 'vms', name: uid, volumes: [] })
  await host.startPod(pod('old'))
  isContained = true
  await expect(host.startPod(pod('old'))).rejects.toThrow('frozen')
  await host.startPod(pod('new'))
  bootId = 'second'
  await host.startPod(pod('old'))
  isContained = false
  await host.startPod(pod('old'))
  expect([started, host.bootId]).toEqual([['old', 'new', 'old', 'old'], 'second'])
})
