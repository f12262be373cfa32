/** The adapter reads and controls a real PostgreSQL, without being its superuser. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Client } from 'pg'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Postgres as Adapter } from '../../../src/domain/datastore/postgres.ts'
import type { Instance, InstanceReading } from '../../../src/domain/datastore/instance.ts'
import { freePort } from '../cluster/ports.ts'
import { keepProcesses, type ProcessKeeper } from '../cluster/processes.ts'
import { until } from '../../support/timing.ts'
import { createPostgres, type Postgres } from './postgres.ts'

let keeper: ProcessKeeper
let [rooma, roomb]: Postgres[] = []
const instances: Instance[] = []
const yes = (): boolean => true

const adapterOf = ({ name, otherName, agentConnection }: Postgres): Instance => {
  const connectionFile = join(keeper.directory, `${name}.connection`)
  writeFileSync(connectionFile, `${agentConnection}\n`, { mode: 0o600 })
  return new Adapter({ connectionFile, otherName, timeoutMs: 5_000, hostReportFile: '' })
}
const reads = async (instance: Instance | undefined, wanted: Partial<InstanceReading>): Promise<InstanceReading> =>
  until(`it reads ${JSON.stringify(wanted)}`, 30_000, async () => {
    const reading = await instance?.read()
    if (reading && Object.entries(wanted).every(([field, value]) => reading[field as keyof InstanceReading] === value)) return reading
    throw new Error(JSON.stringify(reading))
  })

beforeAll(async () => {
  keeper = keepProcesses('postgres')
  const ports = [await freePort(), await freePort()] as const
  const place = (name: string, otherName: string, port: number, other: number) =>
    createPostgres(keeper, { name, otherName, port, toOther: { host: '127.0.0.1', port: other } })
  rooma = place('rooma', 'roomb', ports[0], ports[1])
  roomb = place('roomb', 'rooma', ports[1], ports[0])
  await rooma.initialise()
  await roomb.follow()
  await rooma.query('select pg_reload_conf()')
  instances.push(adapterOf(rooma), adapterOf(roomb))
}, 120_000)
afterAll(async () => keeper.stop())

test('a primary and its standby can be read, separated and joined again', async () => {
  const [primary, standby] = instances
  const needing = await reads(primary, { role: 'primary', isLocked: true, isWaiting: true, isReleased: false })
  expect(needing.followedTo).toBeGreaterThan(0)
  expect(await reads(standby, { role: 'standby', isFollowing: true })).toMatchObject({ isWaiting: true, otherTools: [] })

  await primary?.act('release', yes)
  expect((await reads(primary, { isWaiting: false, isReleased: true })).weakness).toContain('asynchronously')
  await primary?.act('lock', yes)
  await reads(primary, { isWaiting: true, isReleased: false, isLocked: true })

  // Half a release: the next thing that loads the settings, as a pause, would let writes go alone.
  await rooma?.query("alter system set synchronous_standby_names = ''")
  await reads(primary, { isWaiting: true, isReleased: true, isLocked: false })
  await primary?.act('lock', yes)
  await reads(primary, { isWaiting: true, isReleased: false, isLocked: true })
})

/** @returns whether somebody has ended it */
async function sessionOf(user: string): Promise<() => boolean> {
  const client = new Client({ connectionString: rooma?.connection.replace('//kine:', `//${user}:`) })
  let isEnded = false
  client.on('error', () => {}).on('end', () => (isEnded = true))
  await client.connect()
  return () => isEnded
}

test('a closed instance rejects writes and disconnects its clients', async () => {
  const [primary] = instances
  // Of a backup or an exporter, which kine's user may not end.
  const isOtherEnded = await sessionOf('postgres')
  const isKineEnded = await sessionOf('kine')
  await primary?.act('close', yes)
  await reads(primary, { isClosed: true })
  expect([isKineEnded(), isOtherEnded()]).toEqual([true, false])
  await expect(rooma?.query('create table lost (id int)')).rejects.toThrow('read-only')
  await primary?.act('open', yes)
  await reads(primary, { isClosed: false })
  await primary?.act('pause', yes)
  await reads(primary, { isClosed: true, hasOldSessions: false })
  await rooma?.kill()
  await rooma?.start()
  await reads(primary, { isClosed: false })
}, 60_000)

test('a primary without its standby acknowledges nothing, and the standby serves once it is promoted and released', async () => {
  const [primary, standby] = instances
  await rooma?.query('create table held (id int)')
  await roomb?.kill()
  await expect(rooma?.query('insert into held values (1)')).rejects.toThrow('timeout')
  await roomb?.start()
  await rooma?.kill()
  await expect(primary?.read()).rejects.toThrow()

  await standby?.act('promote', () => false).catch(() => undefined)
  await reads(standby, { role: 'standby' })
  await standby?.act('promote', yes)
  await reads(standby, { role: 'primary', isWaiting: true })
  await expect(roomb?.query('insert into held values (2)')).rejects.toThrow('timeout')
  await standby?.act('release', yes)
  await reads(standby, { isWaiting: false })
  await roomb?.query('insert into held values (3)')
  // The unit of the host finds that the other one was promoted, before any agent looks.
  await rooma?.start()
  await expect(rooma?.query('insert into held values (4)')).rejects.toThrow('read-only')
}, 60_000)
