import { expect, onTestFinished, test } from 'vitest'
import { createFailoverBed } from '../../../../test/support/failover-bed.ts'
import { first } from '../../../../test/support/protocol-states.ts'
import { createKey } from './create-key.ts'

test('the key is created once, and never for a cluster that is already running', async () => {
  const bed = await createFailoverBed()
  onTestFinished(() => bed.close())
  const keyAfterRun = async (name: string) => {
    await createKey(bed.client, 'vms', name)
    return (bed.store.get('secrets', 'vms', name)?.['data'] as { key: string } | undefined)?.key
  }
  const key = await keyAfterRun('key')
  expect(Buffer.from(key ?? '', 'base64')).toHaveLength(64)
  expect(await keyAfterRun('key')).toBe(key)
  expect(await keyAfterRun('other')).not.toBe(key)
  bed.store.create('configmaps', { metadata: { name: 'roomfence-genesis', namespace: 'vms' }, data: { membership: JSON.stringify(first) } })
  expect(await keyAfterRun('lost')).toBeUndefined()
})
