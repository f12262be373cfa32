/** Serves the read-only page through single-use links, and streams its updates. Adapter. */
import { randomBytes } from 'node:crypto'
import { createServer as createPlain, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createSecure } from 'node:https'
import { listenOn } from '../../http/listen.ts'
import { DOCUMENT, POLICY } from './document.ts'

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

const MOST_CONNECTIONS = 64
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
    return pathname === '/' ? answer(response, 200, DOCUMENT) : answer(response, 404, 'There is one page: <a href="/">here</a>.')
  }
  const server = tls ? createSecure({ ...tls, minVersion: 'TLSv1.2' }, listener) : createPlain(listener)
  server.maxConnections = MOST_CONNECTIONS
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
