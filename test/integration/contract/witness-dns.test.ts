/** The bundled witness on loopback, under a name that only this process resolves. */
import resolver from 'node:dns/promises'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { FIRST, readerOf } from './witness.ts'
import { digestOf } from '../../../src/consensus/protocol/membership.ts'
import { createAuthority } from '../../../src/lib/tls.ts'
import { HttpWitness } from '../../../src/consensus/witness/http-client.ts'
import { WitnessServer } from '../../../src/consensus/witness/server.ts'

afterEach(() => vi.restoreAllMocks())

const NAME = 'witness.site.test'
const REACHED = 'it has no register yet'
const dns = {
  answers: async () => [{ address: '127.0.0.1', family: 4 }],
  fails: async () => Promise.reject(new Error('getaddrinfo EAI_AGAIN')),
  hangs: async () => new Promise(() => undefined),
}

/** @returns a read by a new client, as after a restart of the agent */
async function witnessNamed(certifiedName: string) {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-witness-dns-'))
  const put = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text, { mode: 0o600 })
    return join(folder, name)
  }
  const authority = createAuthority()
  const { certificatePem, keyPem } = authority.server('witness', [certifiedName, '127.0.0.1'])
  const files = { caFile: put('ca.pem', authority.certificatePem), tokenFile: put('token', 'a-token-for-this-test-0123456789') }
  const witness = await WitnessServer.start({
    tlsCertFile: put('cert.pem', certificatePem),
    tlsKeyFile: put('key.pem', keyPem),
    tokenFile: files.tokenFile,
    stateDirectory: join(folder, 'state'),
    listen: { host: '127.0.0.1', port: 0 },
  })
  onTestFinished(async () => {
    await witness.stop()
    rmSync(folder, { recursive: true })
  })
  const addressFile = join(folder, 'address.json')
  const read = async (how: keyof typeof dns): Promise<string> => {
    vi.spyOn(resolver, 'lookup').mockImplementation(dns[how] as never)
    const url = `https://${NAME}:${witness.port}`
    const client = new HttpWitness({ ...files, url, addressFile, timeoutMs: 8_000, reader: readerOf('a1') })
    const answer = await client.request({ kind: 'read', id: 1, epoch: FIRST.epoch, digest: digestOf(FIRST) })
    client.close()
    return answer.kind === 'failed' ? answer.reason : answer.kind
  }
  return { read, addressFile }
}

test.each(['fails', 'hangs'] as const)('the last address that worked is used after a restart while DNS %s', async (how) => {
  const { read, addressFile } = await witnessNamed(NAME)
  expect(await read('fails')).toContain('EAI_AGAIN')
  expect(await read('answers')).toContain(REACHED)
  await vi.waitFor(() => expect(existsSync(addressFile)).toBe(true), 8_000)
  expect(await read(how)).toContain(REACHED)
})

test('the certificate at the last address must match the host name', async () => {
  const { read, addressFile } = await witnessNamed('other.site.test')
  writeFileSync(addressFile, JSON.stringify({ [NAME]: '127.0.0.1' }))
  expect(await read('fails')).toContain('does not match')
})
