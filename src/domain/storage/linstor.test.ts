import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it } from 'vitest'
import { linstorAt } from './linstor.ts'

it.each(['apiVersion: v1\nkind: Secret\n', 'null', '{"data":null}'])(
  'a Secret that is %j is answered with the form of a right one',
  (secret) => {
    expect(() => linstorAt({ url: 'https://localhost:3371', secret })).toThrow('kubectl get secret NAME -o json')
  },
)

const withToken = JSON.stringify({ data: { 'ca.crt': '', token: Buffer.from('secret\n').toString('base64') } })

it('sends the token of the Secret', async () => {
  const server = createServer((request, response) => void response.end(JSON.stringify(request.headers.authorization)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const linstor = linstorAt({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, secret: withToken })
  try {
    expect(await linstor.ask('nodes')).toBe('Bearer secret')
  } finally {
    linstor.close()
    server.close()
  }
})

it('refuses to send a token unencrypted to another machine', () => {
  expect(() => linstorAt({ url: 'http://linstor.invalid:3370', secret: withToken })).toThrow('only over https')
})
