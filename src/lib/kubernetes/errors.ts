/** What can go wrong with a call to the API server, as one typed error (Kubernetes API conventions, "Response Status Kind"). */
import { numberAt, parseJson, textAt } from './reading.ts'

export type KubeErrorCode =
  | 'not-found'
  | 'conflict'
  | 'already-exists'
  | 'invalid'
  | 'forbidden'
  | 'unauthorized'
  | 'too-many-requests'
  | 'unavailable'
  | 'timeout'
  | 'gone'
  | 'bad-request'
  | 'server-error'
  | 'aborted'
  | 'bad-answer'

export interface KubeErrorDetail {
  readonly method: string
  readonly path: string
  /** HTTP status; 0 when there was no answer. */
  readonly status: number
  /** `reason` of the Status object, or the network error's code (`ECONNREFUSED`). */
  readonly reason: string
  /** How long the server asks to wait (Retry-After header or `details.retryAfterSeconds`). */
  readonly retryAfterMs?: number
  readonly cause?: unknown
}

export class KubeError extends Error {
  readonly code: KubeErrorCode
  readonly method: string
  readonly path: string
  readonly status: number
  readonly reason: string
  readonly retryAfterMs: number | undefined

  constructor(code: KubeErrorCode, message: string, detail: KubeErrorDetail) {
    super(message, detail.cause === undefined ? undefined : { cause: detail.cause })
    this.name = 'KubeError'
    this.code = code
    this.method = detail.method
    this.path = detail.path
    this.status = detail.status
    this.reason = detail.reason
    this.retryAfterMs = detail.retryAfterMs
  }
}

export const isKubeError = (error: unknown, ...codes: readonly KubeErrorCode[]): error is KubeError =>
  error instanceof KubeError && (codes.length === 0 || codes.includes(error.code))

/** A handler for `catch` that turns these errors into undefined. */
export const ignoring =
  (...codes: readonly [KubeErrorCode, ...KubeErrorCode[]]) =>
  (error: unknown): undefined => {
    if (!isKubeError(error, ...codes)) throw error
  }

/** Nothing was decided by the server: the same call may succeed later. */
export const isTransient = (error: unknown): boolean => isKubeError(error, 'unavailable', 'timeout', 'too-many-requests', 'server-error')

type Call = Pick<KubeErrorDetail, 'method' | 'path'>

/** An error whose message starts with the call. */
export const callError = (
  code: KubeErrorCode,
  { method, path }: Call,
  text: string,
  detail: Omit<KubeErrorDetail, keyof Call>,
): KubeError => new KubeError(code, `${method} ${path}: ${text}`, { method, path, ...detail })

/** The error of an answer with a status of 400 and above. `body` is the text of the answer; a Status object when the server made it. */
export function errorOfAnswer(call: Call, status: number, body: string, retryAfter: string | undefined): KubeError {
  const parsed = parseJson(body)
  const reason = textAt(parsed, 'reason')
  const seconds = retryAfter ? Number(retryAfter) : numberAt(parsed, 'details', 'retryAfterSeconds')
  const message = textAt(parsed, 'message') || body.slice(0, 300).trim() || `HTTP ${status}`
  return callError(codeOf(status, reason), call, message, {
    status,
    reason,
    ...(seconds !== undefined && Number.isFinite(seconds) && seconds >= 0 ? { retryAfterMs: seconds * 1_000 } : {}),
  })
}

const CODES: Readonly<Record<number, KubeErrorCode>> = {
  401: 'unauthorized',
  403: 'forbidden',
  404: 'not-found',
  409: 'conflict',
  410: 'gone',
  422: 'invalid',
  429: 'too-many-requests',
  502: 'unavailable',
  503: 'unavailable',
  504: 'timeout',
}

const codeOf = (status: number, reason: string): KubeErrorCode =>
  reason === 'AlreadyExists' ? 'already-exists' : (CODES[status] ?? (status >= 500 ? 'server-error' : 'bad-request'))
