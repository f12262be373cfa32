/** What becomes of a command that fails: it is logged, counted, noted for the Fence object, and tried again. */
import { expect, test, vi } from 'vitest'
import { volumesOf } from '../../../../test/support/drbd-node.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { NextStep } from '../commands.ts'
import type { Executed, KnownDrbd } from '../adapter/drbdsetup.ts'
import type { Resource } from '../model.ts'
import { noteOf, Plans } from './plans.ts'

const thaw: NextStep = { kind: 'run', command: { kind: 'resume-io', resource: 'pvc-1', minor: 1001 }, why: 'frozen for the loss of b1' }
const resource = { name: 'pvc-1', volumes: [], connections: [] } as unknown as Resource
const known = { kind: 'known', resources: [resource], shown: [] } as unknown as KnownDrbd
const LOCK_MESSAGE = 'open(/var/lock/drbd-147-1001): Read-only file system'

function plansWith(answers: readonly number[], isDryRun = false, step = thaw) {
  const clock = { atMs: 0 }
  const volumes = volumesOf()
  const errors: string[] = []
  const failed: string[] = []
  const executed: string[] = []
  let isThawed = false
  const execute = async ({ kind }: { readonly kind: string }): Promise<Executed> => {
    const exitCode = answers[executed.length] ?? 0
    executed.push(kind)
    isThawed = exitCode === 0
    return { exitCode, message: exitCode === 0 ? '' : LOCK_MESSAGE, snapshot: known }
  }
  const plans = new Plans({
    rankOf: () => [0],
    drbd: { execute },
    known: () => known,
    nextStep: () => (isThawed ? { kind: 'done', outcome: 'writing' } : step),
    volumes,
    onChange: () => undefined,
    onFailure: (command) => failed.push(command),
    isDryRun,
    nowMs: () => clock.atMs,
    log: { info: () => undefined, warn: () => undefined, error: (_: unknown, text: string) => errors.push(text) } as unknown as Log,
  })
  return { plans, volume: volumes.named('pvc-1'), errors, failed, executed, clock }
}

test('a failing command is logged as an error once, counted each time, and reported until it succeeds', async () => {
  const { plans, volume, errors, failed, executed } = plansWith([20, 20, 0])
  for (const tries of [1, 2]) {
    plans.run(['pvc-1'])
    await vi.waitFor(() => expect(failed).toHaveLength(tries))
    await new Promise(setImmediate)
  }
  expect(errors).toEqual([`pvc-1: drbdsetup resume-io failed (20): ${LOCK_MESSAGE}; the reason for the command: frozen for the loss of b1`])
  expect(noteOf(volume, false)).toBe(`drbdsetup resume-io failed (20): ${LOCK_MESSAGE}`)
  expect(volume.isDone).toBe(false)
  plans.run(['pvc-1'])
  await vi.waitFor(() => expect(volume.isDone).toBe(true))
  expect(executed).toHaveLength(3)
  expect(failed).toEqual(['resume-io', 'resume-io'])
  expect(noteOf(volume, false)).toBeUndefined()
})

test('a copy that DRBD has refused is tried again after three seconds', async () => {
  const command = { kind: 'copy-all', resource: 'pvc-1', peer: 'b1', peerNodeId: 1, volumes: [0] } as const
  const { plans, executed, clock } = plansWith([11], false, { kind: 'run', command, why: '' })
  const attempts = []
  for (clock.atMs of [0, 2_999, 3_000]) {
    plans.run(['pvc-1'])
    await new Promise(setImmediate)
    attempts.push(executed.length)
  }
  expect(attempts).toEqual([1, 1, 2])
})

test.each([
  ['stays due for ten seconds beside a suspect replica', 0, 9_999, true],
  ['is given up after that', 0, 10_000, false],
  ['is given up at once otherwise', undefined, 0, false],
])('a new generation that has failed %s', async (_, exposedAtMs, atMs, isDue) => {
  const command = { kind: 'new-generation', resource: 'pvc-1', minors: [1001] } as const
  const { plans, volume, failed, clock } = plansWith([11], false, { kind: 'run', command, why: '' })
  volume.newGeneration = { exposedAtMs, isDue: true }
  clock.atMs = atMs
  plans.run(['pvc-1'])
  await vi.waitFor(() => expect(failed).toHaveLength(1))
  expect(volume.newGeneration.isDue).toBe(isDue)
})

test('a dry run logs the due command without running it', async () => {
  const { plans, volume, executed } = plansWith([], true)
  plans.run(['pvc-1'])
  await vi.waitFor(() => expect(noteOf(volume, true)).toBe('dry run: resume-io is due, and skipped: frozen for the loss of b1'))
  expect(executed).toEqual([])
})

function connecting(exitCode: number) {
  let nowMs = 0
  let connects = 0
  const volumes = volumesOf()
  const volume = volumes.named('pvc-1')
  const command = { kind: 'connect', resource: 'pvc-1', peer: 'b1', peerNodeId: 1 } as const
  const plans: Plans = new Plans({
    rankOf: () => [0],
    drbd: {
      execute: async () => {
        connects += 1
        return { exitCode, message: exitCode === 0 ? '' : LOCK_MESSAGE, snapshot: known }
      },
    },
    known: () => known,
    nextStep: () =>
      volume.tried(nowMs).has('b1') ? { kind: 'wait', reason: 'kept apart' } : { kind: 'run', command, why: 'b1 may follow' },
    volumes,
    onChange: () => undefined,
    onFailure: () => undefined,
    isDryRun: false,
    nowMs: () => nowMs,
    log: { info: () => undefined, error: () => undefined } as unknown as Log,
  })
  const reviewAt = async (atMs: number): Promise<void> => {
    nowMs = atMs
    plans.run(['pvc-1'])
    for (let turns = 0; turns < 20; turns++) await new Promise(setImmediate)
  }
  return { volume, reviewAt, connects: () => connects }
}

test('a connection that DRBD closes at once is retried every five seconds', async () => {
  const { volume, reviewAt, connects } = connecting(0)
  for (const [atMs, expected] of [
    [0, 1],
    [4_999, 1],
    [5_000, 2],
  ] as const) {
    await reviewAt(atMs)
    expect(connects()).toBe(expected)
    expect(noteOf(volume, false)).toBe('kept apart')
  }
})

test('a failed connect is not treated as a split brain', async () => {
  const { volume, reviewAt } = connecting(20)
  for (const atMs of [0, 1_000]) {
    await reviewAt(atMs)
    expect(noteOf(volume, false)).toBe(`drbdsetup connect failed (20): ${LOCK_MESSAGE}`)
  }
})
