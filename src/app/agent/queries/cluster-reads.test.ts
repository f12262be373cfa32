import { expect, test } from 'vitest'
import { testEnv } from '../../../../test/support/env.ts'
import { clientOf, vmOf } from '../../../../test/support/vm-site.ts'
import { fenceOfRoomB } from '../../../../test/support/watched.ts'
import { FenceReader, readDefinitions } from './cluster-reads.ts'

test('readers share one call every two seconds, and get the last result during an API outage', async () => {
  let nowMs = 0
  let asked = 0
  let isAway = false
  const workloads = [{ name: 'db' }] as never
  const old = fenceOfRoomB({ phase: 'Unfenced', workloads })
  const items = [old, { ...fenceOfRoomB({ phase: 'Finished', workloads }), name: 'fence-9', spec: { ...old.spec, epoch: 9 } }]
  const client = {
    list: async () => {
      asked += 1
      if (isAway) throw new Error('no answer')
      return { items }
    },
  } as never
  const { read } = new FenceReader({ client, nowMs: () => nowMs, signal: new AbortController().signal })
  await Promise.all([read(), read()])
  nowMs = 1_999
  const { fences, problem } = await read()
  expect([asked, problem, fences.map(({ name, status }) => [name, status.workloads.length])]).toEqual([
    1,
    '',
    [
      ['fence-9', 1],
      ['fence-1', 0],
    ],
  ])
  nowMs = 2_000
  isAway = true
  expect(await read()).toEqual({ fences, problem: 'no API server gives them: no answer' })
})

test('the claims of a VM without an instance are read from its template, if an API server answers', async () => {
  const client = clientOf(vmOf('db').filter(({ kind }) => kind === 'VirtualMachine' || kind === 'PersistentVolume'))
  const read = async (isApiReachable: boolean) =>
    readDefinitions(testEnv({ client, state: () => ({ process: { isApiReachable } }) as never }))
  expect(await read(true)).toEqual({
    vms: new Map([['vms/db', { namespace: 'vms', claims: ['db'] }]]),
    resources: new Map([['vms/db', 'db']]),
  })
  expect(await read(false)).toBeUndefined()
})
