/** Trusts no agent: it writes through the API servers, and remembers what was acknowledged and when. */
import { readFileSync } from 'node:fs'
import type { ApiClient } from '../../support/api-client.ts'
import { sleep } from '../../support/timing.ts'
import type { Postgres } from './postgres.ts'

const PATH = '/api/v1/namespaces/default/configmaps'
const EVERY_MS = 50

interface Written {
  readonly name: string
  readonly beganAtMs: number
  readonly atMs: number
}

export interface ApiWriter {
  /** When the first write that was begun after this moment was acknowledged, by performance.now(). */
  readonly firstAfter: (atMs: number) => number | undefined
  readonly acknowledged: () => readonly Written[]
  readonly stop: () => void
}

/** ConfigMaps, one after the other, through one API server. */
export function writeThrough(client: ApiClient, name: string): ApiWriter {
  const done: Written[] = []
  const stopping = new AbortController()
  const write = async (count: number): Promise<void> => {
    const beganAtMs = performance.now()
    const wanted = `${name}-${count}`
    const writing = client.create(PATH, { metadata: { name: wanted } }).then(
      ({ metadata }) => void done.push({ name: metadata.name, beganAtMs, atMs: performance.now() }),
      () => undefined,
    )
    // A write that hangs is none yet, and the next one may not have to wait for it.
    await Promise.race([writing, sleep(1_000)])
  }
  void (async () => {
    for (let count = 0; !stopping.signal.aborted; count++) {
      await write(count)
      await sleep(EVERY_MS)
    }
  })()
  return {
    firstAfter: (atMs) => done.find(({ beganAtMs }) => beganAtMs >= atMs)?.atMs,
    acknowledged: () => done,
    stop: () => stopping.abort(),
  }
}

/** When the agent with this log learned its last fence, by performance.now(). */
export function fencedAtMs(logFile: string): number {
  const line = readFileSync(logFile, 'utf8')
    .split('\n')
    .findLast((one) => /"msg":"epoch \d+: fence"/.test(one))
  const { time = '' } = JSON.parse(line ?? '{}') as { readonly time?: string }
  return Date.parse(time) - performance.timeOrigin
}

/** Acknowledged writes that an API server does not know, each with what its instance of the datastore has of it. */
export async function missingFrom(client: ApiClient, writers: readonly ApiWriter[], { query }: Postgres): Promise<readonly string[]> {
  // Before the list: what is acknowledged meanwhile may not be in it.
  const acknowledged = writers.flatMap((writer) => writer.acknowledged().map(({ name }) => name))
  const there = new Set((await client.list(PATH)).map(({ metadata }) => metadata.name))
  const missing = acknowledged.filter((name) => !there.has(name))
  return Promise.all(
    missing.map(async (name) => {
      const rows = await query(`select id, created, deleted from kine where name like '%/${name}'`)
      return `${name}: ${rows.length === 0 ? 'not in the datastore' : `in the datastore as ${JSON.stringify(rows)}`}`
    }),
  )
}
