/**
 * The embedded API server: Kubernetes' REST protocol over HTTPS for what the demo and the tests touch, in this process. Its answers are
 * compared with a real kube-apiserver's by the suites in test/integration/contract/api.
 */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import type { Socket } from 'node:net'
import { type Authority, createAuthority, type CertifiedKey } from '../../../lib/tls.ts'
import type { User } from './authorize.ts'
import { serveDefinitions } from './crd.ts'
import { createFaults, type Faults } from './faults.ts'
import { collectGarbage } from './garbage.ts'
import { createPages } from './listing.ts'
import { sendError, serve, type Serving } from './serving.ts'
import { createStore, type Store } from './store.ts'
import type { Watch } from './watching.ts'

export interface ApiServerOptions {
  /** Default 127.0.0.1. */
  readonly host?: string
  /** Default 0: any free port. */
  readonly port?: number
  /** Signs the server's certificate and verifies clients (CN: user, O: groups). */
  readonly authority?: Authority
  /** Further names and addresses for the server's certificate; `localhost` and the host are in it. */
  readonly names?: readonly string[]
  /** Bearer tokens. Service accounts are users named `system:serviceaccount:NAMESPACE:NAME`. */
  readonly tokens: Readonly<Record<string, User>>
  readonly store?: Store
  /** False where another stand-in collects what has lost its owners and empties namespaces. Default true. */
  readonly collectsGarbage?: boolean
}

export interface ApiServer {
  readonly url: string
  readonly caPem: string
  readonly store: Store
  readonly faults: Faults
  /** A kubeconfig file's text for one of the tokens. @param url another address, e.g. of a link in between */
  kubeconfig(token: string, url?: string): string
  close(): Promise<void>
}

interface Listener {
  /** The one that it listened on last stays its own. */
  readonly port: () => number
  readonly open: () => Promise<void>
  readonly close: () => Promise<void>
  readonly dropConnections: () => void
}

function createListener(
  { host, port }: { readonly host: string; readonly port: number },
  { certificatePem }: Authority,
  credentials: CertifiedKey,
  serveRequest: (request: IncomingMessage, response: ServerResponse) => Promise<void>,
): Listener {
  const sockets = new Set<Socket>()
  const { certificatePem: cert, keyPem: key } = credentials
  const server = createServer(
    { cert, key, ca: certificatePem, requestCert: true, rejectUnauthorized: false },
    (request, response) => void serveRequest(request, response),
  )
  server.keepAliveTimeout = 90_000
  server.on('connection', (socket: Socket) => {
    sockets.add(socket)
    socket.setNoDelay(true)
    socket.on('close', () => sockets.delete(socket))
    socket.on('error', () => socket.destroy())
  })
  server.on('tlsClientError', () => {})
  const dropConnections = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  let ownPort = port
  return {
    port: () => ownPort,
    dropConnections,
    async open() {
      if (server.listening) return
      server.listen(ownPort, host)
      await once(server, 'listening')
      const address = server.address()
      if (typeof address === 'object' && address !== null) ownPort = address.port
    },
    async close() {
      if (!server.listening) return
      const closed = once(server, 'close')
      server.close()
      dropConnections()
      await closed
    },
  }
}

/** Starts listening; the certificate is made here. */
export async function startApiServer(options: ApiServerOptions): Promise<ApiServer> {
  const { host = '127.0.0.1', authority = createAuthority(), store = createStore() } = options
  const credentials = authority.server('kube-apiserver', ['localhost', host, ...(options.names ?? [])])
  const tokens = new Map(Object.entries(options.tokens))
  const watches = new Set<Watch>()
  const endings = [serveDefinitions(store), ...(options.collectsGarbage === false ? [] : [collectGarbage(store)])]

  const listener = createListener({ host, port: options.port ?? 0 }, authority, credentials, async (request, response) => {
    await serve(serving, request, response).catch((error: unknown) => sendError(response, error))
  })
  const faults = createFaults(store, {
    ...listener,
    thawed: () => {
      for (const watch of watches) watch.catchUp()
    },
  })
  const serving: Serving = { store, tokens, pages: createPages(), watches, faults }

  await listener.open()
  const url = `https://${host.includes(':') ? `[${host}]` : host}:${listener.port()}`
  return {
    url,
    caPem: authority.certificatePem,
    store,
    faults,
    kubeconfig: (token, address = url) => kubeconfigText(address, authority.certificatePem, token),
    async close() {
      for (const end of endings) end()
      for (const watch of watches) watch.close()
      await listener.close()
    },
  }
}

function kubeconfigText(url: string, caPem: string, token: string): string {
  return `apiVersion: v1
kind: Config
clusters:
  - name: demo
    cluster:
      server: ${url}
      certificate-authority-data: ${Buffer.from(caPem).toString('base64')}
users:
  - name: demo
    user:
      token: ${token}
contexts:
  - name: demo
    context: { cluster: demo, user: demo }
current-context: demo
`
}
