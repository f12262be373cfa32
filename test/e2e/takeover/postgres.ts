/** A PostgreSQL instance with the shipped settings, roles and scripts. */
import { execFile, execFileSync } from 'node:child_process'
import {
  appendFileSync,
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Client, type QueryResultRow } from 'pg'
import type { ProcessKeeper, Program } from '../cluster/processes.ts'
import { until } from '../../support/timing.ts'

/** Where Debian's packages have them, by version. */
export const POSTGRES_PROGRAMS = '/usr/lib/postgresql'
const PASSWORD = 'secret-of-a-test'

export interface PostgresPlace {
  /** Its name as a standby, as `synchronous_standby_names` of the other one has it. */
  readonly name: string
  readonly otherName: string
  readonly port: number
  /** The folder of PostgreSQL's programs. The default is `ROOMFENCE_POSTGRES`, or else Debian's package. */
  readonly programs?: string | undefined
  /** Where this instance reaches the other one: through a link that a test may cut. */
  readonly toOther: { readonly host: string; readonly port: number }
}

export interface Postgres extends PostgresPlace {
  /** As kine connects, on this node alone. */
  readonly connection: string
  readonly agentConnection: string
  readonly data: string
  readonly passfile: string
  /** Adds lines to postgresql.conf, without a reload. */
  readonly configure: (lines: string) => void
  /** Runs check-datastore.sh. @returns its report */
  readonly checkHost: () => Promise<string>
  readonly program: (name: string) => string
  readonly asSuperuser: (text: string) => Promise<readonly QueryResultRow[]>
  /** Makes the first instance, with kine's user and database. */
  readonly initialise: () => Promise<void>
  /** Rebuilds it as a standby of the other instance, and starts it. */
  readonly follow: () => Promise<void>
  readonly start: () => Promise<void>
  /** A power cut. */
  readonly kill: () => Promise<void>
  readonly query: <Row extends QueryResultRow>(text: string) => Promise<readonly Row[]>
}

function newestOfDebian(): string {
  const versions = readdirSync(POSTGRES_PROGRAMS).filter((name) => /^\d+$/.test(name))
  return join(POSTGRES_PROGRAMS, String(Math.max(...versions.map(Number))), 'bin')
}

export const shippedText = (file: string): string => readFileSync(new URL(`../../../deploy/datastore/${file}`, import.meta.url), 'utf8')

/** Beyond the shipped file: loopback only, no waiting for a busy disk, and no files left in /dev/shm by a kill. */
const OWN_SETTINGS = `
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
fsync = off
dynamic_shared_memory_type = mmap
synchronous_standby_names = ''
`

async function ask<Row extends QueryResultRow>(connectionString: string, text: string, timeoutMs = 5_000): Promise<readonly Row[]> {
  const client = new Client({ connectionString, connectionTimeoutMillis: 20_000, query_timeout: timeoutMs })
  client.on('error', () => {})
  await client.connect()
  try {
    return (await client.query<Row>(text)).rows
  } finally {
    void client.end()
  }
}

/** @returns whether no process was left in that working directory */
function killProcessesIn(directory: string): boolean {
  const isKilled = (pid: string): boolean => {
    try {
      return readlinkSync(`/proc/${pid}/cwd`) === directory && process.kill(Number(pid), 'SIGKILL')
    } catch {
      return false
    }
  }
  return readdirSync('/proc').filter((entry) => /^\d+$/.test(entry) && isKilled(entry)).length === 0
}

