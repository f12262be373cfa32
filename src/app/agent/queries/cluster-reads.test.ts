import { expect, test } from 'vitest'
import { fenceOfRoomB } from '../../../../test/support/watched.ts'
import { FenceReader } from './cluster-reads.ts'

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
