import { expect, test } from 'vitest'
import { volumesOf } from '../../../../test/support/drbd-node.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { DrbdCommand } from '../commands.ts'
import type { KnownDrbd } from '../adapter/drbdsetup.ts'
import { Plans, type PlansOptions } from './plans.ts'
import { HUNG_AFTER_MS, BATCH_SIZE } from './queue.ts'

const names = Array.from({ length: 3 * BATCH_SIZE }, (_, index) => `r${index}`)
const last = names.at(-1) ?? ''
const known = { kind: 'known', resources: names.map((name) => ({ name })), shown: [] } as unknown as KnownDrbd
const disconnect: PlansOptions['nextStep'] = (_, { name }) => ({
  kind: 'run',
  command: { kind: 'disconnect-force', resource: name } as DrbdCommand,
  why: '',
})
const settle = () => new Promise(setImmediate)

/** Each volume needs a disconnect and an unlock. A command ends when the test says so. */
async function takeover(change: Partial<PlansOptions> = {}) {
  const due = new Map(names.map((name): [string, string[]] => [name, ['disconnect-force', 'unlock']]))
  const started: string[] = []
  const running = new Map<string, (exitCode: number) => void>()
  /** Lets a program exit, without the reading that ends its command. */
  const exits = new Map<string, () => void>()
  const clock = { atMs: 0 }
  const volumes = volumesOf()
  const plans = new Plans({
    drbd: {
      execute: async ({ kind, resource }, onExit = () => {}) => {
        started.push(`${kind} ${resource}`)
        exits.set(resource, onExit)
        const exitCode = await new Promise<number>((resolve) => running.set(resource, resolve))
        running.delete(resource)
        if (exitCode === 0) due.get(resource)?.shift()
        return { exitCode, message: '', snapshot: known }
      },
    },
    known: () => known,
    nextStep: (_, { name }) => {
      const kind = due.get(name)?.[0]
      return kind ? { kind: 'run', command: { kind, resource: name } as DrbdCommand, why: '' } : { kind: 'done', outcome: '' }
    },
    rankOf: () => [0],
    volumes,
    onChange: () => undefined,
    onFailure: () => undefined,
    isDryRun: false,
    nowMs: () => clock.atMs,
    log: { info: () => undefined, error: () => undefined } as unknown as Log,
    ...change,
  })
  const review = async (): Promise<void> => {
    plans.run((change.known?.() ?? known).resources.map(({ name }) => name))
    await settle()
  }
  const finish = async (name: string, exitCode = 0): Promise<void> => {
    running.get(name)?.(exitCode)
    await settle()
  }
  await review()
  return { volumes, due, started, running, exits, clock, review, finish }
}

test('a few commands run at a time, and the most important volume is finished first', async () => {
  const { volumes, started, running, finish } = await takeover({ rankOf: ({ name }) => [name === last ? 0 : 1] })
  expect(started).toHaveLength(BATCH_SIZE)
  expect(started[0]).toBe(`disconnect-force ${last}`)
  for (const name of [last, 'r0', last]) await finish(name)
  expect(volumes.named(last).isDone).toBe(true)
  expect(started.slice(BATCH_SIZE).filter((one) => one.startsWith('unlock'))).toEqual([`unlock ${last}`, 'unlock r0'])
  for (const name of running.keys()) await finish(name)
  expect(names.filter((name) => !volumes.named(name).isDone)).toEqual([])
})

test.each([
  [200, BATCH_SIZE],
  [2_000, 376],
])('a node with %i volumes runs %i commands at a time', async (length, size) => {
  const resources = Array.from({ length }, (_, index) => ({ name: `r${index}` }))
  const { started } = await takeover({ known: () => ({ ...known, resources }) as unknown as KnownDrbd, nextStep: disconnect })
  expect(started).toHaveLength(size)
})

test('a waiting command is planned again before it starts', async () => {
  const { due, started, finish } = await takeover()
  const [dropped = '', changed = ''] = names.slice(BATCH_SIZE)
  due.set(dropped, []).set(changed, ['connect'])
  for (const name of names.slice(0, BATCH_SIZE)) await finish(name, 1)
  expect(started.filter((one) => one.endsWith(` ${dropped}`) || one.endsWith(` ${changed}`))).toEqual([`connect ${changed}`])
})

test('an urgent command waits for no other, even if it was queued before it became urgent', async () => {
  let isFenced = false
  const { started, review } = await takeover({ rankOf: () => (isFenced ? 'urgent' : [0]) })
  isFenced = true
  await review()
  expect(started).toHaveLength(names.length)
})

test('a queued get-gi does not delay a thaw that has become due', async () => {
  const ranks = { 'resume-io': 0, 'get-gi': 2 }
  const { volumes, due, started, review, finish } = await takeover({ rankOf: (_, { kind }) => [ranks[kind] ?? 1] })
  // Its waiting command is planned again only if the volume has no step.
  volumes.named(last).step = undefined
  for (const kind of ['get-gi', 'resume-io']) {
    due.set(last, [kind])
    await review()
  }
  await finish('r0', 1)
  expect(started.slice(BATCH_SIZE)).toEqual([`resume-io ${last}`])
})

test('a hung command gives up its place, and its volume gets no second command', async () => {
  const { started, clock, review } = await takeover()
  clock.atMs = HUNG_AFTER_MS
  await review()
  expect(started).toEqual(names.slice(0, 2 * BATCH_SIZE).map((name) => `disconnect-force ${name}`))
})

test('slow commands keep their places while others exit, and while they wait for their reading', async () => {
  const { started, exits, clock, review } = await takeover()
  for (const exit of exits.values()) {
    clock.atMs += HUNG_AFTER_MS - 1
    await review()
    exit()
  }
  clock.atMs += 2 * HUNG_AFTER_MS
  await review()
  expect(started).toHaveLength(BATCH_SIZE)
})

test('a hung command does not get its place back when it exits', async () => {
  const { started, exits, clock, review, finish } = await takeover()
  clock.atMs = HUNG_AFTER_MS
  await review()
  exits.get('r0')?.()
  await finish(`r${BATCH_SIZE}`)
  expect(started).toHaveLength(2 * BATCH_SIZE + 1)
})

test('hung commands give up their places although one volume makes progress', async () => {
  const { started, running, exits, clock, finish } = await takeover()
  for (let step = 0; step < 3; step++) {
    clock.atMs += HUNG_AFTER_MS / 2
    const name = [...running.keys()].at(-1) ?? ''
    exits.get(name)?.()
    await finish(name)
  }
  expect(started).toHaveLength(2 * BATCH_SIZE + 2)
})

test('failing commands do not starve less important volumes', async () => {
  const { started, running, review, finish } = await takeover({ rankOf: ({ name }) => [name === last ? 1 : 0] })
  for (let round = 0; round < 2; round++)
    for (const name of Array.from(running.keys())) {
      await finish(name, 1)
      await review()
    }
  expect(started).toContain(`disconnect-force ${last}`)
})

test('all volumes wait for the same save, which takes no place in the queue', async () => {
  let saves = 0
  const beforeCommand = () => new Promise<boolean>(() => (saves += 1))
  const { started } = await takeover({ volumes: Object.assign(volumesOf(), { beforeCommand }) })
  expect([saves, started.length]).toEqual([names.length, 0])
})
