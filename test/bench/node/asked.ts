/** What is asked of the HTTP servers of this process: here, of the simulated API server. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { IncomingMessage } from 'node:http'

const CHANNEL = 'http.server.request.start'

export interface RequestCount {
  /** So far, by method and path; without the agent's probes, which say whether the server answers. */
  readonly asked: ReadonlyMap<string, number>
  readonly stop: () => void
}

/** @param server its URL. Without it, all servers count. */
export function countRequests(server?: string): RequestCount {
  const asked = new Map<string, number>()
  const listen = (message: unknown): void => {
    const { method = '', url = '', socket } = (message as { readonly request: IncomingMessage }).request
    const { pathname, searchParams } = new URL(url, 'http://server')
    if (pathname === '/readyz' || server?.endsWith(`:${socket.localPort}`) === false) return
    const what = `${searchParams.get('watch') === 'true' ? 'WATCH' : method} ${pathname}`
    asked.set(what, (asked.get(what) ?? 0) + 1)
  }
  subscribe(CHANNEL, listen)
  return { asked, stop: () => void unsubscribe(CHANNEL, listen) }
}
