import { expect, test } from 'vitest'
import { notPausable } from './not-pausable.ts'

test('a pause stops block devices and volumes in freeze mode, and no other mounted ones', () => {
  const pods = [
    { podUid: 'vm', isMounted: false, persistentVolumes: ['disk'] },
    { podUid: 'web-0', isMounted: true, persistentVolumes: ['frozen', 'drbd', 'nfs'] },
    { podUid: 'share-manager', isMounted: true, persistentVolumes: [] },
  ]
  const volumes = [
    { resource: 'frozen', hasFreezeMode: true },
    { resource: 'drbd', hasFreezeMode: false },
  ]
  expect(notPausable(pods, volumes)).toEqual(['drbd', 'nfs', 'pod share-manager'])
})
