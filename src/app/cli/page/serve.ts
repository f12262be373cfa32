/** Serves the read-only page through single-use links, and streams its updates. Adapter. */
import { randomBytes, X509Certificate } from 'node:crypto'
import { fstatSync } from 'node:fs'
import { createServer as createPlain, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createSecure } from 'node:https'
import { isIPv6 } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { agentDirectory } from '../../../domain/config/last-valid.ts'
import { listenOn } from '../../../lib/http/listen.ts'
import { type Advice, messageOf } from '../../../lib/problem.ts'
import { Poll } from '../../../lib/time/poll.ts'
import { createAuthority } from '../../../lib/tls.ts'
import { timeText } from '../../../report/conditions/vm-lines.ts'
import { reportDocument } from '../explain.ts'
import { printLine } from '../terminal.ts'
import { type PublishedOptions, viewerOf } from '../published.ts'
import { asTyped } from '../terminal.ts'
import { AnyAgent, kubectlPorts } from './any-agent.ts'
import { documentOf, POLICY } from './document.ts'
import { html } from './elements.ts'
import { outlookParts } from './outlook.ts'
import { partsOf, unanswered } from './parts.ts'
import { agentSource, type PageSource, publishedSource, type Reading } from './sources.ts'

export interface PageServerOptions {
  readonly host: string
  readonly port: number
  /** Undefined on loopback, which needs no TLS. */
  readonly tls: { readonly cert: string; readonly key: string } | undefined
  /** Called when a link has been used and replaced. */
  readonly onOpened: () => void
  /** The report of an incident, as a document. */
  readonly report: (incident: string) => Promise<string>
}

const MAX_CONNECTIONS = 64
const HEADERS = {
  'cache-control': 'no-store',
  'content-security-policy': POLICY,
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
}

const token = (): string => randomBytes(24).toString('base64url')
/** A browser sends a cookie to every port of a host, so two pages on one host need different names. */
const cookieName = ({ headers }: IncomingMessage): string => `roomfence${/:(\d+)$/.exec(headers.host ?? '')?.[1] ?? ''}`
const sessionOf = (request: IncomingMessage): string =>
  new Map((request.headers.cookie ?? '').split('; ').map((pair) => pair.split('=', 2) as [string, string])).get(cookieName(request)) ?? ''

function answer(response: ServerResponse, status: number, body: string, headers: Readonly<Record<string, string>> = {}): void {
  response.writeHead(status, { ...HEADERS, 'content-type': 'text/html; charset=utf-8', ...headers })
  response.end(body)
}

export class PageServer {
  /** Known after `listen`. */
  port = 0
  readonly #options: PageServerOptions
  readonly #server
  readonly #sessions = new Set<string>()
  /** For each browser, the parts that it was sent. */
  readonly #watchers = new Map<ServerResponse, Map<string, string>>()
  #once = token()

  constructor(options: PageServerOptions) {
    const listener = this.#handle.bind(this)
    this.#options = options
    this.#server = options.tls ? createSecure({ ...options.tls, minVersion: 'TLSv1.2' }, listener) : createPlain(listener)
    this.#server.maxConnections = MAX_CONNECTIONS
  }

