/** A primary on a1 and a standby on b1, each with the datastore part of a real agent. The test commits the fences. */
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import pino from 'pino'
import { createDatastore, type Datastore } from '../../../src/domain/datastore/runtime/datastore.ts'
import { createMetrics } from '../../../src/lib/observe/metrics.ts'
import { nodeId } from '../../../src/consensus/protocol/ids.ts'
import type { Membership } from '../../../src/consensus/protocol/membership.ts'
import { freePort } from '../cluster/ports.ts'
import { keepProcesses } from '../cluster/processes.ts'
import { type Agent, agent, first, heartbeat, lifeOf } from '../../support/protocol-states.ts'
import { until } from '../../support/timing.ts'
import { createPostgres, type Postgres } from './postgres.ts'

export interface WatchedInstance {
  readonly name: 'a1' | 'b1'
  readonly postgres: Postgres
  readonly made: Agent
  readonly datastore: Datastore
  /** Has the file `connection`. `onPromotion` creates `promoted` here, and `onOld` creates `old`. */
  readonly stateDirectory: string
  readonly logged: string[]
  isOn: boolean
}

const nowMs = (): number => performance.now()

function watch(name: WatchedInstance['name'], postgres: Postgres, other: () => WatchedInstance): WatchedInstance {
  const stateDirectory = dirname(postgres.data)
  const connectionFile = join(stateDirectory, 'connection')
  writeFileSync(connectionFile, postgres.agentConnection, { mode: 0o600 })
  const made = agent(name, { durable: { membership: first }, nowMs: nowMs() })
  const hooks = { onPromotion: ['touch', join(stateDirectory, 'promoted')], onOld: ['touch', join(stateDirectory, 'old')] }
  const instances = { a1: 'rooma', b1: 'roomb' }
  const logged: string[] = []
  const from = nodeId(name)
  const datastore = createDatastore({
    configuration: {
      node: name,
      stateDirectory,
      isDryRun: false,
      datastore: { kind: 'postgres', instances, connectionFile, ...hooks, lookEveryMs: 300, mayGiveUpMs: 0 },
    },
    nowMs,
    firstSequence: 0,
    state: () => made.state,
    send: (_, statement) => {
      if (other().isOn && watched.isOn)
        other().datastore.onStatement({ from, incarnation: lifeOf(from), life: '1', path: 'node', atMs: nowMs() }, statement)
    },
    log: pino({ level: 'warn' }, { write: (line) => void logged.push(line) }),
    metrics: createMetrics(),
  }) as Datastore
  const watched: WatchedInstance = { name, postgres, made, datastore, stateDirectory, logged, isOn: true }
  return watched
}

export async function startWatchedPair(programs?: string) {
  const keeper = keepProcesses('datastores')
  const ports = { rooma: await freePort(), roomb: await freePort() }
  const create = (name: keyof typeof ports, otherName: keyof typeof ports): Postgres =>
    createPostgres(keeper, { name, otherName, programs, port: ports[name], toOther: { host: '127.0.0.1', port: ports[otherName] } })
  const a1: WatchedInstance = watch('a1', create('rooma', 'roomb'), () => b1)
  const b1: WatchedInstance = watch('b1', create('roomb', 'rooma'), () => a1)
  await a1.postgres.initialise()
  await a1.postgres.query('create table kept (id int)')
  await b1.postgres.follow()
  await a1.postgres.query('select pg_reload_conf()')
  let membership = first
  const running = (): readonly WatchedInstance[] => [a1, b1].filter(({ isOn }) => isOn)
  // What a running agent does all the time: it hears the other one, renews its permit, and reads its instance.
  const timer = setInterval(() => {
    for (const { name, made, datastore } of running()) {
      for (const other of running()) if (other.name !== name) made.hear(other.name, heartbeat(membership), nowMs())
      made.state.epoch.carriedUntilMs = nowMs() + 5_000
      datastore.review()
    }
  }, 200)
  return {
    keeper,
    a1,
    b1,
    membership: () => membership,
    /** All running agents learn it. */
    choose: (next: Membership): void => {
      membership = next
      for (const { made, datastore } of running()) {
        made.hear('b2', { kind: 'learn', membership }, nowMs())
        made.state.epoch.carriedUntilMs = nowMs() + 5_000
        made.give({ kind: 'tick' }, nowMs())
        datastore.onLearned(membership)
      }
    },
    inSync: () => until('both instances have every write', 60_000, () => [a1, b1].every(({ datastore }) => datastore.status().isInSync)),
    stop: async (): Promise<void> => {
      clearInterval(timer)
      await Promise.all([a1.datastore.stop(), b1.datastore.stop()])
      await keeper.stop()
    },
  }
}

export type WatchedPair = Awaited<ReturnType<typeof startWatchedPair>>
