import { expect, it } from 'vitest'
import type { DataAnswer } from '../plugin.ts'
import { PluginDataGate } from './data-gate.ts'

const drbd = { driver: 'linstor.csi.linbit.com', handle: 'pvc-1' }
const array = { driver: 'csi.example.com', handle: 'vol-7' }
const other = { driver: 'rook-ceph.rbd.csi.ceph.com', handle: 'img-1' }

function gateWith(answers: DataAnswer[], isDrbdOpen = true) {
  const questions: object[] = []
  const made = { atMs: 0, looks: 0, questions }
  const gate = new PluginDataGate(() => (isDrbdOpen ? { isOpen: true } : { isOpen: false, reason: 'no replica is UpToDate' }), {
    drbdDrivers: [drbd.driver],
    judgeOf: (driver) =>
      driver === other.driver
        ? undefined
        : async (handle) => {
            questions.push({ driver, handle })
            return answers.shift() ?? { data: 'unknown', reason: 'silent' }
          },
    nowMs: () => made.atMs,
    onAnswer: () => void (made.looks += 1),
  })
  return { made, gate }
}
const answered = async (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

it('a volume waits for its hook, which is retried until the volume is usable', async () => {
  const { made, gate } = gateWith([
    { data: 'stale', reason: 'behind' },
    { data: 'usable', reason: '' },
  ])
  expect(gate.check([array])).toMatchObject({ isOpen: false, reason: expect.stringContaining('no answer yet') as string })
  await answered()
  expect(made.looks).toBe(1)
  expect(gate.check([array])).toMatchObject({ isOpen: false, reason: expect.stringContaining('stale: behind') as string })
  expect(made.questions).toHaveLength(1)
  made.atMs = 10_000
  gate.check([array])
  await answered()
  expect(gate.check([array])).toEqual({ isOpen: true, note: undefined })
  expect(made.questions).toHaveLength(2)
  expect(made.questions[0]).toMatchObject(array)
})

it('without a hook a volume is open, with a note that its data was not checked', () => {
  const { made, gate } = gateWith([])
  expect(gate.check([other, drbd])).toEqual({
    isOpen: true,
    note: 'no storage hook checks whether rook-ceph.rbd.csi.ceph.com has the newest data',
  })
  expect(gate.check([drbd])).toEqual({ isOpen: true, note: undefined })
  expect(made.questions).toEqual([])
})

it("DRBD's own answer takes precedence", () => {
  const { made, gate } = gateWith([], false)
  expect(gate.check([drbd, array])).toEqual({ isOpen: false, reason: 'no replica is UpToDate' })
  expect(made.questions).toEqual([])
})

it('a plug-in that fails keeps the gate closed', async () => {
  const judgeOf = () => async () => Promise.reject(new Error('no route'))
  const gate = new PluginDataGate(() => ({ isOpen: true }), { drbdDrivers: [], judgeOf, nowMs: () => 0, onAnswer: () => undefined })
  gate.check([array])
  await answered()
  expect(gate.check([array])).toMatchObject({ isOpen: false, reason: expect.stringContaining('no route') as string })
})

it('the number of concurrent hook calls is limited, and every volume is checked', async () => {
  const volumes = Array.from({ length: 100 }, (_, index) => ({ ...array, handle: `vol-${index}` }))
  const asked: string[] = []
  const endings: (() => void)[] = []
  let atOnce = 0
  const gate = new PluginDataGate(() => ({ isOpen: true }), {
    drbdDrivers: [drbd.driver],
    judgeOf: () => async (handle) => {
      asked.push(handle)
      await new Promise<void>((resolve) => endings.push(resolve))
      return { data: 'usable', reason: '' }
    },
    nowMs: () => 0,
    onAnswer: () => undefined,
  })
  for (const volume of volumes) gate.check([volume])
  while (asked.length < 100 || endings.length > 0) {
    await answered()
    atOnce = Math.max(atOnce, endings.length)
    for (const end of endings.splice(0)) end()
  }
  await answered()
  expect(atOnce).toBeLessThanOrEqual(8)
  expect(new Set(asked).size).toBe(100)
  for (const volume of volumes) expect(gate.check([volume]).isOpen).toBe(true)
})
