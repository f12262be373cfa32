/** A configurable Redfish BMC on loopback. Without a certificate it uses plain HTTP. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { CertifiedKey } from '../../src/lib/tls.ts'

export interface BmcServer {
  readonly url: string
  /** Method and path of each request, in order. */
  readonly requests: string[]
  /** What it was given to authenticate, last. */
  authorization: string | undefined
  systems: Record<string, Readonly<Record<string, unknown>>>
  /** Instead of the ordinary answer, by `METHOD path`. */
  readonly answers: Map<string, (response: ServerResponse, request: IncomingMessage) => void>
  readonly close: () => Promise<void>
}

const RESET = 'Actions/ComputerSystem.Reset'

export const systemOf = (id: string, change: Readonly<Record<string, unknown>> = {}): Readonly<Record<string, unknown>> => ({
  '@odata.id': `/redfish/v1/Systems/${id}`,
  UUID: '4c4c4544-0042-3510-8058-b9c04f4b4e31',
  SerialNumber: 'CZ1',
  PowerState: 'On',
  Actions: {
    '#ComputerSystem.Reset': {
      target: `/redfish/v1/Systems/${id}/${RESET}`,
      'ResetType@Redfish.AllowableValues': ['On', 'ForceOff', 'PushPowerButton'],
    },
  },
  ...change,
})

export const json = (response: ServerResponse, body: unknown, status = 200, headers: Readonly<Record<string, string>> = {}): void =>
  void response.writeHead(status, { 'content-type': 'application/json', ...headers }).end(JSON.stringify(body))

function answer(server: BmcServer, method: string, path: string, response: ServerResponse): void {
  const link = (id: string) => ({ '@odata.id': id })
  if (path === '/redfish/v1/') return json(response, { Systems: link('/redfish/v1/Systems'), Tasks: link('/redfish/v1/TaskService') })
  if (path === '/redfish/v1/Systems') return json(response, { Members: Object.keys(server.systems).map((id) => link(`${path}/${id}`)) })
  if (path === '/redfish/v1/TaskService') return json(response, { Tasks: link(`${path}/Tasks`) })
  if (path === '/redfish/v1/TaskService/Tasks') return json(response, { Members: [] })
  const [, id = '', rest = ''] = /^\/redfish\/v1\/Systems\/([^/]+)(?:\/(.+))?$/.exec(path) ?? []
  const system = server.systems[id]
  if (!system) return json(response, {}, 404)
  if (method === 'POST' && rest === RESET) {
    server.systems[id] = { ...system, PowerState: 'Off' }
    return void response.writeHead(204).end()
  }
  json(response, system)
}

export async function startBmcServer(certified?: CertifiedKey): Promise<BmcServer> {
  const onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    const { method = '', url = '' } = request
    server.requests.push(`${method} ${url}`)
    server.authorization = request.headers.authorization
    request.resume()
    const special = server.answers.get(`${method} ${url}`)
    if (special) special(response, request)
    else answer(server, method, url, response)
  }
  const http = certified
    ? createSecureServer({ cert: certified.certificatePem, key: certified.keyPem }, onRequest)
    : createServer(onRequest)
  await new Promise<void>((resolve) => http.listen(0, '127.0.0.1', resolve))
  const server: BmcServer = {
    url: `${certified ? 'https' : 'http'}://127.0.0.1:${(http.address() as AddressInfo).port}`,
    requests: [],
    authorization: undefined,
    systems: { one: systemOf('one') },
    answers: new Map(),
    close: async () => {
      http.closeAllConnections()
      await new Promise((resolve) => http.close(resolve))
    },
  }
  return server
}
