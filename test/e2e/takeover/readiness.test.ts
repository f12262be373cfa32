/** Ordinary events in the days before a room is lost. The readiness check must name each, and the takeover must survive it. */
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, existsSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { connect } from 'node:http2'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Client } from 'pg'
import { afterAll, describe, expect, test as baseTest } from 'vitest'
import { condaPrograms } from '../cluster/build/conda.ts'
import { fencing, first } from '../../support/protocol-states.ts'
import { until } from '../../support/timing.ts'
import { createKey } from './etcd-client.ts'
import { createKine } from './kine-unit.ts'
import type { Postgres } from './postgres.ts'
import { startWatchedPair, type WatchedInstance, type WatchedPair } from './watched-pair.ts'

const TIMEOUT_MS = 60_000

const unmetAt = ({ datastore }: WatchedInstance): readonly string[] | undefined =>
  datastore.status().unmet?.map(({ node, id }) => `${node} ${id}`)

/** Both nodes must report it. */
const reported = ({ a1, b1 }: WatchedPair, ...problems: readonly string[]) =>
  until(`both nodes report ${problems.join(', ')}`, TIMEOUT_MS, () => {
    for (const one of [a1, b1]) expect(unmetAt(one)).toEqual(expect.arrayContaining([...problems]))
    return true
  })

async function ready(pair: WatchedPair): Promise<void> {
  for (const { postgres } of [pair.a1, pair.b1]) expect(await postgres.checkHost()).toBe('')
  await pair.inSync()
  await until('no problem is reported', TIMEOUT_MS, () => {
    expect([unmetAt(pair.a1), unmetAt(pair.b1)]).toEqual([[], []])
    return true
  })
}

async function restartWith(postgres: Postgres, settings: string): Promise<void> {
  postgres.configure(settings)
  await postgres.kill()
  await postgres.start()
}

async function reloadWith(postgres: Postgres, settings: string): Promise<void> {
  postgres.configure(settings)
  await postgres.asSuperuser('select pg_reload_conf()')
}

async function losePrimary({ a1, choose }: WatchedPair): Promise<void> {
  a1.isOn = false
  await a1.postgres.kill()
  choose(fencing(first, 'a1', 'a2'))
}

const takesWrites = ({ name, postgres }: WatchedInstance) =>
  until(`${name} acknowledges a write`, TIMEOUT_MS, () => postgres.query('insert into kept values (0)'), 300)

/** Starts a real pg_dump on the standby whose output nobody reads, and then a change that conflicts with its locks. */
async function dumpInTheWay({ a1, b1, keeper }: WatchedPair, beforeChange?: () => Promise<unknown>) {
  await a1.postgres.asSuperuser('set synchronous_commit = remote_apply; insert into kept select generate_series(1, 100000)')
  const args = ['-c', '"$0" "$1" | sleep 600', b1.postgres.program('pg_dump'), b1.postgres.connection]
  const dump = keeper.start({ name: 'dump', command: 'sh', args })
  await until(
    'the dump reads',
    TIMEOUT_MS,
    async () => (await b1.postgres.query("select from pg_stat_activity where query like 'COPY%'"))[0],
  )
  await beforeChange?.()
  await a1.postgres.query('truncate kept')
  return dump
}

// Not in the cache, which the user postgres may be unable to enter.
const installed = mkdtempSync(join(tmpdir(), 'roomfence-postgresql-'))
chmodSync(installed, 0o755)
afterAll(() => rmSync(installed, { recursive: true }))
const VERSIONS = [
  { title: 'of Debian', programs: undefined },
  { title: '18', programs: condaPrograms(['postgresql'], '18', 'leave this file out', installed) },
]

