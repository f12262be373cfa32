/** A read-only client for LINSTOR's REST API. It follows no redirects. Adapter. */
import { createConnections, type Tls } from '../../lib/http/connections.ts'
import { request } from '../../lib/http/request.ts'

/** @param path after `/v1/` */
export type AskLinstor = (path: string) => Promise<unknown>

export interface LinstorApi {
  readonly url: string
  /** A Kubernetes Secret as JSON, with `ca.crt`, and with `tls.crt` and `tls.key`, a bearer `token`, or both. */
  readonly secret?: string | undefined
  readonly timeoutMs?: number
}

/** Some kilobytes for each replica. */
const MAX_ANSWER_LENGTH = 100_000_000
const TIMEOUT_MS = 20_000
const LOOPBACK = /^(?:localhost|127\.[\d.]+|\[::1\])$/
/** Piraeus' certificate is for the Service, also when it is reached through `kubectl port-forward`. */
const SERVICE = 'linstor-controller'

type SecretData = Readonly<Record<string, string>>

function dataOf(secret: string): SecretData {
  try {
    const { data } = JSON.parse(secret) as { readonly data?: Readonly<Record<string, string>> }
    if (data) return data
  } catch {
    // Usually the Secret was given as YAML.
  }
  throw new Error('the Secret for LINSTOR must be given as JSON: kubectl get secret NAME -o json')
}

function tlsOf(data: SecretData | undefined, hostname: string): Tls {
  const name = LOOPBACK.test(hostname) ? { serverName: SERVICE } : {}
  if (data === undefined) return name
  const fileOf = (file: string): Buffer => {
    const text = data[file]
    if (text === undefined) throw new Error(`the Secret for LINSTOR has no ${file}`)
    return Buffer.from(text, 'base64')
  }
  if (data['token'] !== undefined && data['tls.crt'] === undefined) return { ...name, ca: fileOf('ca.crt') }
  return { ...name, ca: fileOf('ca.crt'), cert: fileOf('tls.crt'), key: fileOf('tls.key') }
}

export function linstorAt({ url, secret, timeoutMs = TIMEOUT_MS }: LinstorApi): { readonly ask: AskLinstor; readonly close: () => void } {
  if (!/^https?:\/\/[^/]/.test(url) || !URL.canParse(url))
    throw new Error(`the address of LINSTOR: saw "${url}"; allowed: https://HOST:3371`)
  const { origin, hostname, protocol } = new URL(url)
  const data = secret === undefined ? undefined : dataOf(secret)
  const tls = tlsOf(data, hostname)
  const token = Buffer.from(data?.['token'] ?? '', 'base64')
    .toString()
    .trim()
  if (token !== '' && protocol !== 'https:' && !LOOPBACK.test(hostname)) throw new Error("LINSTOR's token is sent only over https://")
  const headers = { accept: 'application/json', ...(token !== '' && { authorization: `Bearer ${token}` }) }
  const connections = createConnections({ server: origin, tls: () => tls })
  return {
    ask: async (path) => {
      const call = { url: `${origin}/v1/${path}`, method: 'GET', headers }
      const answer = await request(connections, call, AbortSignal.timeout(timeoutMs))
      const text = await answer.text(MAX_ANSWER_LENGTH)
      if (answer.status !== 200) throw new Error(`it answers ${answer.status} to GET /v1/${path}`)
      return JSON.parse(text)
    },
    close: connections.close,
  }
}
