import { expect, it } from 'vitest'
import type { HookAnswer, StorageQuestion } from './exchange.ts'
import { createHookedGate } from './hooked-gate.ts'

const drbd = { driver: 'linstor.csi.linbit.com', handle: 'pvc-1' }
const array = { driver: 'csi.example.com', handle: 'vol-7' }
const other = { driver: 'rook-ceph.rbd.csi.ceph.com', handle: 'img-1' }

function gateWith(answers: HookAnswer[], isDrbdOpen = true) {
  const questions: StorageQuestion[] = []
  const made = { atMs: 0, looks: 0, questions }
  const gate = createHookedGate(() => (isDrbdOpen ? { isOpen: true } : { isOpen: false, reason: 'no replica is UpToDate' }), {
    hooks: { 'csi.example.com': '/hook' },
    drbdDrivers: [drbd.driver],
    ask: async (_, question) => {
      questions.push(question)
      return answers.shift() ?? { data: 'unknown', reason: 'silent' }
    },
    judges: { 'driver.longhorn.io': async (handle) => ({ data: 'stale', reason: `${handle} failed` }) },
    attributesOf: async () => ({ pool: 'gold' }),
    fenced: ['b1'],
    rooms: ['b'],
    nowMs: () => made.atMs,
    onAnswer: () => void (made.looks += 1),
  })
  return { made, gate }
}
const answered = async (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

it('a volume waits for its hook, and is asked about again until it is usable', async () => {
  const { made, gate } = gateWith([
    { data: 'stale', reason: 'behind' },
    { data: 'usable', reason: '' },
  ])
  expect(gate([array])).toMatchObject({ isOpen: false, reason: expect.stringContaining('no answer yet') as string })
  await answered()
  expect(made.looks).toBe(1)
  expect(gate([array])).toMatchObject({ isOpen: false, reason: expect.stringContaining('stale: behind') as string })
  expect(made.questions).toHaveLength(1)
  made.atMs = 10_000
  gate([array])
  await answered()
  expect(gate([array])).toEqual({ isOpen: true, note: undefined })
  expect(made.questions).toHaveLength(2)
  expect(made.questions[0]).toMatchObject({ ...array, attributes: { pool: 'gold' }, fenced: ['b1'], rooms: ['b'] })
})

it('without a hook a volume is open, and it is said that nobody was asked', () => {
  const { made, gate } = gateWith([])
  expect(gate([other, drbd])).toEqual({ isOpen: true, note: 'nobody asked rook-ceph.rbd.csi.ceph.com whether the data is the newest' })
  expect(gate([drbd])).toEqual({ isOpen: true, note: undefined })
  expect(made.questions).toEqual([])
})

it("DRBD's own answer comes first", () => {
  const { made, gate } = gateWith([], false)
  expect(gate([drbd, array])).toEqual({ isOpen: false, reason: 'no replica is UpToDate' })
  expect(made.questions).toEqual([])
})

it("agents judge Longhorn's volumes themselves", async () => {
  const { made, gate } = gateWith([])
  const volume = { driver: 'driver.longhorn.io', handle: 'pvc-9' }
  gate([volume])
  await answered()
  expect(gate([volume])).toMatchObject({ isOpen: false, reason: expect.stringContaining('stale: pvc-9 failed') as string })
  expect(made.questions).toEqual([])
})

it('a room full of volumes starts no program for each of them at once, and all have their turn', async () => {
  const volumes = Array.from({ length: 100 }, (_, index) => ({ ...array, handle: `vol-${index}` }))
  const asked: string[] = []
  const endings: (() => void)[] = []
  let atOnce = 0
  const gate = createHookedGate(() => ({ isOpen: true }), {
    hooks: { [array.driver]: '/hook' },
    drbdDrivers: [drbd.driver],
    ask: async (_, { handle }) => {
      asked.push(handle)
      await new Promise<void>((resolve) => endings.push(resolve))
      return { data: 'usable', reason: '' }
    },
    judges: {},
    attributesOf: async () => ({}),
    fenced: ['b1'],
    rooms: ['b'],
    nowMs: () => 0,
    onAnswer: () => undefined,
  })
  for (const volume of volumes) gate([volume])
  while (asked.length < 100 || endings.length > 0) {
    await answered()
    atOnce = Math.max(atOnce, endings.length)
    for (const end of endings.splice(0)) end()
  }
  await answered()
  expect(atOnce).toBeLessThanOrEqual(8)
  expect(new Set(asked).size).toBe(100)
  for (const volume of volumes) expect(gate([volume]).isOpen).toBe(true)
})
