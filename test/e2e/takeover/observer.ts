/** Trusts no agent: it writes to both instances all the time, and wants only one to answer. */
import { Client } from 'pg'
import { sleep } from '../../support/timing.ts'
import type { Postgres } from './postgres.ts'

export interface InstanceWatch {
  /** Writes that two instances acknowledged at the same time. */
  readonly twice: () => readonly string[]
  readonly stop: () => void
}

interface Acknowledged {
  readonly instance: string
  readonly beganAtMs: number
  readonly atMs: number
}

export function watchInstances(instances: readonly Postgres[]): InstanceWatch {
  const all: Acknowledged[] = []
  const twice: string[] = []
  const stopping = new AbortController()
  const write = async ({ connection, name }: Postgres): Promise<void> => {
    const client = new Client({ connectionString: connection, connectionTimeoutMillis: 1_000 })
    client.on('error', () => {})
    try {
      await client.connect()
      const beganAtMs = performance.now()
      await client.query('create table if not exists observed (id serial)')
      await client.query('insert into observed default values')
      const atMs = performance.now()
      const other = all.findLast((one) => one.instance !== name)
      if (other && other.atMs > beganAtMs) twice.push(`${name} and ${other.instance} within ${Math.round(atMs - beganAtMs)} ms`)
      all.push({ instance: name, beganAtMs, atMs })
    } catch {
      // A standby, a closed one, or one without power.
    } finally {
      void client.end().catch(() => undefined)
    }
  }
  for (const instance of instances)
    void (async () => {
      while (!stopping.signal.aborted) {
        await write(instance)
        await sleep(200)
      }
    })()
  return {
    twice: () => twice,
    stop: () => stopping.abort(),
  }
}