  async listen(): Promise<this> {
    this.port = await listenOn(this.#server, { host: this.#options.host, port: this.#options.port })
    return this
  }

  /** Path and query of the link that opens the page in one browser. */
  link(): string {
    return `/?once=${this.#once}`
  }

  hasWatchers(): boolean {
    return this.#watchers.size > 0
  }

  /** Sends each browser what it has not been sent yet. */
  show(parts: Readonly<Record<string, string>>): void {
    for (const [response, sent] of this.#watchers) {
      const changed = Object.entries(parts).filter(([id, part]) => sent.get(id) !== part)
      for (const [id, part] of changed) sent.set(id, part)
      // Empty updates show the browser that the connection is alive.
      response.write(`data: ${JSON.stringify(Object.fromEntries(changed))}\n\n`)
    }
  }

  async stop(): Promise<void> {
    await new Promise((resolve) => this.#server.close(resolve).closeAllConnections())
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
    if (request.method !== 'GET') return answer(response, 405, 'This page is read-only.')
    if (pathname === '/' && searchParams.get('once') === this.#once) {
      const session = token()
      this.#sessions.add(session)
      this.#once = token()
      this.#options.onOpened()
      const cookie = `${cookieName(request)}=${session}; Path=/; HttpOnly; SameSite=Lax${this.#options.tls ? '; Secure' : ''}`
      return answer(response, 303, '', { location: '/', 'set-cookie': cookie })
    }
    if (!this.#sessions.has(sessionOf(request)))
      return answer(response, 403, 'This link was used already. Open the newest one that <code>roomfence ui</code> has printed.')
    if (pathname === '/') return answer(response, 200, documentOf())
    const [, incident] = /^\/report\/(\w[\w-]*)$/.exec(pathname) ?? []
    if (incident !== undefined)
      return void this.#options.report(incident).then(
        (document) => answer(response, 200, document),
        (error: unknown) => answer(response, 404, html`There is no report of ${incident}: ${messageOf(error)}`.text),
      )
    if (pathname !== '/live') return answer(response, 404, 'There is one page: <a href="/">here</a>.')
    response.writeHead(200, { ...HEADERS, 'content-type': 'text/event-stream' })
    response.write('retry: 1000\n\n')
    this.#watchers.set(response, new Map())
    response.on('close', () => this.#watchers.delete(response))
  }
}

// `roomfence ui`: a separate process that polls the agent, so browsers put no load on the agent.

export interface PageOptions extends PublishedOptions {
  readonly config: string
  /** On a workstation: follow an agent through kubectl. */
  readonly anyAgent?: true
  /** An address of this host. */
  readonly listen: string
  readonly port: number
}

const LOOK_EVERY_MS = 1_000
/** A forgotten page stops after this time. */
const MAX_MS = 24 * 3_600_000
const CERTIFICATE_DAYS = 2
const FIRST_READING_MS = 20_000

/** When a `kubectl exec` client disconnects, the only sign is a closed pipe. */
function whenLeft(end: () => void): void {
  const stdin = fstatSync(0)
  if (stdin.isFIFO() || stdin.isSocket()) process.stdin.on('end', end).on('error', end).resume()
  setTimeout(end, MAX_MS).unref()
}

function liveParts({ overview, at, isPublished, notice }: Reading): Readonly<Record<string, string>> {
  const typed = (advice: readonly Advice[]): readonly Advice[] => advice.map((one) => ({ ...one, next: asTyped(one.next) }))
  const parts = partsOf(
    { ...overview, steps: typed(overview.steps), later: typed(overview.later) },
    `${isPublished ? 'published at ' : ''}${timeText(at)}`,
  )
  const { cluster = '' } = overview
  return {
    ...parts,
    ...outlookParts(overview),
    title: cluster === '' ? parts.title : `${parts.title} ${html`${cluster}`.text}`,
    cluster: html`${cluster}`.text,
    notice: notice === undefined ? '' : html`<p class="card warn">${notice}</p>`.text,
  }
}

function sourceOf(options: PageOptions): PageSource {
  if (options.published) return publishedSource(viewerOf(options))
  if (options.anyAgent) return new AnyAgent(kubectlPorts(options), process.env['ROOMFENCE_NODE'])
  return agentSource(agentDirectory(options.config, process.env))
}

/** Rejects if there is nothing to show within that time. */
async function firstReading(source: PageSource, limitMs: number): Promise<Reading> {
  for (const untilMs = performance.now() + limitMs; ; await sleep(LOOK_EVERY_MS / 4)) {
    const reading = await source.read().catch((error: unknown) => {
      if (performance.now() >= untilMs) throw error
    })
    if (reading) return reading
  }
}

function showEverySecond(server: PageServer, source: PageSource): () => void {
  const show = async (): Promise<void> => server.show(liveParts(await source.read()))
  const onError = (error: unknown): void => server.show({ ...unanswered(messageOf(error)), notice: '', resync: '', spare: '' })
  const poll = new Poll(show, { nowMs: () => performance.now(), everyMs: 0, onError })
  const timer = setInterval(() => {
    if (server.hasWatchers()) poll.runIfDue()
  }, LOOK_EVERY_MS)
  return () => clearInterval(timer)
}

export async function runPage(options: PageOptions): Promise<{ readonly stop: () => Promise<void> }> {
  const { listen, port } = options
  const source = sourceOf(options)
  await firstReading(source, options.anyAgent ? FIRST_READING_MS : 0)
  const isHere = listen === 'localhost' || listen === '::1' || listen.startsWith('127.')
  const credentials = isHere ? undefined : createAuthority('roomfence ui', CERTIFICATE_DAYS).server(listen, [listen])
  const tls = credentials && { cert: credentials.certificatePem, key: credentials.keyPem }
  const printLink = (): void =>
    printLine(`${tls ? 'https' : 'http'}://${isIPv6(listen) ? `[${listen}]` : listen}:${server.port}${server.link()}`)
  const server: PageServer = await new PageServer({
    host: listen,
    port,
    tls,
    report: async (incident) => {
      const [explained, { overview, at }] = await Promise.all([source.explain(incident), source.read()])
      return reportDocument(explained, overview, at)
    },
    onOpened: () => {
      printLine('Opened. For one more browser:')
      printLink()
    },
  }).listen()
  if (tls) printLine(`Your browser does not know the certificate. Its SHA-256 fingerprint: ${new X509Certificate(tls.cert).fingerprint256}`)
  printLine('Open this link. It works once; Ctrl-C ends the page:')
  printLink()
  const end = showEverySecond(server, source)
  const stop = async (): Promise<void> => {
    end()
    source.close?.()
    await server.stop()
  }
  whenLeft(() => void stop().then(() => process.exit(0)))
  return { stop }
}
