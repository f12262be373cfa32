/** The HTTPS client for the bundled witness. It reuses one connection, limits each call's time and size, and returns errors as `failed`. */
import { readSmallFile } from '../../lib/disk/files.ts'
import { Connections } from '../../lib/http/connections.ts'
import { type HttpAnswer, type HttpRequest, request as send } from '../../lib/http/request.ts'
import { TokenFile } from '../../lib/http/token-file.ts'
import type { WitnessAnswer, WitnessRequest } from '../protocol/messages.ts'
import type { Reader } from './register.ts'
import {
  etagOf,
  FORMATS_HEADER,
  formatsFrom,
  MAX_BODY_BYTES,
  parseConflictBody,
  parseReadBody,
  parseSwapBody,
  REGISTER_PATH,
} from './api.ts'
import { AddressCache } from './last-address.ts'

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

const NEXT_STEP: { readonly [status: number]: string } = {
  401: 'the token is not the one in the witness’s tokenFile',
  404: 'it has no register yet; in a running cluster, an agent with a permit creates one',
  409: 'it serves another cluster, or a later epoch',
  503: 'the witness is overloaded or its disk failed: see its log',
  507: 'the witness’s disk is full',
}

function unexpected(response: Pick<HttpAnswer, 'status'>): Error {
  const hint = NEXT_STEP[response.status]
  return new Error(`the witness answered ${response.status}${hint === undefined ? '' : `: ${hint}`}`)
}

function reasonOf(error: unknown, timeoutMs: number): string {
  if (!(error instanceof Error)) return String(error)
  if (error.name === 'AbortError' || error.name === 'TimeoutError') return `no answer of the witness within ${timeoutMs} ms`
  return error.message
}

/** @throws the system's error when `caFile` cannot be read. */
export class HttpWitness {
  readonly #options: HttpWitnessOptions
  readonly #connections: Connections
  readonly #token: TokenFile
  readonly #address: URL
  #ca: Buffer

  constructor(options: HttpWitnessOptions) {
    this.#options = options
    const { url, caFile, tokenFile, addressFile } = options
    this.#ca = readSmallFile(caFile)
    const lastAddress = new AddressCache(new URL(url).hostname.replace(/^\[|\]$/g, ''), addressFile)
    this.#connections = new Connections({ server: url, tls: () => this.#tls(), lastAddress })
    this.#token = new TokenFile(tokenFile)
    this.#address = new URL(REGISTER_PATH, url.endsWith('/') ? url : `${url}/`)
  }

  /** Never rejects: an error is a `failed` answer. A failed swap may still have been executed. */
  async request(request: WitnessRequest, signal?: AbortSignal): Promise<WitnessAnswer> {
    try {
      return request.kind === 'read' ? await this.#read(request, signal) : await this.#swap(request, signal)
    } catch (error) {
      return { kind: 'failed', id: request.id, reason: reasonOf(error, this.#options.timeoutMs) }
    }
  }

  close(): void {
    this.#connections.close()
  }

  #tls() {
    try {
      this.#ca = readSmallFile(this.#options.caFile)
    } catch {
      // The file is being replaced, so keep the previous certificate.
    }
    return { ca: this.#ca }
  }

  async #call(target: URL, init: Omit<HttpRequest, 'url'>, signal?: AbortSignal) {
    const { timeoutMs } = this.#options
    const shown = await this.#token.current(timeoutMs)
    const limit = AbortSignal.timeout(timeoutMs)
    const deadline = signal ? AbortSignal.any([signal, limit]) : limit
    const ask = async (bearer: string) => {
      const headers = {
        ...init.headers,
        authorization: `Bearer ${bearer}`,
        ...(init.body !== undefined && { 'content-type': 'application/json' }),
      }
      const response = await send(this.#connections, { ...init, url: target.href, headers }, deadline)
      // The body is always read, so that the connection can be used again.
      return { response, text: await response.text(MAX_BODY_BYTES) }
    }
    let answer = await ask(shown)
    if (answer.response.status === 401) {
      const present = await this.#token.reload(timeoutMs)
      if (present !== shown) answer = await ask(present)
    }
    const { response, text } = answer
    return { response, body: () => JSON.parse(text) as unknown }
  }

  async #read(request: Extract<WitnessRequest, { kind: 'read' }>, signal?: AbortSignal): Promise<WitnessAnswer> {
    const target = new URL(this.#address)
    target.search = new URLSearchParams({
      node: this.#options.reader.node,
      incarnation: this.#options.reader.incarnation,
      epoch: String(request.epoch),
      digest: request.digest,
    }).toString()
    const { response, body } = await this.#call(target, { method: 'GET', headers: {} }, signal)
    if (response.status === 404) return { kind: 'failed', id: request.id, reason: unexpected(response).message, isEmpty: true }
    if (response.status !== 200) throw unexpected(response)
    const formats = formatsFrom(response.header(FORMATS_HEADER))
    return { kind: 'register', id: request.id, ...parseReadBody(body()), ...(formats && { formats }) }
  }

  async #swap(request: Extract<WitnessRequest, { kind: 'swap' }>, signal?: AbortSignal): Promise<WitnessAnswer> {
    const isFirst = request.expectedVersion === 0
    const headers = isFirst ? { 'if-none-match': '*' } : { 'if-match': etagOf(request.expectedVersion) }
    const { response, body } = await this.#call(this.#address, { method: 'PUT', headers, body: JSON.stringify(request.register) }, signal)
    if (response.status === 412) return { kind: 'conflict', id: request.id, ...parseConflictBody(body()) }
    if (response.status !== (isFirst ? 201 : 200)) throw unexpected(response)
    return { kind: 'swapped', id: request.id, ...parseSwapBody(body()) }
  }
}
