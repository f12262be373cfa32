/** One end of a healthy connection, as a node reports it: for tests. */
import type { StorageEntry } from '../../src/consensus/wire/storage-report.ts'

export const storageEntry = (peer: string, change: Partial<StorageEntry> = {}): StorageEntry => ({
  resource: 'pvc-1',
  peer,
  isOwnUpToDate: true,
  isClient: false,
  isPrimary: false,
  isFrozen: false,
  isConnected: true,
  isPeerUpToDate: true,
  hasFreezeMode: true,
  isUnlocked: false,
  isCutByForce: false,
  ...change,
})
