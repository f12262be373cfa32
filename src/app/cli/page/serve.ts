/** Serves the read-only page through single-use links, and streams its updates. Adapter. */
import { randomBytes, X509Certificate } from 'node:crypto'
import { fstatSync } from 'node:fs'
import { createServer as createPlain, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createSecure } from 'node:https'
import { isIPv6 } from 'node:net'
import { agentDirectory } from '../../../domain/config/last-valid.ts'
import { listenOn } from '../../../lib/http/listen.ts'
import { createKubeClient } from '../../../lib/kubernetes/client.ts'
import { kubeconfigCredentials } from '../../../lib/kubernetes/credentials.ts'
import { createPoll } from '../../../lib/time/poll.ts'
import { createAuthority } from '../../../lib/tls.ts'
import { defaultKubeconfig, printLine } from '../options.ts'
import { documentOf, POLICY } from './document.ts'
import { unanswered } from './parts.ts'
import { agentSource, type PageSource, publishedSource } from './sources.ts'

export interface PageServerOptions {
  readonly host: string
  readonly port: number
  /** Undefined on loopback, which needs no TLS. */
  readonly tls: { readonly cert: string; readonly key: string } | undefined
  /** Called when a link has been used and replaced. */
  readonly onOpened: () => void
}

export interface PageServer {
  readonly port: number
  /** Path and query of the link that opens the page in one browser. */
  readonly link: () => string
  readonly hasWatchers: () => boolean
  /** Sends each browser what it has not been sent yet. */
  readonly show: (parts: Readonly<Record<string, string>>) => void
  readonly stop: () => Promise<void>
}

const MAX_CONNECTIONS = 64
const COOKIE = 'roomfence'
const HEADERS = {
  'cache-control': 'no-store',
  'content-security-policy': POLICY,
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
}

const token = (): string => randomBytes(24).toString('base64url')
const sessionOf = ({ headers }: IncomingMessage): string =>
  new Map((headers.cookie ?? '').split('; ').map((pair) => pair.split('=', 2) as [string, string])).get(COOKIE) ?? ''

export async function servePage({ host, port, tls, onOpened }: PageServerOptions): Promise<PageServer> {
  const sessions = new Set<string>()
  const watchers = new Map<ServerResponse, Map<string, string>>()
  let once = token()

  const answer = (response: ServerResponse, status: number, body: string, headers: Readonly<Record<string, string>> = {}): void => {
    response.writeHead(status, { ...HEADERS, 'content-type': 'text/html; charset=utf-8', ...headers })
    response.end(body)
  }
  const watch = (response: ServerResponse): void => {
    response.writeHead(200, { ...HEADERS, 'content-type': 'text/event-stream' })
    response.write('retry: 1000\n\n')
    watchers.set(response, new Map())
    response.on('close', () => watchers.delete(response))
  }
  const listener = (request: IncomingMessage, response: ServerResponse): void => {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
    if (request.method !== 'GET') return answer(response, 405, 'This page is only read.')
    if (pathname === '/' && searchParams.get('once') === once) {
      const session = token()
      sessions.add(session)
      once = token()
      onOpened()
      const cookie = `${COOKIE}=${session}; Path=/; HttpOnly; SameSite=Lax${tls ? '; Secure' : ''}`
      return answer(response, 303, '', { location: '/', 'set-cookie': cookie })
    }
    if (!sessions.has(sessionOf(request)))
      return answer(
        response,
        403,
        'This link was used already, or is from before. Take the newest that <code>roomfence ui</code> has printed.',
      )
    if (pathname === '/live') return watch(response)
    return pathname === '/' ? answer(response, 200, documentOf()) : answer(response, 404, 'There is one page: <a href="/">here</a>.')
  }
  const server = tls ? createSecure({ ...tls, minVersion: 'TLSv1.2' }, listener) : createPlain(listener)
  server.maxConnections = MAX_CONNECTIONS
  const listeningAt = await listenOn(server, { host, port })
  return {
    port: listeningAt,
    link: () => `/?once=${once}`,
    hasWatchers: () => watchers.size > 0,
    show: (parts) => {
      for (const [response, sent] of watchers) {
        const changed = Object.entries(parts).filter(([id, part]) => sent.get(id) !== part)
        for (const [id, part] of changed) sent.set(id, part)
        // Empty updates show the browser that the connection is alive.
        response.write(`data: ${JSON.stringify(Object.fromEntries(changed))}\n\n`)
      }
    },
    stop: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}

// `roomfence ui`: a separate process that polls the agent, so browsers put no load on the agent.

export interface PageOptions {
  readonly config: string
  /** An address of this host. */
  readonly listen: string
  readonly port: number
  /** Shows the published status through the API server, instead of asking this node's agent. */
  readonly published?: true
  readonly kubeconfig?: string
  readonly context?: string
}

const LOOK_EVERY_MS = 1_000
/** A forgotten page stops after this time. */
const MAX_MS = 24 * 3_600_000
const CERTIFICATE_DAYS = 2

/** When a `kubectl exec` client disconnects, the only sign is a closed pipe. */
function whenLeft(end: () => void): void {
  const stdin = fstatSync(0)
  if (stdin.isFIFO() || stdin.isSocket()) process.stdin.on('end', end).on('error', end).resume()
  setTimeout(end, MAX_MS).unref()
}

function showEverySecond(server: PageServer, source: PageSource): () => void {
  const show = async (): Promise<void> => server.show(await source())
  const onError = (error: unknown): void => server.show(unanswered(error instanceof Error ? error.message : String(error)))
  const poll = createPoll(show, { nowMs: () => performance.now(), everyMs: 0, onError })
  const timer = setInterval(() => {
    if (server.hasWatchers()) poll.runIfDue()
  }, LOOK_EVERY_MS)
  return () => clearInterval(timer)
}

function sourceOf({ config, published, kubeconfig = defaultKubeconfig(), context }: PageOptions): PageSource {
  if (!published) return agentSource(agentDirectory(config, process.env))
  const client = createKubeClient({ credentials: kubeconfigCredentials(kubeconfig, context) })
  return publishedSource(client, process.env['ROOMFENCE_NAMESPACE'] || 'roomfence')
}

export async function runPage(options: PageOptions): Promise<{ readonly stop: () => Promise<void> }> {
  const { listen, port } = options
  const source = sourceOf(options)
  // Fail at once if there is nothing to show.
  await source()
  const isHere = listen === 'localhost' || listen === '::1' || listen.startsWith('127.')
  const credentials = isHere ? undefined : createAuthority('roomfence ui', CERTIFICATE_DAYS).server(listen, [listen])
  const tls = credentials && { cert: credentials.certificatePem, key: credentials.keyPem }
  const printLink = (): void =>
    printLine(`${tls ? 'https' : 'http'}://${isIPv6(listen) ? `[${listen}]` : listen}:${server.port}${server.link()}`)
  const server = await servePage({
    host: listen,
    port,
    tls,
    onOpened: () => {
      printLine('Opened. For one more browser:')
      printLink()
    },
  })
  if (tls) printLine(`Your browser does not know the certificate. Its SHA-256 fingerprint: ${new X509Certificate(tls.cert).fingerprint256}`)
  printLine('Open this link. It works once; Ctrl-C ends the page:')
  printLink()
  const end = showEverySecond(server, source)
  const stop = async (): Promise<void> => {
    end()
    await server.stop()
  }
  whenLeft(() => void stop().then(() => process.exit(0)))
  return { stop }
}
