import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, unlinkSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, test, vi } from 'vitest'
import type { WitnessConfiguration } from '../../../src/domain/config/witness-schema.ts'
import { createAuthority } from '../../../src/lib/tls.ts'
import { clusterId } from '../../../src/consensus/protocol/ids.ts'
import { digestOf, type Membership, nextEpoch } from '../../../src/consensus/protocol/membership.ts'
import { HttpWitness } from '../../../src/consensus/witness/http-client.ts'
import type { Reader } from '../../../src/consensus/witness/register.ts'
import { WitnessServer } from '../../../src/consensus/witness/server.ts'
import { createRegister, FIRST, proposedOf, readerOf, type WitnessBed, witnessContract } from './witness.ts'

const TOKEN = 'a-token-for-tests-only-0123456789'
const authority = createAuthority()
const credentials = authority.server('witness', ['127.0.0.1', 'localhost'])

const ends: (() => Promise<void> | void)[] = []
afterEach(async () => {
  for (const end of ends.splice(0).toReversed()) await end()
})

interface HttpBed extends WitnessBed {
  readonly configuration: WitnessConfiguration
  readonly folder: string
  port(): number
  stop(): Promise<void>
  start(): Promise<void>
  clientWith(reader: Reader, change?: { url?: string; tokenFile?: string; caFile?: string; timeoutMs?: number }): HttpWitness
}

async function openBed(): Promise<HttpBed> {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-witness-'))
  ends.push(() => rmSync(folder, { recursive: true, force: true }))
  const put = (name: string, text: string) => {
    writeFileSync(join(folder, name), text, { mode: 0o600 })
    return join(folder, name)
  }
  const configuration: WitnessConfiguration = {
    listen: { host: '127.0.0.1', port: 0 },
    tlsCertFile: put('cert.pem', credentials.certificatePem),
    tlsKeyFile: put('key.pem', credentials.keyPem),
    tokenFile: put('token', `${TOKEN}\n`),
    stateDirectory: join(folder, 'state'),
    log: { level: 'info' },
  }
  const caFile = put('ca.pem', authority.certificatePem)
  let running: WitnessServer | undefined
  const bed: HttpBed = {
    configuration,
    folder,
    port: () => running?.port ?? 0,
    async start() {
      running = await WitnessServer.start(configuration)
    },
    async stop() {
      await running?.stop()
      running = undefined
    },
    async restart() {
      await bed.stop()
      await bed.start()
    },
    client: (reader) => bed.clientWith(reader),
    clientWith(reader, change = {}) {
      const client = new HttpWitness({
        url: change.url ?? `https://127.0.0.1:${bed.port()}`,
        caFile: change.caFile ?? caFile,
        tokenFile: change.tokenFile ?? configuration.tokenFile,
        timeoutMs: change.timeoutMs ?? 20_000,
        reader,
      })
      ends.push(() => client.close())
      return client
    },
  }
  ends.push(() => bed.stop())
  await bed.start()
  return bed
}

witnessContract('the bundled HTTPS register', openBed)

/** A raw call, as an attacker or a broken client would make it. */
function call(
  bed: HttpBed,
  method: string,
  path: string,
  headers: { [name: string]: string } = {},
  body = '',
): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const outgoing = request(
      { host: '127.0.0.1', port: bed.port(), method, path, headers, ca: authority.certificatePem, agent: false },
      (response) => {
        let text = ''
        response.on('data', (chunk: Buffer) => {
          text += chunk.toString()
        })
        response.on('end', () => resolve({ status: response.statusCode ?? 0, text }))
      },
    )
    outgoing.on('error', reject)
    outgoing.end(body)
  })
}

const bearer = { authorization: `Bearer ${TOKEN}` }

