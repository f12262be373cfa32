/** A real Prometheus that scrapes the agents and the witness of a scenario. */
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parse, stringify } from 'yaml'

export interface Series {
  readonly metric: Readonly<Record<string, string>>
  readonly values: readonly (readonly [number, string])[]
}

interface Sample {
  readonly metric: Readonly<Record<string, string>>
  readonly value: readonly [number, string]
}

export interface Scraping {
  /** Over all that was scraped so far, a value a second. */
  readonly query: (query: string) => Promise<readonly Series[]>
  /** The present values, as Prometheus returns them. */
  readonly instant: (query: string) => Promise<readonly Sample[]>
  readonly end: () => Promise<void>
}

const PROGRAM = process.env['PROMETHEUS'] || 'prometheus'

interface AgentFile {
  readonly observe: { readonly host: string; readonly port: number }
  readonly witness: { readonly url?: string }
}

const freePort = (): Promise<number> =>
  new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address() as AddressInfo
      server.close(() => resolve(port))
    })
  })

/** @param nodes whose configurations are waited for */
export async function scrape(directory: string, nodes: readonly string[]): Promise<Scraping> {
  const files = nodes.map((node) => join(directory, `${node}.yaml`))
  while (!files.every((file) => existsSync(file) && readFileSync(file, 'utf8').includes('observe:'))) await sleep(50)
  const agents = files.map((file) => parse(readFileSync(file, 'utf8')) as AgentFile)
  const folder = join(directory, 'prometheus')
  mkdirSync(folder)
  const witness = new URL(agents[0]?.witness.url ?? 'https://127.0.0.1')
  const targets = agents.map(({ observe }) => `${observe.host}:${observe.port}`)
  const configuration = {
    global: { scrape_interval: '1s', scrape_timeout: '900ms' },
    scrape_configs: [
      {
        job_name: 'roomfence',
        // The first agent also stands in for a second cluster with the same names of rooms and fences.
        static_configs: [
          { targets, labels: { cluster: 'demo' } },
          { targets: targets.slice(0, 1), labels: { cluster: 'twin' } },
        ],
      },
      {
        job_name: 'roomfence-witness',
        scheme: 'https',
        tls_config: { insecure_skip_verify: true },
        static_configs: [{ targets: [witness.host] }],
      },
    ],
  }
  writeFileSync(join(folder, 'prometheus.yml'), stringify(configuration))
  const url = `http://127.0.0.1:${await freePort()}`
  const program = spawn(
    PROGRAM,
    [`--config.file=${folder}/prometheus.yml`, `--storage.tsdb.path=${folder}/data`, `--web.listen-address=${new URL(url).host}`],
    { stdio: 'ignore' },
  )
  const startedAt = Date.now() / 1000
  return {
    query: async (query) => {
      const parameters = new URLSearchParams({ query, start: String(startedAt), end: String(Date.now() / 1000), step: '1' })
      const answer = (await (await fetch(`${url}/api/v1/query_range?${parameters.toString()}`)).json()) as {
        readonly status: string
        readonly error?: string
        readonly data?: { readonly result: readonly Series[] }
      }
      if (answer.status !== 'success') throw new Error(`${answer.error}: ${query}`)
      return answer.data?.result ?? []
    },
    instant: async (query) => {
      const answer = (await (await fetch(`${url}/api/v1/query?${new URLSearchParams({ query }).toString()}`)).json()) as {
        readonly error?: string
        readonly data?: { readonly result: readonly Sample[] }
      }
      if (!answer.data) throw new Error(`${answer.error}: ${query}`)
      return answer.data.result
    },
    end: async () => {
      const hasEnded = new Promise((resolve) => program.once('exit', resolve))
      program.kill()
      await hasEnded
    },
  }
}
