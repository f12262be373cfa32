import { expect, test } from 'vitest'
import { KernelWrites } from './kernel-writes.ts'

const ofPod = [{ name: 'pvc-1', podUid: 'one' }]
const staged = [{ name: 'pvc-1', podUid: undefined }]
const pods = [{ podUid: 'one', directory: '', volumePaths: [] }]

test.each([
  { isHeldSinceBoot: true, hasRun: false, pending: 0 },
  { isHeldSinceBoot: true, hasRun: true, pending: 1 },
  { isHeldSinceBoot: false, hasRun: false, pending: 1 },
])('a mount is harmless only if nothing has run on it since the boot: %o', async ({ isHeldSinceBoot, hasRun, pending }) => {
  const writes = new KernelWrites({ mayHaveRun: async () => hasRun }, isHeldSinceBoot)
  await writes.noteUnstarted(pods)
  expect(writes.pending(ofPod)).toHaveLength(pending)
  expect(writes.pending(staged)).toHaveLength(pending)
})

test('a volume that is mounted for a held pod on an emptied node is harmless until the node resumes', async () => {
  const writes = new KernelWrites({ mayHaveRun: async () => false }, false)
  writes.pending([])
  await writes.noteUnstarted(pods)
  expect(writes.pending(ofPod)).toEqual([])
  writes.onResume()
  expect(writes.pending(staged)).toEqual(staged)
})

test('a pod without a cgroup has not started, but may do so later', async () => {
  const answers = [undefined, true]
  const writes = new KernelWrites({ mayHaveRun: async () => answers.shift() }, true)
  await writes.noteUnstarted(pods)
  expect(writes.pending(ofPod)).toEqual([])
  await writes.noteUnstarted(pods)
  expect(writes.pending(ofPod)).toEqual(ofPod)
})
