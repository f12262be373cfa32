import { afterEach, expect, test } from 'vitest'
import { createFailoverBed } from '../../../../test/support/failover-bed.ts'
import { rbacRules, volumeReleaseRule } from '../../../domain/failover/executor/rbac.ts'
import { lackingRights, mayReleaseVolumes } from './own-rights.ts'

const endings: (() => Promise<void>)[] = []
afterEach(async () => {
  for (const end of endings.splice(0)) await end()
})

test('lists the missing rights, and returns nothing without an API server', async () => {
  const bed = await createFailoverBed({ token: { name: 'system:serviceaccount:roomfence:roomfence', groups: [] } })
  endings.push(async () => bed.close())
  const { signal } = new AbortController()
  const role = (rules: typeof rbacRules) => ({ metadata: { name: 'roomfence' }, rules })
  const [nodes, ...others] = rbacRules
  bed.store.create('clusterroles', role([{ ...nodes, verbs: ['get', 'list', 'watch'] } as (typeof rbacRules)[number], ...others]))
  bed.store.create('clusterrolebindings', {
    metadata: { name: 'roomfence' },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'roomfence' },
    subjects: [{ kind: 'ServiceAccount', name: 'roomfence', namespace: 'roomfence' }],
  })
  expect(await lackingRights(bed.client, signal)).toEqual(['patch nodes'])
  expect(await mayReleaseVolumes(bed.client, signal)).toBe(true)
  const stored = bed.store.get('clusterroles', undefined, 'roomfence')
  if (stored) bed.store.update('clusterroles', { ...stored, rules: rbacRules.filter((rule) => rule !== volumeReleaseRule) })
  expect([await lackingRights(bed.client, signal), await mayReleaseVolumes(bed.client, signal)]).toEqual([['patch nodes/status'], false])
  await bed.server.close()
  expect(await lackingRights(bed.client, signal)).toBeUndefined()
})