export function createPostgres(keeper: ProcessKeeper, place: PostgresPlace): Postgres {
  const { name, otherName, port, toOther } = place
  const programs = place.programs ?? process.env['ROOMFENCE_POSTGRES'] ?? newestOfDebian()
  const home = join(keeper.directory, `postgres-${name}`)
  const data = join(home, 'data')
  const configuration = join(data, 'postgresql.conf')
  const connection = `postgres://kine:${PASSWORD}@127.0.0.1:${port}/kine`
  // PostgreSQL does not run as root.
  const isRoot = process.getuid?.() === 0
  const asPostgres = (command: string, args: readonly string[]): readonly [string, ...string[]] =>
    isRoot ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups', command, ...args] : [command, ...args]
  const commandOf = (program: string, args: readonly string[]): readonly [string, ...string[]] => asPostgres(join(programs, program), args)
  /** Not synchronously: the links between the rooms are in this process. */
  const run = async (program: string, ...args: readonly string[]): Promise<unknown> => {
    const [command, ...all] = commandOf(program, args)
    return promisify(execFile)(command, all, { cwd: home, env: { ...process.env, PASSWORD } })
  }
  const waitFor = (standby: string): void =>
    writeFileSync(
      configuration,
      readFileSync(configuration, 'utf8').replaceAll(/^synchronous_standby_names.*/gm, `synchronous_standby_names = '${standby}'`),
    )
  let running: Program | undefined

  mkdirSync(home)
  const [user = -1, group = -1] = isRoot
    ? ['-u', '-g'].map((flag) => Number(execFileSync('id', [flag, 'postgres'], { encoding: 'utf8' })))
    : []
  if (isRoot) {
    chownSync(home, user, group)
    chmodSync(keeper.directory, 0o711)
  }
  /** The test starts and stops the instance itself, so systemctl only reports that the hold is installed. */
  const runShipped = async (script: string, args: readonly string[]): Promise<string> => {
    const [command, ...all] = asPostgres('sh', ['-c', `systemctl() { echo hold-datastore; }\n${shippedText(script)}`, script, ...args])
    return (await promisify(execFile)(command, all, { cwd: home, env: { ...process.env, PATH: `${programs}:${process.env['PATH']}` } }))
      .stdout
  }
  const passfile = join(home, 'pgpass')
  writeFileSync(passfile, `*:*:*:roomfence:${PASSWORD}\n`, { mode: 0o600 })
  chownSync(passfile, user, group)
  const other = `host=${toOther.host} port=${toOther.port} user=roomfence dbname=kine passfile=${passfile} application_name=${name}`
  const superuser = connection.replace('//kine:', '//postgres:')
  const beforeKine = superuser.replace(/kine$/, 'postgres')
  const launch = async (): Promise<void> => {
    const [command, ...args] = commandOf('postgres', ['-D', data, '-p', String(port)])
    const started = (running = keeper.start({ name: `postgres-${name}`, command, args, directory: home }))
    await until(`PostgreSQL of ${name} answers`, 30_000, async () => ask(beforeKine, 'select 1'), 50).catch((cause: unknown) => {
      throw new Error(`PostgreSQL of ${name} did not start:\n${started.logTail()}`, { cause })
    })
  }
  /** Each child has a process group of its own. A new instance refuses to start while one of them holds the shared memory. */
  const kill = async (): Promise<void> => {
    await running?.kill()
    await until(`the children of PostgreSQL of ${name} end`, 30_000, () => killProcessesIn(join(realpathSync(home), 'data')), 20)
  }
  const start = async (): Promise<void> => {
    await runShipped('hold-datastore.sh', [data, other])
    await launch()
  }
  return {
    ...place,
    connection,
    agentConnection: connection.replace('//kine:', '//roomfence:'),
    data,
    passfile,
    start,
    kill,
    query: async (text) => ask(connection, text),
    asSuperuser: async (text) => ask(superuser, text, 60_000),
    configure: (lines) => appendFileSync(configuration, `${lines}\n`),
    checkHost: async () => runShipped('check-datastore.sh', ['unit', data, other, join(home, 'datastore.host')]),
    program: (program) => join(programs, program),
    initialise: async () => {
      writeFileSync(join(home, 'password'), PASSWORD, { mode: 0o644 })
      writeFileSync(join(home, 'roles.sql'), shippedText('roles.sql'), { mode: 0o644 })
      await run('initdb', '-D', data, '--auth=scram-sha-256', '--username=postgres', '--pwfile=password', '--no-sync')
      appendFileSync(configuration, shippedText('postgresql.conf') + OWN_SETTINGS)
      await launch()
      await run('psql', '--file=roles.sql', beforeKine)
      // It takes effect at the next reload, so that tests can write before there is a standby.
      waitFor(otherName)
    },
    follow: async () => {
      await kill()
      await runShipped('make-anew.sh', ['unit', data, other, otherName])
      await start()
    },
  }
}
