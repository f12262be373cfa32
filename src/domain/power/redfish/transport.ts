/** HTTP requests to one BMC: authentication, redirects and compression. Credentials are sent to the BMC's own origin only. Adapter. */
import { unzipSync } from 'node:zlib'
import { createConnections, type Tls } from '../../../lib/http/connections.ts'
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
  const parts: Uint8Array[] = []
  let length = 0
  for await (const chunk of chunks) {
    length += chunk.length
    if (length > MAX_BYTES) throw new Error(`the response is longer than ${MAX_BYTES} bytes`)
    parts.push(chunk)
  }
  const bytes = Buffer.concat(parts)
  const isCompressed = length > 0 && /gzip|deflate/i.test(header('content-encoding') ?? '')
  return new TextDecoder().decode(isCompressed ? unzipSync(bytes, { maxOutputLength: MAX_BYTES }) : bytes)
}

/** After a POST, 302 and 303 can mean that the request was executed, so it is not sent again. */
const isRedirect = (method: string, status: number): boolean =>
  [301, 307, 308].includes(status) || (method === 'GET' && [302, 303].includes(status))

export function createBmcTransport({ url, tls, credentials, timeoutMs }: RedfishOptions) {
  const { origin } = new URL(url)
  const connections = createConnections({ server: origin, tls, isKept: false })
  const sendAsGiven: Send = async (method, path, body, more) => {
    const headers = {
      accept: 'application/json',
      'accept-encoding': 'identity',
      ...(body && { 'content-type': 'application/json' }),
      ...more,
    }
    const content = body && { body: JSON.stringify(body) }
    let target = new URL(path, origin)
    for (let redirects = 0; ; redirects++) {
      if (target.origin !== origin) throw new Error(`it refers to another host, ${target.origin}`)
      const answer = await request(connections, { url: target.href, method, headers, ...content }, AbortSignal.timeout(timeoutMs))
      const response = { status: answer.status, header: answer.header, text: await textOf(answer) }
      const location = answer.header('location')
      if (!isRedirect(method, answer.status) || location === undefined || redirects === MAX_REDIRECTS) return response
      target = new URL(location, target)
    }
  }
  const { send, logOut } = authenticated(sendAsGiven, credentials)
  return { send, close: (): void => void logOut().finally(connections.close) }
}

interface Session {
  readonly headers: Headers
  readonly path: string | undefined
}

/** Uses Basic authentication until the BMC refuses it, and sessions from then on. A 401 means that nothing was done, so the request can be repeated. */
function authenticated(sendAsGiven: Send, credentials: RedfishOptions['credentials']) {
  let isSessionNeeded = false
  let session: Promise<Session | undefined> | undefined
  let inFlight = 0
  let idle: NodeJS.Timeout | undefined
  const logIn = async (): Promise<Session | undefined> => {
    const { username, password } = credentials()
    const response = await sendAsGiven('POST', SESSIONS, { UserName: username, Password: password }).catch(() => undefined)
    const token = response?.header('x-auth-token')
    isSessionNeeded = token !== undefined
    if (token !== undefined) return { headers: { 'x-auth-token': token }, path: response?.header('location') }
    session = undefined
    return undefined
  }
  const logOut = async (): Promise<void> => {
    const ending = session
    session = undefined
    // If this fails, the BMC ends the session after its own timeout.
    await ending
      ?.then((one) => (one?.path === undefined ? undefined : sendAsGiven('DELETE', one.path, undefined, one.headers)))
      .catch(() => undefined)
  }
  const basic = (): Headers => {
    const { username, password } = credentials()
    return { authorization: `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}` }
  }
  const send: Send = async (method, path, body, headers) => {
    clearTimeout(idle)
    inFlight++
    try {
      const used = isSessionNeeded ? (session ??= logIn()) : undefined
      const response = await sendAsGiven(method, path, body, { ...headers, ...((await used)?.headers ?? basic()) })
      if (response.status !== 401) return response
      if (session === used) await logOut()
      const renewed = await (session ??= logIn())
      return renewed ? await sendAsGiven(method, path, body, { ...headers, ...renewed.headers }) : response
    } finally {
      if (--inFlight === 0 && session) idle = setTimeout(() => void logOut(), SESSION_IDLE_MS).unref()
    }
  }
  return { send, logOut }
}
