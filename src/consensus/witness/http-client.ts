/** The HTTPS client for the bundled witness. It reuses one connection, limits each call's time and size, and returns errors as `failed`. */
import dns from 'node:dns/promises'
import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { callbackify } from 'node:util'
import { readSmallFile } from '../../lib/disk/files.ts'
import { createConnections, type LastAddress } from '../../lib/http/connections.ts'
import { type HttpAnswer, request as send, tokenIn } from '../../lib/http/request.ts'
import type { WitnessAnswer, WitnessRequest } from '../protocol/messages.ts'
import { readAddresses, saveAddresses } from '../wire/peer-addresses.ts'
import {
  etagOf,
  FORMATS_HEADER,
  formatsFrom,
  MAX_BODY_BYTES,
  parseConflictBody,
  parseReadBody,
  parseSwapBody,
  type Reader,
  REGISTER_PATH,
  type WitnessClient,
} from './register.ts'

export interface HttpWitnessOptions {
  /** `https://host:port` */
  readonly url: string
  readonly caFile: string
  /** Reloaded every few seconds, and at once if the witness rejects the token. */
  readonly tokenFile: string
  readonly timeoutMs: number
  /** Keeps the witness's last address for a start without DNS. */
  readonly addressFile?: string
  /** Who reads: the witness counts acks per node and incarnation. */
  readonly reader: Reader
}

class UnexpectedStatus extends Error {
  override readonly name = 'UnexpectedStatus'
}

const NEXT_STEP: { readonly [status: number]: string } = {
  401: 'the token is not the one in the witness’s tokenFile',
  404: 'it has no register yet; in a running cluster, an agent with a permit creates one',
  409: 'it serves another cluster, or a later epoch',
  503: 'the witness is overloaded or its disk failed: see its log',
  507: 'the witness’s disk is full',
}

function unexpected(response: Pick<HttpAnswer, 'status'>): UnexpectedStatus {
  const hint = NEXT_STEP[response.status]
  return new UnexpectedStatus(`the witness answered ${response.status}${hint === undefined ? '' : `: ${hint}`}`)
}

function reasonOf(error: unknown, timeoutMs: number): string {
  if (!(error instanceof Error)) return String(error)
  if (error.name === 'AbortError' || error.name === 'TimeoutError') return `no answer of the witness within ${timeoutMs} ms`
  return error.message
}

interface Init {
  readonly method: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

function createCalls({ url, caFile, tokenFile, timeoutMs, addressFile }: Omit<HttpWitnessOptions, 'reader'>) {
  let ca = readSmallFile(caFile)
  const tls = () => {
    try {
      ca = readSmallFile(caFile)
    } catch {
      // The file is being replaced, so keep the previous certificate.
    }
    return { ca }
  }
  const lastAddress = createLastAddress(new URL(url).hostname.replace(/^\[|\]$/g, ''), addressFile)
  const connections = createConnections({ server: url, tls, lastAddress })
  const token = tokenIn(tokenFile)

  async function call(target: URL, init: Init, signal?: AbortSignal) {
    const shown = await token.current(timeoutMs)
    const limit = AbortSignal.timeout(timeoutMs)
    const within = signal ? AbortSignal.any([signal, limit]) : limit
    const ask = async (bearer: string) => {
      const headers = {
        ...init.headers,
        authorization: `Bearer ${bearer}`,
        ...(init.body !== undefined && { 'content-type': 'application/json' }),
      }
      const response = await send(connections, { ...init, url: target.href, headers }, within)
      // The body is always read, so that the connection can be used again.
      return { response, text: await response.text(MAX_BODY_BYTES) }
    }
    let answer = await ask(shown)
    if (answer.response.status === 401) {
      const present = await token.again(timeoutMs)
      if (present !== shown) answer = await ask(present)
    }
    const { response, text } = answer
    return { response, body: () => JSON.parse(text) as unknown }
  }
  return { call, close: () => connections.close() }
}

/** @throws the system's error when `caFile` cannot be read. */
export function createHttpWitness(options: HttpWitnessOptions): WitnessClient {
  const { url, timeoutMs, reader } = options
  const { call, close } = createCalls(options)
  const address = new URL(REGISTER_PATH, url.endsWith('/') ? url : `${url}/`)

  async function read(request: Extract<WitnessRequest, { kind: 'read' }>, signal?: AbortSignal): Promise<WitnessAnswer> {
    const target = new URL(address)
    target.search = new URLSearchParams({
      node: reader.node,
      incarnation: reader.incarnation,
      epoch: String(request.epoch),
      digest: request.digest,
    }).toString()
    const { response, body } = await call(target, { method: 'GET' }, signal)
    if (response.status === 404) return { kind: 'failed', id: request.id, reason: unexpected(response).message, isEmpty: true }
    if (response.status !== 200) throw unexpected(response)
    const formats = formatsFrom(response.header(FORMATS_HEADER))
    return { kind: 'register', id: request.id, ...parseReadBody(body()), ...(formats && { formats }) }
  }

  async function swap(request: Extract<WitnessRequest, { kind: 'swap' }>, signal?: AbortSignal): Promise<WitnessAnswer> {
    const isFirst = request.expectedVersion === 0
    const headers = isFirst ? { 'if-none-match': '*' } : { 'if-match': etagOf(request.expectedVersion) }
    const { response, body } = await call(address, { method: 'PUT', headers, body: JSON.stringify(request.register) }, signal)
    if (response.status === 412) return { kind: 'conflict', id: request.id, ...parseConflictBody(body()) }
    if (response.status !== (isFirst ? 201 : 200)) throw unexpected(response)
    return { kind: 'swapped', id: request.id, ...parseSwapBody(body()) }
  }

  return {
    async request(request, signal) {
      try {
        return request.kind === 'read' ? await read(request, signal) : await swap(request, signal)
      } catch (error) {
        return { kind: 'failed', id: request.id, reason: reasonOf(error, timeoutMs) }
      }
    },
    close,
  }
}

// Keeps the witness reachable while its name does not resolve, by the last address that worked.

/** A dead DNS server lets a lookup wait for many seconds, and a call to the witness has one. */
const WAIT_FOR_DNS_MS = 200

/** @param file keeps the address across a restart */
function createLastAddress(host: string, file?: string): LastAddress {
  let last = readAddresses(file).get(host)
  let resolved: readonly string[] = []
  let pending: Promise<void> | undefined
  let saved: Promise<unknown> = Promise.resolve()

  const addresses = async (): Promise<readonly string[]> => {
    // One lookup at a time, because lookups share threads with disk I/O. A late answer serves the next connection.
    pending ??= dns
      .lookup(host, { all: true })
      .then((found) => void (resolved = found.map(({ address }) => address)))
      .finally(() => (pending = undefined))
    if (last === undefined) return pending.then(() => resolved)
    await Promise.race([pending.catch(() => (resolved = [])), sleep(WAIT_FOR_DNS_MS, undefined, { ref: false })])
    return [...new Set([...resolved, last])]
  }
  const answers = async () => (await addresses()).map((address) => ({ address, family: isIP(address) }))
  return {
    lookup: (_host, _options, done) => callbackify(answers)(done),
    onConnected: (address) => {
      if (address === last || isIP(host) !== 0) return
      last = address
      saved = saved.then(() => saveAddresses(file, [[host, address]]))
    },
  }
}
