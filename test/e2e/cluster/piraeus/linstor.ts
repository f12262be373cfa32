/** A stand-in for LINSTOR's REST API. It stores the properties, nodes and storage pools that the operator writes, and has no volumes. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { text } from 'node:stream/consumers'
import type { CertifiedKey } from '../../../../src/lib/tls.ts'

type Properties = Record<string, string>

interface Stored {
  readonly name?: string
  readonly storage_pool_name?: string
  readonly node_name?: string | undefined
  readonly connection_status?: string
  readonly props?: Properties
  readonly override_props?: Properties
  readonly delete_props?: readonly string[]
}

export class LinstorStandIn {
  readonly properties: Properties = {}
  /** With `apiTLS`, LINSTOR answers on its plain port only with a redirect. */
  requiresTls = false
  /** By their paths below /v1. */
  readonly #objects = new Map<string, Stored>([['controller/properties', { props: this.properties }]])
  readonly #servers: Server[] = []

  async listen(host: string, { certificatePem: cert, keyPem: key }: CertifiedKey): Promise<void> {
    const serve = (request: IncomingMessage, response: ServerResponse): void =>
      void text(request).then(
        (body) => {
          const path = new URL(request.url ?? '', 'http://linstor').pathname.replace('/v1/', '')
          const answer = request.method === 'GET' ? this.#read(path) : this.#write(path, JSON.parse(body || '{}') as Stored)
          response.writeHead(answer === undefined ? 404 : 200, { 'content-type': 'application/json' }).end(JSON.stringify(answer ?? []))
        },
        () => response.destroy(),
      )
    const servePlain = (request: IncomingMessage, response: ServerResponse): void =>
      this.requiresTls ? void response.writeHead(302, { location: `https://${host}:3371${request.url}` }).end() : serve(request, response)
    this.#servers.push(createServer(servePlain).listen(3370, host), createTlsServer({ cert, key }, serve).listen(3371, host))
    await Promise.all(this.#servers.map(async (server) => once(server, 'listening')))
  }

  close(): void {
    for (const server of this.#servers) server.close().closeAllConnections()
  }

  /** Undefined if the node is not registered. */
  topologyKeys(node: string): readonly string[] | undefined {
    const properties = this.#objects.get(`nodes/${node}`)?.props
    return properties && Object.keys(properties).flatMap((key) => /^Aux\/topology\/(.+)/.exec(key)?.[1] ?? [])
  }

  #read(path: string): unknown {
    if (path === 'controller/version') return { version: 'stand-in' }
    if (path === 'controller/properties') return this.properties
    const matching = (pattern: RegExp) => [...this.#objects].flatMap(([key, object]) => (pattern.test(key) ? [object] : []))
    if (path === 'view/storage-pools') return matching(/storage-pools/)
    if (/^nodes\/[^/]+(?:\/storage-pools\/[^/]+)?$/.test(path)) return this.#objects.get(path)
    return matching(new RegExp(`^${path}/[^/]+$`))
  }

  #write(path: string, { override_props: added, delete_props: deleted = [], ...created }: Stored): unknown {
    const name = created.name ?? created.storage_pool_name
    if (/^nodes(?:\/[^/]+\/storage-pools)?$/.test(path))
      this.#objects.set(`${path}/${name}`, { props: {}, ...created, connection_status: 'ONLINE', node_name: path.split('/')[1] })
    const properties = this.#objects.get(path)?.props ?? {}
    Object.assign(properties, added)
    for (const key of deleted) delete properties[key]
    return []
  }
}
