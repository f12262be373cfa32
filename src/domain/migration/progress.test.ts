import { expect, test } from 'vitest'
import { type MigratableView, migrationView } from '../../lib/kubernetes/kubevirt.ts'
import { progressOf } from './progress.ts'

test.each([
  [{ type: 'migrationBlockedByBackup', status: 'True', message: 'waiting for the backup' }, 'waiting for the backup'],
  [{ type: 'migrationBlockedByUtilityVolumes', status: 'True' }, 'migrationBlockedByUtilityVolumes'],
  [{ type: 'migrationRejectedByResourceQuota', status: 'True' }, 'a ResourceQuota has no room for its target pod'],
  [{ type: 'migrationBlockedByBackup', status: 'False' }, ''],
])('a waiting migration shows the reason of %o', (condition, problem) => {
  expect(migrationView({ status: { conditions: [condition] } }).problem).toBe(problem)
})

test.each([
  [10_000, 'waiting'],
  [130_000, 'stuck'],
  [-3_600_000, 'stuck'],
])('a VM that has been starting for %i ms is %s', (wallMs, kind) => {
  const instance = { uid: 'db', phase: 'Scheduling', startingSinceMs: 0 } as MigratableView
  expect(progressOf({ guest: instance, isDestination: () => false }, {}, { instance, migrations: [], wallMs }).kind).toBe(kind)
})
