/**
 * Two real instances and the part of the agents that looks after them, with fences given by hand: what was acknowledged is never lost, and only one instance
 * acknowledges, whichever room dies and however the old primary comes back.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { createDatastore, type Datastore } from '../../src/datastore/runtime/datastore.ts'
import { createMetrics } from '../../src/observe/metrics.ts'
import { nodeId } from '../../src/protocol/ids.ts'
import type { Membership } from '../../src/protocol/membership.ts'
import { freePort } from '../cluster/ports.ts'
import { keepProcesses, type ProcessKeeper } from '../cluster/processes.ts'
import { type Agent, agent, fencing, first, heartbeat, lifeOf, unfencing } from '../support/protocol-states.ts'
import { until } from '../support/timing.ts'
import { type InstanceWatch, watchInstances } from './observer.ts'
import { createPostgres, type Postgres } from './postgres.ts'

type Name = 'a1' | 'b1'
const otherOf = (name: Name): Name => (name === 'a1' ? 'b1' : 'a1')
const nowMs = (): number => performance.now()

interface Place {
  readonly postgres: Postgres
  readonly made: Agent
  readonly datastore: Datastore
  isOn: boolean
}

let keeper: ProcessKeeper
let watch: InstanceWatch
let timer: NodeJS.Timeout
let membership = first
const places = new Map<Name, Place>()
const at = (name: Name): Place => {
  const place = places.get(name)
  if (!place) throw new Error(`no ${name}`)
  return place
}

function startPlace(name: Name, postgres: Postgres): Place {
  const stateDirectory = join(keeper.directory, name)
  mkdirSync(stateDirectory)
  const connectionFile = join(stateDirectory, 'connection')
  writeFileSync(connectionFile, postgres.connection, { mode: 0o600 })
  const made = agent(name, { durable: { membership: first }, nowMs: nowMs() })
  const instances = { a1: 'rooma', b1: 'roomb' }
  const datastore = createDatastore({
    configuration: {
      node: name,
      stateDirectory,
      isDryRun: false,
      datastore: { kind: 'postgres', instances, connectionFile, onPromotion: [], onOld: [], lookEveryMs: 500, mayGiveUpMs: 0 },
    },
    nowMs,
    firstSequence: 0,
    state: () => made.state,
    send: (_, statement) => {
      const to = places.get(otherOf(name))
      const from = nodeId(name)
      if (to?.isOn && at(name).isOn)
        to.datastore.onStatement({ from, incarnation: lifeOf(from), life: '1', path: 'node', atMs: nowMs() }, statement)
    },
    log: pino({ level: 'warn' }, pino.destination(join(keeper.directory, 'logs', `agent-${name}.log`))),
    metrics: createMetrics(),
  })
  if (!datastore) throw new Error(`${name} has an instance`)
  return { postgres, made, datastore, isOn: true }
}

/** What a living agent does all the time: it is heard, has a permit unless it is fenced, and looks at its instance. */
function live(): void {
  for (const [name, place] of places) {
    if (!place.isOn) continue
    if (at(otherOf(name)).isOn) place.made.hear(otherOf(name), heartbeat(membership), nowMs())
    place.made.state.epoch.carriedUntilMs = nowMs() + 5_000
    place.datastore.review()
  }
}

/** All who are on learn it. */
function choose(next: Membership): void {
  membership = next
  for (const { isOn, made, datastore } of places.values()) {
    if (!isOn) continue
    made.hear('b2', { kind: 'learn', membership }, nowMs())
    made.state.epoch.carriedUntilMs = nowMs() + 5_000
    made.give({ kind: 'tick' }, nowMs())
    datastore.onLearned(membership)
  }
}

const bothInSync = async (): Promise<unknown> =>
  until('both instances have every write', 60_000, () => [...places.values()].every(({ datastore }) => datastore.status().isInSync))

const written: number[] = []
/** Resolves when the write is acknowledged. */
const write = async ({ postgres }: Place): Promise<void> => {
  const id = written.length + 1
  await postgres.query(`insert into kept values (${id})`)
  written.push(id)
}
const missingFrom = async ({ postgres }: Place): Promise<readonly number[]> => {
  const rows = await postgres.query<{ readonly id: number }>('select id from kept')
  const there = new Set(rows.map(({ id }) => id))
  return written.filter((id) => !there.has(id))
}

beforeAll(async () => {
  keeper = keepProcesses('datastores')
  const ports = { a1: await freePort(), b1: await freePort() }
  const postgres = (name: string, otherName: string, port: number, other: number): Postgres =>
    createPostgres(keeper, { name, otherName, port, toOther: { host: '127.0.0.1', port: other } })
  const [rooma, roomb] = [postgres('rooma', 'roomb', ports.a1, ports.b1), postgres('roomb', 'rooma', ports.b1, ports.a1)]
  await rooma.initialise()
  await rooma.query('create table kept (id int)')
  await roomb.follow()
  await rooma.query('select pg_reload_conf()')
  places.set('a1', startPlace('a1', rooma))
  places.set('b1', startPlace('b1', roomb))
  watch = watchInstances([rooma, roomb])
  timer = setInterval(live, 200)
})
afterAll(async () => {
  clearInterval(timer)
  watch?.stop()
  await Promise.all([...places.values()].map(async ({ datastore }) => datastore.stop()))
  await keeper?.stop()
})

async function losePower(name: Name): Promise<void> {
  const place = at(name)
  place.isOn = false
  await place.postgres.kill()
}

/** From the fence to the first write that the survivor acknowledges. */
async function fenceAndWrite(lost: Name): Promise<number> {
  const fencedAtMs = nowMs()
  choose(fencing(membership, lost, lost === 'a1' ? 'a2' : 'b2'))
  const survivor = at(otherOf(lost))
  await until('the survivor acknowledges a write', 60_000, async () => write(survivor).then(() => true), 5)
  return nowMs() - fencedAtMs
}

test('the standby goes on for a lost primary, and the old primary serves nobody when it is back', async () => {
  await bothInSync()
  for (let count = 0; count < 50; count++) await write(at('a1'))
  await losePower('a1')
  process.stdout.write(`\nfence to the first write, standby promoted: ${Math.round(await fenceAndWrite('a1'))} ms\n`)
  expect(await missingFrom(at('b1'))).toEqual([])

  await at('a1').postgres.start()
  at('a1').isOn = true
  choose(membership)
  await until('the old primary is closed', 60_000, () => at('a1').datastore.status().isClosed)
  await expect(write(at('a1'))).rejects.toThrow('read-only')
  await at('a1').postgres.follow()
  choose(unfencing(membership, 'a1', 'a2'))
  await bothInSync()
  expect(watch.twice()).toEqual([])
})

test('the primary goes on without its lost standby, and waits for it again when that is back', async () => {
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
  choose(unfencing(membership, 'a1', 'a2'))
  await bothInSync()
  expect(await missingFrom(at('b1'))).toEqual([])
  expect(watch.twice()).toEqual([])
})

test('after a blackout of both rooms the primary serves before there is any agent, and acknowledges nothing alone', async () => {
  await Promise.all([losePower('b1'), losePower('a1')])
  await at('b1').postgres.start()
  expect(await missingFrom(at('b1'))).toEqual([])
  await expect(write(at('b1'))).rejects.toThrow('timeout')
  await at('a1').postgres.start()
  await until('the standby follows, and writes are acknowledged', 30_000, async () => write(at('b1')).then(() => true), 50)
  expect(watch.twice()).toEqual([])
})

test('where the room of the standby alone is back, an operator opens that, and the old primary starts closed', async () => {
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