describe('the bundled witness', () => {
  test('rejects a register of another cluster or of an earlier epoch', async () => {
    const bed = await openBed()
    const client = bed.client(readerOf('a1'))
    const second = nextEpoch(FIRST, { cause: { kind: 'no-op' } })
    await createRegister(client)
    const swap = async (expectedVersion: number, membership: Membership) =>
      client.request({ kind: 'swap', id: 1, expectedVersion, register: proposedOf(membership) })
    expect(await swap(1, second)).toMatchObject({ kind: 'swapped', version: 2 })
    expect(await swap(2, FIRST)).toMatchObject({ kind: 'failed', reason: expect.stringContaining('409') })
    expect(await swap(2, { ...second, clusterId: clusterId('another') })).toMatchObject({ kind: 'failed' })
    expect(await client.request({ kind: 'read', id: 2, epoch: second.epoch, digest: digestOf(second) })).toMatchObject({
      register: { version: 2, membership: { clusterId: FIRST.clusterId, epoch: second.epoch } },
    })
  })

  test('reports its certificate’s expiry, and limits the connections of each client', async () => {
    const bed = await openBed()
    const sockets = Array.from({ length: 600 }, () => connect(bed.port(), '127.0.0.1').on('error', () => undefined))
    ends.push(() => sockets.forEach((socket) => socket.destroy()))
    await vi.waitFor(() => expect(sockets.filter(({ closed }) => closed).length).toBeGreaterThanOrEqual(100), { timeout: 20_000 })
    sockets.forEach((socket) => socket.destroy())
    const { text } = await vi.waitFor(async () => call(bed, 'GET', '/metrics'), { timeout: 20_000 })
    const [, seconds] = /^roomfence_witness_certificate_remaining_seconds (\d+)$/m.exec(text) ?? []
    expect(Number(seconds)).toBeGreaterThan(86_400)
  })

  test('rejects a client without the token, and reveals nothing about the register', async () => {
    const bed = await openBed()
    await createRegister(bed.client(readerOf('a1')))
    const attempts: readonly { [name: string]: string }[] = [
      {},
      { authorization: 'Bearer x' },
      { authorization: `Basic ${TOKEN}` },
      { authorization: `Bearer ${TOKEN}x` },
    ]
    for (const headers of attempts) {
      const { status, text } = await call(bed, 'GET', '/v1/register', headers)
      expect([status, text.includes('a1')]).toEqual([401, false])
    }
    writeFileSync(join(bed.folder, 'wrong'), 'another-token-0123456789')
    const wrong = bed.clientWith(readerOf('a1'), { tokenFile: join(bed.folder, 'wrong') })
    expect(await wrong.request({ kind: 'read', id: 1, epoch: FIRST.epoch, digest: '' })).toMatchObject({
      kind: 'failed',
      reason: expect.stringContaining('401'),
    })
  })

  test('is not trusted without a certificate from its authority', async () => {
    const bed = await openBed()
    writeFileSync(join(bed.folder, 'other-ca.pem'), createAuthority().certificatePem)
    const client = bed.clientWith(readerOf('a1'), { caFile: join(bed.folder, 'other-ca.pem') })
    const reply = await client.request({ kind: 'read', id: 1, epoch: FIRST.epoch, digest: '' })
    expect(reply).toMatchObject({ kind: 'failed', reason: expect.stringMatching(/certificate|signature/) })
  })

  test('reports when it last counted a read of each node', async () => {
    const bed = await openBed()
    const a1 = bed.client(readerOf('a1'))
    await createRegister(a1)
    await bed.client(readerOf('b1')).request({ kind: 'read', id: 1, epoch: FIRST.epoch, digest: digestOf(FIRST) })
    const reply = await a1.request({ kind: 'read', id: 2, epoch: FIRST.epoch, digest: 'another' })
    if (reply.kind !== 'register') throw new Error(reply.kind)
    expect(reply.memory?.acks).toMatchObject([{ node: 'b1', incarnation: 'b1-1', epoch: 0 }])
    expect(reply.memory?.acks[0]?.agoMs).toBeLessThanOrEqual(reply.memory?.startedAgoMs ?? 0)
  })

  test('rejects a write with no precondition, with two, with invalid content, or that is too large', async () => {
    const bed = await openBed()
    await createRegister(bed.client(readerOf('a1')))
    const good = JSON.stringify(proposedOf(FIRST))
    const status = async (headers: { [name: string]: string }, body: string) =>
      (await call(bed, 'PUT', '/v1/register', { ...bearer, ...headers }, body)).status
    expect(await status({}, good)).toBe(428)
    expect(await status({ 'if-match': '"1"', 'if-none-match': '*' }, good)).toBe(428)
    expect(await status({ 'if-match': '*' }, good)).toBe(428)
    expect(await status({ 'if-match': '"1"' }, '{')).toBe(400)
    expect(await status({ 'if-match': '"1"' }, '{}')).toBe(400)
    expect(await status({ 'if-match': '"1"' }, 'x'.repeat(2_100_000))).toBe(413)
    expect((await call(bed, 'DELETE', '/v1/register', bearer)).status).toBe(405)
    expect((await call(bed, 'GET', '/v1/else', bearer)).status).toBe(404)
    // A field that it does not know, as a later agent may send, changes nothing: the version is its own.
    const written = await call(
      bed,
      'PUT',
      '/v1/register',
      { ...bearer, 'if-match': '"1"' },
      JSON.stringify({ ...proposedOf(FIRST), version: 9 }),
    )
    expect(written.status).toBe(200)
    // Agents of the first release accept exactly these fields.
    expect(JSON.parse(written.text)).toEqual({ version: 2, memory: { acks: [], startedAgoMs: expect.any(Number) as number } })
  })

  test('serves health and metrics', async () => {
    const bed = await openBed()
    await createRegister(bed.client(readerOf('a1')))
    expect(await call(bed, 'GET', '/healthz')).toEqual({ status: 200, text: 'ok\n' })
    const { text } = await call(bed, 'GET', '/metrics')
    expect(text).toContain('roomfence_witness_register_version 1\n')
    expect(text).toContain('roomfence_witness_requests_total{outcome="written"} 1\n')
  })

  test('does not start with a damaged or lost register', async () => {
    const bed = await openBed()
    await createRegister(bed.client(readerOf('a1')))
    await bed.stop()
    const file = join(bed.configuration.stateDirectory, 'register.state')
    const whole = readFileSync(file)
    writeFileSync(file, whole.subarray(0, whole.length - 1))
    await expect(WitnessServer.start(bed.configuration)).rejects.toMatchObject({ code: 'corrupt' })
    unlinkSync(file)
    await expect(WitnessServer.start(bed.configuration)).rejects.toMatchObject({ code: 'lost' })
  })

  test('locks its state directory', async () => {
    const bed = await openBed()
    await expect(WitnessServer.start(bed.configuration)).rejects.toMatchObject({ code: 'locked' })
  })

  test('does not start with a weak token or missing files, and names the field', async () => {
    const bed = await openBed()
    await bed.stop()
    writeFileSync(bed.configuration.tokenFile, 'short')
    await expect(WitnessServer.start(bed.configuration)).rejects.toThrow(/tokenFile: saw 5 characters.*at least 16/)
    await expect(WitnessServer.start({ ...bed.configuration, tokenFile: '/nowhere' })).rejects.toThrow(/tokenFile: saw ENOENT/)
  })

  test('gives a failed answer with the reason after it has stopped', async () => {
    const bed = await openBed()
    const a1 = bed.client(readerOf('a1'))
    await bed.stop()
    expect(await a1.request({ kind: 'read', id: 5, epoch: FIRST.epoch, digest: '' })).toMatchObject({
      kind: 'failed',
      id: 5,
      reason: expect.stringMatching(/ECONNREFUSED/),
    })
  })
})

