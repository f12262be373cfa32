/** A controller that demands a client certificate, as Piraeus' `apiTLS` sets it up, and others that answer what no API describes. */
import { createServer, type Server } from 'node:https'
import type { ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, expect, it } from 'vitest'
import type { KubeClient } from '../../../src/lib/kubernetes/client.ts'
import { createAuthority } from '../../../src/lib/tls.ts'
import { linstorAt } from '../../../src/domain/storage/linstor.ts'
import { readLinstor } from '../../../src/report/preflight/read-linstor.ts'

const authority = createAuthority()
const base64 = (text: string): string => Buffer.from(text).toString('base64')
const client = authority.client('check')
const data = {
  'ca.crt': base64(authority.certificatePem),
  'tls.crt': base64(client.certificatePem),
  'tls.key': base64(client.keyPem),
}

/** In the form of LINSTOR's REST API, version 1.28. */
const answers: Readonly<Record<string, unknown>> = {
  '/v1/view/resources': [
    { name: 'pvc-1', node_name: 'a1', flags: [], state: { in_use: true }, volumes: [{ state: { disk_state: 'UpToDate' } }] },
    // Its satellite is away.
    { name: 'pvc-1', node_name: 'b1', flags: [], volumes: [{}] },
  ],
  '/v1/resource-definitions': [{ name: 'pvc-1', resource_group_name: 'replicated', props: {} }],
  '/v1/resource-groups': [{ name: 'replicated', select_filter: { place_count: 2 } }],
  '/v1/controller/properties': { 'DrbdOptions/Resource/quorum': 'off' },
  '/v1/node-connections': [],
  '/v1/nodes': [{ name: 'a1', type: 'Satellite' }],
}

const servers: Server[] = []
afterEach(() => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections()
    server.close()
  }
})

type Answer = (response: ServerResponse, path: string) => void
const describedBy: Answer = (response, path) => void response.end(JSON.stringify(answers[path]))
/** Only this answer needs a short timeout. A busy machine could exceed it for the others. */
const never: Answer = () => {}

async function ask({ answer = describedBy, secret = JSON.stringify({ data }) }: { answer?: Answer; secret?: string | undefined }) {
  const { certificatePem: cert, keyPem: key } = authority.server('linstor', ['linstor-controller'])
  const asked: string[] = []
  const server = createServer(
    { cert, key, ca: authority.certificatePem, requestCert: true, rejectUnauthorized: true },
    (request, response) => {
      asked.push(request.method ?? '')
      answer(response, request.url ?? '')
    },
  )
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const api = linstorAt({
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    secret,
    ...(answer === never && { timeoutMs: 500 }),
  })
  const linstor = await readLinstor({} as KubeClient, api.ask)
  api.close()
  return { linstor, asked }
}

it('LINSTOR is queried with the client certificate, and only by GET', async () => {
  const { linstor, asked } = await ask({})
  expect(linstor?.problem).toBeUndefined()
  expect(linstor?.resources[0]?.replicas.map(({ node, disk }) => [node, disk])).toEqual([
    ['a1', 'UpToDate'],
    ['b1', undefined],
  ])
  expect(new Set(asked)).toEqual(new Set(['GET']))
})

it('LINSTOR rejects a client without a certificate from its authority', async () => {
  const stranger = createAuthority().client('check')
  const wrong = { ...data, 'tls.crt': base64(stranger.certificatePem), 'tls.key': base64(stranger.keyPem) }
  const { linstor, asked } = await ask({ secret: JSON.stringify({ data: wrong }) })
  expect(linstor?.problem).toContain('LINSTOR does not answer: ')
  expect(asked).toEqual([])
  await expect(ask({ secret: JSON.stringify({ data: { 'ca.crt': data['ca.crt'] } }) })).rejects.toThrow('has no tls.crt')
  expect(() => linstorAt({ url: 'linstor:3371' })).toThrow('saw "linstor:3371"; allowed: https://HOST:3371')
})

const hostile: Readonly<Record<string, readonly [reason: string, answer: Answer]>> = {
  'an error instead of a list': ['not what its API describes', (response) => void response.end('{"ret_code":-1,"message":"no"}')],
  null: ['not what its API describes', (response) => void response.end('null')],
  'an HTML page': ['not valid JSON', (response) => void response.end('<html>log in</html>')],
  'a denial': ['it answers 401', (response) => void response.writeHead(401).end('[]')],
  'a redirect': ['it answers 302', (response) => void response.writeHead(302, { location: 'https://127.0.0.1:1/' }).end()],
  'a truncated body': [
    'aborted',
    (response) => void response.writeHead(200, { 'content-length': 100 }).write('[', () => response.destroy()),
  ],
  nothing: ['aborted', never],
}

it.each(Object.entries(hostile))(
  'a LINSTOR that answers with %s is reported as a problem, not as having no volumes',
  async (_, [reason, answer]) => {
    const { linstor } = await ask({ answer })
    expect(linstor?.problem).toContain(reason)
    expect(linstor?.resources).toEqual([])
  },
)
