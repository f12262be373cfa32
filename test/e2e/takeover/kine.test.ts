/**
 * What docs/integrations/datastore.md asks of kine: it acknowledges no write that the datastore refused. Versions before 0.17.8 did, whenever the next connection
 * found an instance that answers, as after each takeover.
 */
import { type ClientHttp2Session, connect } from 'node:http2'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { kineProgram } from '../cluster/build/programs.ts'
import { freePort } from '../cluster/ports.ts'
import { flags, keepProcesses, type ProcessKeeper } from '../cluster/processes.ts'
import { until } from '../../support/timing.ts'
import { createKey } from './etcd-client.ts'
import { createPostgres, type Postgres } from './postgres.ts'

let keeper: ProcessKeeper
let postgres: Postgres
let session: ClientHttp2Session

beforeAll(async () => {
  keeper = keepProcesses('kine')
  const [port, kinePort] = [await freePort(), await freePort()]
  postgres = createPostgres(keeper, { name: 'rooma', otherName: 'roomb', port, toOther: { host: '127.0.0.1', port } })
  await postgres.initialise()
  const address = `127.0.0.1:${kinePort}`
  const args = flags({ endpoint: `${postgres.connection}?sslmode=disable`, 'listen-address': address, 'metrics-bind-address': 0 })
  const kine = keeper.start({ name: 'kine', command: await kineProgram(), args })
  await until('kine serves', 60_000, () => kine.logTail().includes('Kine available'))
  session = connect(`http://${address}`)
})
afterAll(async () => {
  session?.destroy()
  await keeper?.stop()
})

test('kine never reports success for a write that the datastore rejected', async () => {
  expect(await createKey(session, '/first')).toBe(true)
  await postgres.query('alter system set default_transaction_read_only = on')
  await postgres.query('select pg_reload_conf()')
  await until('nobody may write', 10_000, async () =>
    postgres.query("insert into kine (name) values ('x')").then(
      () => false,
      () => true,
    ),
  )
  expect(await createKey(session, '/second')).toBe(false)
  expect(await postgres.query("select name from kine where name in ('/first', '/second')")).toEqual([{ name: '/first' }])
})