describe('a client whose token cannot be read in time', () => {
  test('reports that, and uses the token once it can be read', async () => {
    const bed = await openBed()
    const tokenFile = join(bed.folder, 'slow-token')
    execFileSync('mkfifo', [tokenFile])
    const client = bed.clientWith(readerOf('a1'), { tokenFile, timeoutMs: 300 })
    const swap = { kind: 'swap', id: 1, expectedVersion: 1, register: proposedOf(FIRST) } as const
    const answer = client.request(swap)
    await new Promise((resolve) => setTimeout(resolve, 600))
    // Whoever begins its request with this, its time is over by now.
    writeFileSync(tokenFile, TOKEN)
    expect(await answer).toMatchObject({ kind: 'failed' })
    await new Promise((resolve) => setTimeout(resolve, 300))
    expect(await client.request({ ...swap, id: 2 })).toMatchObject({
      kind: 'failed',
      reason: expect.stringContaining('no register yet'),
    })
  })
})

describe('a witness killed in the middle of writes', () => {
  test('restarts with every acknowledged write', async () => {
    const bed = await openBed()
    await createRegister(bed.client(readerOf('a1')))
    await bed.stop()
    const server = join(import.meta.dirname, '../../../src/consensus/witness/server.ts')
    const script = `import(${JSON.stringify(server)}).then(async ({ WitnessServer }) => console.log((await WitnessServer.start(${JSON.stringify(bed.configuration)})).port))`
    let answered = 1
    for (let round = 1; round <= 3; round++) {
      const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
      const exited = once(child, 'exit')
      try {
        const [line] = (await once(child.stdout, 'data')) as [Buffer]
        const url = `https://127.0.0.1:${line.toString().trim()}`
        await Promise.all(
          ['a1', 'a2', 'b1'].map(async (name) => {
            const client = bed.clientWith(readerOf(name), { url })
            let expectedVersion = answered
            for (;;) {
              const reply = await client.request({ kind: 'swap', id: 1, expectedVersion, register: proposedOf(FIRST) })
              if (reply.kind === 'failed') return
              if (reply.kind === 'swapped') {
                answered = Math.max(answered, reply.version)
                expectedVersion = reply.version
                if (reply.version > round * 20) child.kill('SIGKILL')
              } else if (reply.kind === 'conflict') expectedVersion = reply.register.version
            }
          }),
        )
      } finally {
        child.kill('SIGKILL')
      }
      await exited
    }
    await bed.start()
    const reply = await bed.client(readerOf('a1')).request({ kind: 'read', id: 2, epoch: FIRST.epoch, digest: digestOf(FIRST) })
    expect(answered).toBeGreaterThan(60)
    // One write may have reached the disk without its answer.
    expect(reply.kind === 'register' && [answered, answered + 1].includes(reply.register.version)).toBe(true)
  })
})