describe.concurrent.each(VERSIONS)('PostgreSQL $title', ({ title, programs }) => {
  const test = (name: string, run: (pair: WatchedPair) => Promise<unknown>): void =>
    baseTest(name, async () => {
      const pair = await startWatchedPair(programs)
      try {
        await run(pair)
      } finally {
        await pair.stop()
      }
    })

  test('writes that kine abandons stay invisible, and leave a connection for the agent', async (pair) => {
    const { a1, b1, keeper } = pair
    await a1.postgres.asSuperuser('alter role kine connection limit 12')
    const kine = await createKine(a1.postgres, keeper, 'room-a')
    const program = kine.start()
    try {
      await until('kine serves', TIMEOUT_MS, () => program.logTail().includes('Kine available'))
      const session = connect(kine.url).on('error', () => {})
      const abandon = (key: string) => createKey(session, key, 1_000).catch(() => false)
      const sessions = async (event: string) =>
        (await a1.postgres.asSuperuser(`select from pg_stat_activity where wait_event = '${event}'`)).length
      expect(await createKey(session, '/acknowledged')).toBe(true)
      await ready(pair)
      b1.isOn = false
      await b1.postgres.kill()
      for (let attempt = 0; attempt < 3; attempt++) expect(await abandon('/abandoned')).toBe(false)
      await until('the repeated attempts have freed their connections', TIMEOUT_MS, async () => (await sessions('transactionid')) === 0)
      expect(await a1.postgres.asSuperuser("select name from kine where name like '/a%'")).toEqual([{ name: '/acknowledged' }])
      let count = 0
      await until('abandoned writes hold all connections of kine', TIMEOUT_MS, async () => {
        await Promise.all(Array.from({ length: 4 }, () => abandon(`/abandoned-${count++}`)))
        // kine keeps one for its watch.
        return (await sessions('SyncRep')) >= 11
      })
      await expect(a1.postgres.query('select')).rejects.toThrow('too many connections')
      pair.choose(fencing(first, 'b1', 'b2'))
      await until('kine writes again', TIMEOUT_MS, () => createKey(session, `/later-${count++}`))
    } finally {
      await kine.kill()
    }
  })

  test('a standby with a lower limit is reported, and is promoted only after the limit was raised', async (pair) => {
    const { a1, b1 } = pair
    await restartWith(a1.postgres, 'max_connections = 300')
    await reported(pair, 'b1 limits', 'b1 replay-paused')
    await a1.postgres.asSuperuser('insert into kept select generate_series(1, 400000)')
    await reported(pair, 'b1 replay-lag')
    await pair.inSync()
    await losePrimary(pair)
    const waits = await until('the takeover waits', TIMEOUT_MS, () => b1.datastore.status().waits ?? undefined)
    expect(waits.reason).toContain('max_connections is 200 instead of 300')
    expect(b1.datastore.useDatastore('admin')).toEqual({ isAccepted: false, reason: `${waits.reason}: ${waits.next}` })
    await restartWith(b1.postgres, 'max_connections = 300')
    await takesWrites(b1)
    expect(await b1.postgres.query('select max(id) from kept')).toEqual([{ max: 400_000 }])
  })

  test('a stale password is reported, holds the old primary, and costs no data in a rebuild', async (pair) => {
    const { a1, b1 } = pair
    await ready(pair)
    writeFileSync(a1.postgres.passfile, '*:*:*:roomfence:stale\n')
    expect(await a1.postgres.checkHost()).toMatch(/login for queries.*authentication failed.*\nlogin for replication/)
    await reported(pair, 'a1 login')
    await losePrimary(pair)
    await takesWrites(b1)
    await expect(a1.postgres.follow()).rejects.toThrow('the old data is unchanged')
    await a1.postgres.start()
    await expect(a1.postgres.query('insert into kept values (1)')).rejects.toThrow('read-only')
  })

  test('a standby catches up after an outage, and is rebuilt once its WAL is gone', async (pair) => {
    const { a1, b1 } = pair
    const outage = async (): Promise<void> => {
      await b1.postgres.kill()
      for (let segment = 0; segment < 3; segment++) await a1.postgres.asSuperuser('select pg_switch_wal(); checkpoint')
      await b1.postgres.start()
    }
    await outage()
    await takesWrites(a1)
    await reloadWith(a1.postgres, 'wal_keep_size = 0')
    await reported(pair, 'a1 wal-kept')
    expect(existsSync(join(b1.stateDirectory, 'old'))).toBe(false)
    await outage()
    await reported(pair, 'b1 wal-lost')
    await until('onOld has run', TIMEOUT_MS, () => existsSync(join(b1.stateDirectory, 'old')))
    await b1.postgres.follow()
    await takesWrites(a1)
  })

  test('a dump does not block a takeover with the shipped settings', async (pair) => {
    await pair.inSync()
    await dumpInTheWay(pair)
    await losePrimary(pair)
    await until('the standby is promoted', 20_000, () => pair.b1.datastore.status().role === 'primary')
  })

  test('a dump that can block a takeover is reported, and so is the promotion that it blocks', async (pair) => {
    const { b1 } = pair
    await reloadWith(b1.postgres, 'max_standby_streaming_delay = -1')
    await pair.inSync()
    const dump = await dumpInTheWay(pair, () => reported(pair, 'b1 readers', 'b1 settings'))
    await losePrimary(pair)
    await until('the failure is logged', TIMEOUT_MS, () => b1.logged.some((line) => /promote failed.*was not promoted/.test(line)))
    expect(existsSync(join(b1.stateDirectory, 'promoted'))).toBe(false)
    await dump.kill()
    await takesWrites(b1)
    expect(existsSync(join(b1.stateDirectory, 'promoted'))).toBe(true)
  })

  test('departures from the shipped setup are named', async (pair) => {
    const { a1, b1 } = pair
    const { port, password } = new URL(a1.postgres.agentConnection)
    writeFileSync(
      join(a1.stateDirectory, 'connection'),
      `host=127.0.0.1 port=${port} dbname=kine user=roomfence password='${password}' sslmode=prefer`,
    )
    await a1.postgres.asSuperuser(`revoke execute on function pg_promote from kine; create table kine ();
      alter role kine set synchronous_commit = local; select pg_create_physical_replication_slot('forgotten', true)`)
    await restartWith(a1.postgres, 'max_connections = 12\nmax_slot_wal_keep_size = -1')
    await reloadWith(
      b1.postgres,
      `wal_receiver_timeout = 60s\ncnpg.config_sha256 = 'a'\n${title === '18' ? 'allow_alter_system = off' : ''}`,
    )
    for (let count = 0; count < 5; count++) await new Client(a1.postgres.connection).on('error', () => {}).connect()
    await reported(pair, ...['connections', 'reserve', 'cancel', 'slots', 'role', 'primary-limits', 'host-check'].map((id) => `a1 ${id}`))
    await reported(pair, 'b1 grants', 'b1 settings', 'b1 manager', ...(title === '18' ? ['b1 alter-system'] : []))
    expect(a1.datastore.status().weakness).toContain('synchronous_commit is local')
  })

  // Needs the right to mount.
  if (spawnSync('unshare', ['--mount', 'true']).status === 0)
    test('a data directory on its own disk is rebuilt; a full disk is reported and costs no data', async (pair) => {
      const { data, kill, follow, checkHost } = pair.b1.postgres
      await kill()
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=200M,uid=postgres', 'none', data])
      try {
        await follow()
        await takesWrites(pair.a1)
        expect(await checkHost()).toBe('')
        const { bavail, bsize } = statfsSync(data)
        execFileSync('fallocate', ['--length', String(bavail * bsize - 20 * 2 ** 20), join(data, 'filler')])
        await checkHost()
        await reported(pair, 'b1 disk', 'b1 directory')
        spawnSync('cp', ['/dev/zero', join(data, 'filler')])
        await expect(follow()).rejects.toThrow('the old data is unchanged')
        rmSync(join(data, 'filler'))
        await pair.b1.postgres.start()
        await takesWrites(pair.a1)
      } finally {
        execFileSync('umount', ['--lazy', data])
      }
    })
})
