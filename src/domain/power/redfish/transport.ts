/** HTTP requests to one BMC: authentication, redirects and compression. Credentials are sent to the BMC's own origin only. Adapter. */
import { unzipSync } from 'node:zlib'
import { readLimitedStream } from '../../../lib/disk/files.ts'
import { Connections, type Tls } from '../../../lib/http/connections.ts'
import { type HttpAnswer, request } from '../../../lib/http/request.ts'

export interface RedfishOptions {
  /** `https://host` */
  readonly url: string
  readonly tls: () => Tls
  /** Called for each login, so that a new password is used at once. */
  readonly credentials: () => { readonly username: string; readonly password: string }
  readonly timeoutMs: number
}

export interface BmcResponse extends Pick<HttpAnswer, 'status' | 'header'> {
  readonly text: string
}

type Headers = Readonly<Record<string, string>>
export type Send = (method: string, path: string, body?: object, headers?: Headers) => Promise<BmcResponse>

const MAX_BYTES = 1_000_000
const MAX_REDIRECTS = 3
const SESSIONS = '/redfish/v1/SessionService/Sessions'
/** A BMC has few sessions, and all agents share them. */
const SESSION_IDLE_MS = 3_000

/** Some BMCs compress although they are asked not to. TextDecoder drops a byte order mark. */
async function textOf({ chunks, header }: HttpAnswer): Promise<string> {
  const bytes = await readLimitedStream(chunks, MAX_BYTES, () => new Error(`the response is longer than ${MAX_BYTES} bytes`))
  const isCompressed = bytes.length > 0 && /gzip|deflate/i.test(header('content-encoding') ?? '')
  return new TextDecoder().decode(isCompressed ? unzipSync(bytes, { maxOutputLength: MAX_BYTES }) : bytes)
}

/** After a POST, 302 and 303 can mean that the request was executed, so it is not sent again. */
const isRedirect = (method: string, status: number): boolean =>
  [301, 307, 308].includes(status) || (method === 'GET' && [302, 303].includes(status))

interface Session {
  readonly headers: Headers
  readonly path: string | undefined
}

/** Uses Basic authentication until the BMC refuses it, and sessions from then on. A 401 means that nothing was done, so the request can be repeated. */
export class BmcTransport {
  readonly #options: RedfishOptions
  readonly #origin: string
  readonly #connections: Connections
  #isSessionNeeded = false
  #session: Promise<Session | undefined> | undefined
  #inFlight = 0
  #idle: NodeJS.Timeout | undefined

  constructor(options: RedfishOptions) {
    this.#options = options
    const { url, tls } = options
    this.#origin = new URL(url).origin
    this.#connections = new Connections({ server: this.#origin, tls, keepAlive: false })
  }

  async send(method: string, path: string, body?: object, headers?: Headers): Promise<BmcResponse> {
    clearTimeout(this.#idle)
    this.#inFlight++
    try {
      const used = this.#isSessionNeeded ? (this.#session ??= this.#logIn()) : undefined
      const response = await this.#sendAsGiven(method, path, body, { ...headers, ...((await used)?.headers ?? this.#basic()) })
      if (response.status !== 401) return response
      if (this.#session === used) await this.#logOut()
      const renewed = await (this.#session ??= this.#logIn())
      return renewed ? await this.#sendAsGiven(method, path, body, { ...headers, ...renewed.headers }) : response
    } finally {
      if (--this.#inFlight === 0 && this.#session) this.#idle = setTimeout(() => void this.#logOut(), SESSION_IDLE_MS).unref()
    }
  }

  close(): void {
    void this.#logOut().finally(() => this.#connections.close())
  }

  async #sendAsGiven(method: string, path: string, body?: object, more?: Headers): Promise<BmcResponse> {
    const headers = {
      accept: 'application/json',
      'accept-encoding': 'identity',
      ...(body && { 'content-type': 'application/json' }),
      ...more,
    }
    const content = body && { body: JSON.stringify(body) }
    let target = new URL(path, this.#origin)
    for (let redirects = 0; ; redirects++) {
      if (target.origin !== this.#origin) throw new Error(`it refers to another host, ${target.origin}`)
      const answer = await request(
        this.#connections,
        { url: target.href, method, headers, ...content },
        AbortSignal.timeout(this.#options.timeoutMs),
      )
      const response = { status: answer.status, header: answer.header, text: await textOf(answer) }
      const location = answer.header('location')
      if (!isRedirect(method, answer.status) || location === undefined || redirects === MAX_REDIRECTS) return response
      target = new URL(location, target)
    }
  }

  async #logIn(): Promise<Session | undefined> {
    const { username, password } = this.#options.credentials()
    const response = await this.#sendAsGiven('POST', SESSIONS, { UserName: username, Password: password }).catch(() => undefined)
    const token = response?.header('x-auth-token')
    this.#isSessionNeeded = token !== undefined
    if (token !== undefined) return { headers: { 'x-auth-token': token }, path: response?.header('location') }
    this.#session = undefined
    return undefined
  }

  async #logOut(): Promise<void> {
    const ending = this.#session
    this.#session = undefined
    // If this fails, the BMC ends the session after its own timeout.
    await ending
      ?.then((one) => (one?.path === undefined ? undefined : this.#sendAsGiven('DELETE', one.path, undefined, one.headers)))
      .catch(() => undefined)
  }

  #basic(): Headers {
    const { username, password } = this.#options.credentials()
    return { authorization: `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}` }
  }
}
