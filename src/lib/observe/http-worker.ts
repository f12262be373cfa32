/**
 * The thread that serves metrics and probes from cached pages, so that requests cannot slow the agent's main thread. It serves one request
 * per connection, because `node:http` would answer up to 2,500 pipelined requests from one read. Adapter.
 */
import { createServer, type Socket } from 'node:net'
import { parentPort, workerData } from 'node:worker_threads'
import { listenOn } from '../http/listen.ts'
import { answer, HEAD_END } from './answer.ts'

/** Complete responses by path. They are strings, because buffers live outside the heap and would not be collected for minutes. */
export type Pages = Readonly<Record<'/metrics' | '/status' | '/healthz' | '/readyz', string>>

export interface HttpTask {
  readonly host: string
  readonly port: number
  readonly pages: Pages
  /** The main thread counts as stalled after this time without an update. */
  readonly stuckMs: number
  /** The minimum time between two collections of metrics. */
  readonly numbersEveryMs: number
}

export type HttpReport =
  | { readonly kind: 'listens'; readonly port: number }
  | { readonly kind: 'failed'; readonly code: string | undefined; readonly text: string }
  /** A scrape has arrived, and the cached metrics are old. */
  | { readonly kind: 'wants-numbers' }
  | { readonly kind: 'wants-status' }

/** The kubelet and Prometheus need three. Above the limit the oldest is closed, so idle connections cannot lock out a probe. */
const MAX_CONNECTIONS = 64
const BACKLOG = 64
const MAX_HEAD_LENGTH = 8_192
const REQUEST_LINE = /^(\S+) ([^\s?]*)/
const CONNECTION_MS = 5_000
/** If the main thread is stalled, serve the cached metrics. */
const WAIT_FOR_NUMBERS_MS = 1_000

const { host, port, pages: first, stuckMs, numbersEveryMs } = workerData as HttpTask
let given = { pages: first, atMs: performance.now() }
/** All clients share one buffer, so slow readers cost no memory. */
const bytesOf = new Map<string, Buffer>()
/** The pages that are computed on request: when each was last requested from the agent's thread, and the clients that wait for it. */
const lazyPages = new Map([
  ['/metrics', { wantedAtMs: performance.now(), waiting: new Set<() => void>() }],
  ['/status', { wantedAtMs: -Infinity, waiting: new Set<() => void>() }],
])
const serveWaiting = (path: string): void => {
  const waiting = lazyPages.get(path)?.waiting
  for (const serve of waiting ?? []) serve()
  waiting?.clear()
}
parentPort?.on('message', (changed: Partial<Pages>) => {
  given = { pages: { ...given.pages, ...changed }, atMs: performance.now() }
  for (const path of Object.keys(changed)) {
    bytesOf.delete(path)
    serveWaiting(path)
  }
})

const connections = new Set<Socket>()
const server = createServer((socket) => {
  const [oldest] = connections
  if (connections.size >= MAX_CONNECTIONS) oldest?.destroy()
  connections.add(socket)
  const timer = setTimeout(() => socket.destroy(), CONNECTION_MS)
  socket.on('close', () => {
    clearTimeout(timer)
    connections.delete(socket)
  })
  socket.on('error', () => socket.destroy())
  readHead(socket, (head) => whenCurrent(head, () => socket.end(answerTo(head), () => socket.destroy())))
})

const report = (message: HttpReport): void => parentPort?.postMessage(message, [])
try {
  report({ kind: 'listens', port: await listenOn(server, { port, host, backlog: BACKLOG }) })
} catch (error) {
  const { code, message } = error as NodeJS.ErrnoException
  report({ kind: 'failed', code, text: message })
}

/** Calls `serve` at once, or as soon as an outdated page has been refreshed. */
function whenCurrent(head: string, serve: () => void): void {
  const [, , path = ''] = REQUEST_LINE.exec(head) ?? []
  const page = lazyPages.get(path)
  if (page && performance.now() - page.wantedAtMs >= numbersEveryMs) {
    page.wantedAtMs = performance.now()
    report({ kind: path === '/status' ? 'wants-status' : 'wants-numbers' })
    page.waiting.add(serve)
    setTimeout(serveWaiting, WAIT_FOR_NUMBERS_MS, path)
  } else if (page && page.waiting.size > 0) page.waiting.add(serve)
  else serve()
}

/** Calls `take` once, with the request line and headers up to the size limit. */
function readHead(socket: Socket, take: (head: string) => void): void {
  let head = ''
  const read = (chunk: Buffer): void => {
    const from = Math.max(0, head.length - 3)
    head += chunk.toString('latin1', 0, MAX_HEAD_LENGTH - head.length)
    if (head.length < MAX_HEAD_LENGTH && !head.includes(HEAD_END, from)) return
    socket.off('data', read)
    socket.pause()
    take(head)
  }
  socket.on('data', read)
}

const NOT_FOUND = Buffer.from(answer('404 Not Found', 'GET /metrics, /status, /healthz or /readyz. On the node itself: roomfence status\n'))
const NOT_ALLOWED = Buffer.from(answer('405 Method Not Allowed', 'only GET\n'))

function pageOf(path: string): Buffer {
  const silentMs = performance.now() - given.atMs
  if (path === '/healthz' && silentMs > stuckMs)
    return Buffer.from(answer('503 Service Unavailable', `the agent has stood still for ${Math.round(silentMs)} ms\n`))
  if (!Object.hasOwn(given.pages, path)) return NOT_FOUND
  const bytes = bytesOf.get(path) ?? Buffer.from(given.pages[path as keyof Pages])
  bytesOf.set(path, bytes)
  return bytes
}

function answerTo(head: string): Buffer {
  const [, method, path = ''] = REQUEST_LINE.exec(head) ?? []
  if (method === 'GET') return pageOf(path)
  if (method !== 'HEAD') return NOT_ALLOWED
  const page = pageOf(path)
  return page.subarray(0, page.indexOf(HEAD_END) + HEAD_END.length)
}
