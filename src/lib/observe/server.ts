/** Serves metrics and probes from a separate thread, and supplies that thread with its pages. Adapter. */
import { Worker } from 'node:worker_threads'
import { messageOf } from '../problem.ts'
import { answer } from './answer.ts'
import type { HttpReport, HttpTask, Pages } from './http-worker.ts'

export interface ObserveOptions {
  readonly host: string
  readonly port: number
  readonly metrics: () => Promise<string>
  /** Absent for an inert agent. */
  readonly status?: () => object
  /** Whether a rollout may continue with the next node. */
  readonly readiness: () => { readonly isReady: boolean; readonly text: string }
  /** Called when the thread has crashed and is restarted. */
  readonly onEnd: (error: unknown) => void
  /** The agent is unhealthy after its main thread has stalled this long. */
  readonly stuckMs?: number
  /** The minimum time between two collections of metrics. */
  readonly numbersEveryMs?: number
}

const GIVE_EVERY_MS = 1_000
const STUCK_MS = 10_000
/** A collection takes two or three milliseconds. */
const NUMBERS_EVERY_MS = 1_000
const BEGIN_RETRY_MS = 1_000
/** The thread holds only a few pages. If it exceeds the limit, the agent is not affected. */
const LIMITS = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 16 }

/** The bundle has the thread's program beside it (deploy/build.ts). */
const program = new URL(import.meta.url.endsWith('.ts') ? './http-worker.ts' : './http-worker.mjs', import.meta.url)

export class ObserveServer {
  port: number
  readonly #options: ObserveOptions
  #pages: Pages
  #worker: Worker | undefined
  #timer: NodeJS.Timeout | undefined
  #isStopped = false

  private constructor(options: ObserveOptions, pages: Pages) {
    this.port = options.port
    this.#options = options
    this.#pages = pages
  }

  /** Rejects if the port is unavailable. */
  static async start(options: ObserveOptions): Promise<ObserveServer> {
    const server = new ObserveServer(options, { ...statesOf(options), '/status': NO_STATUS, '/metrics': await numbersOf(options) })
    try {
      server.port = await server.#startWorker()
    } catch (error) {
      server.#isStopped = true
      throw error
    }
    server.#timer = setInterval(() => server.#give(statesOf(options)), GIVE_EVERY_MS)
    return server
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    clearInterval(this.#timer)
    await this.#worker?.terminate()
  }

  #give(changed: Partial<Pages>): void {
    this.#pages = { ...this.#pages, ...changed }
    this.#worker?.postMessage(changed, [])
  }

  #startWorker(): Promise<number> {
    const { host, onEnd, stuckMs = STUCK_MS, numbersEveryMs = NUMBERS_EVERY_MS } = this.#options
    return new Promise((resolve, reject) => {
      const worker = new Worker(program, {
        workerData: { host, port: this.port, pages: this.#pages, stuckMs, numbersEveryMs } satisfies HttpTask,
        execArgv: [],
        resourceLimits: LIMITS,
      })
      this.#worker = worker
      let cause: unknown = 'no error'
      worker.on('message', (message: HttpReport) => {
        if (message.kind === 'wants-numbers') return void numbersOf(this.#options).then((page) => this.#give({ '/metrics': page }))
        if (message.kind === 'wants-status') return this.#give({ '/status': statusPage(this.#options) })
        if (message.kind === 'listens') return resolve(message.port)
        cause = Object.assign(new Error(message.text), { code: message.code })
        reject(cause)
        void worker.terminate()
      })
      worker.on('error', (error) => (cause = error))
      worker.on('exit', () => {
        reject(cause)
        if (this.#isStopped) return
        onEnd(cause)
        setTimeout(() => this.#isStopped || void this.#startWorker().catch(() => undefined), BEGIN_RETRY_MS).unref()
      })
    })
  }
}

function statesOf({ readiness }: ObserveOptions): Omit<Pages, '/metrics' | '/status'> {
  const { isReady, text } = readiness()
  return {
    '/healthz': answer('200 OK', 'ok\n'),
    '/readyz': answer(isReady ? '200 OK' : '503 Service Unavailable', `${text}\n`),
  }
}

const NO_STATUS = answer('503 Service Unavailable', 'The agent has no status: see /readyz\n')

/** A request from the network must never end the agent. */
function statusPage({ status }: ObserveOptions): string {
  try {
    return status ? answer('200 OK', `${JSON.stringify(status(), undefined, 2)}\n`, 'application/json') : NO_STATUS
  } catch {
    return answer('500 Internal Server Error', 'Cannot compute the status: run roomfence status on the node\n')
  }
}

async function numbersOf({ metrics }: ObserveOptions): Promise<string> {
  try {
    return answer('200 OK', await metrics())
  } catch (error) {
    return answer('500 Internal Server Error', `${messageOf(error)}\n`)
  }
}
