/**
 * Two real instances and the part of the agents that looks after them, with fences given by hand: what was acknowledged is never lost, and only one instance
 * acknowledges, whichever room dies and however the old primary comes back.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { fencing, unfencing } from '../../support/protocol-states.ts'
import { until } from '../../support/timing.ts'
import { type InstanceWatch, watchInstances } from './observer.ts'
import { startWatchedPair, type WatchedInstance, type WatchedPair } from './watched-pair.ts'

type Name = WatchedInstance['name']
const otherOf = (name: Name): Name => (name === 'a1' ? 'b1' : 'a1')
const nowMs = (): number => performance.now()

let pair: WatchedPair
let watch: InstanceWatch
const at = (name: Name): WatchedInstance => pair[name]

const written: number[] = []
/** Resolves when the write is acknowledged. */
const write = async ({ postgres }: WatchedInstance): Promise<void> => {
  const id = written.length + 1
  await postgres.query(`insert into kept values (${id})`)
  written.push(id)
}
const missingFrom = async ({ postgres }: WatchedInstance): Promise<readonly number[]> => {
  const rows = await postgres.query<{ readonly id: number }>('select id from kept')
  const there = new Set(rows.map(({ id }) => id))
  return written.filter((id) => !there.has(id))
}

beforeAll(async () => {
  pair = await startWatchedPair()
  // The agents log in as kine here, as in installations without the role roomfence.
  for (const { stateDirectory, postgres } of [pair.a1, pair.b1]) writeFileSync(join(stateDirectory, 'connection'), postgres.connection)
  watch = watchInstances([pair.a1.postgres, pair.b1.postgres])
})
afterAll(async () => {
  watch?.stop()
  await pair?.stop()
})

async function losePower(name: Name): Promise<void> {
  const place = at(name)
  place.isOn = false
  await place.postgres.kill()
}

/** From the fence to the first write that the survivor acknowledges. */
async function fenceAndWrite(lost: Name): Promise<number> {
  const fencedAtMs = nowMs()
  pair.choose(fencing(pair.membership(), lost, lost === 'a1' ? 'a2' : 'b2'))
  const survivor = at(otherOf(lost))
  await until('the survivor acknowledges a write', 60_000, async () => write(survivor).then(() => true), 5)
  return nowMs() - fencedAtMs
}

test('the standby takes over from a lost primary, which serves no client when it returns', async () => {
  await pair.inSync()
  for (let count = 0; count < 50; count++) await write(at('a1'))
  await losePower('a1')
  process.stdout.write(`\nfence to the first write, standby promoted: ${Math.round(await fenceAndWrite('a1'))} ms\n`)
  expect(await missingFrom(at('b1'))).toEqual([])

  await at('a1').postgres.start()
  at('a1').isOn = true
  pair.choose(pair.membership())
  await until('the old primary is closed', 60_000, () => at('a1').datastore.status().isClosed)
  await expect(write(at('a1'))).rejects.toThrow('read-only')
  await at('a1').postgres.follow()
  pair.choose(unfencing(pair.membership(), 'a1', 'a2'))
  await pair.inSync()
  expect(watch.twice()).toEqual([])
})

test('the primary continues without its lost standby, and waits for it again once it returns', async () => {
  await write(at('b1'))
  await losePower('a1')
  await expect(write(at('b1'))).rejects.toThrow('timeout')
  process.stdout.write(`\nfence to the first write, primary released: ${Math.round(await fenceAndWrite('a1'))} ms\n`)
  // Its node boots: agents need the API server behind it before any of them can start.
  await losePower('b1')
  await at('b1').postgres.start()
  await write(at('b1'))
  at('b1').isOn = true
  await at('a1').postgres.start()
  at('a1').isOn = true
  pair.choose(unfencing(pair.membership(), 'a1', 'a2'))
  await pair.inSync()
  expect(await missingFrom(at('b1'))).toEqual([])
  expect(watch.twice()).toEqual([])
})

test('after a blackout, the primary serves before any agent runs, and acknowledges no write alone', async () => {
  await Promise.all([losePower('b1'), losePower('a1')])
  await at('b1').postgres.start()
  expect(await missingFrom(at('b1'))).toEqual([])
  await expect(write(at('b1'))).rejects.toThrow('timeout')
  await at('a1').postgres.start()
  await until('the standby follows, and writes are acknowledged', 30_000, async () => write(at('b1')).then(() => true), 50)
  expect(watch.twice()).toEqual([])
})

test('if only the standby’s room returns, an operator opens it, and the old primary starts closed', async () => {
  await Promise.all([at('a1').postgres.kill(), at('b1').postgres.kill()])
  await at('a1').postgres.start()
  await at('a1').postgres.query('select pg_promote()')
  await until('it can be written', 30_000, async () =>
    at('a1')
      .postgres.query('select pg_is_in_recovery() as it')
      .then(([row]) => row?.['it'] === false),
  )
  expect(await missingFrom(at('a1'))).toEqual([])
  await at('b1').postgres.start()
  await expect(write(at('b1'))).rejects.toThrow('read-only')
  expect(watch.twice()).toEqual([])
})
