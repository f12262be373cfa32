/** Authenticates, authorizes and routes one request. */
import { randomUUID } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { TLSSocket } from 'node:tls'
import { forbidden, isAllowed, type User } from './authorize.ts'
import { describe } from './discovery.ts'
import type { Fault, Faults, FaultState } from './faults.ts'
import { type createPages, listText } from './listing.ts'
import { describeFields } from './openapi.ts'
import { attemptOf, resourceOf, type Target, targetOf, timeoutMsOf } from './request.ts'
import type { Resource } from './resources.ts'
import { noSuchResource, notFound, statusOf, StoreError, storeErrorOf, timedOut } from './status.ts'
import type { Store } from './store.ts'
import { tableOf, wantsTable } from './tables.ts'
import { type Answer, answer, answerVirtualMachine, type Call, reviewAccess, tokenAnswer } from './verbs.ts'
import { startWatch, type Watch } from './watching.ts'

/** What the requests of one server share. */
export interface Serving {
  readonly store: Store
  readonly tokens: Map<string, User>
  readonly pages: ReturnType<typeof createPages>
  readonly watches: Set<Watch>
  readonly faults: FaultState
}

/** As etcd's limit on a request. */
const BODY_LIMIT_BYTES = 3 * 1024 * 1024
const anonymous: User = { name: 'system:anonymous', groups: ['system:unauthenticated'] }

async function bodyOf(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    size += chunk.length
    if (size > BODY_LIMIT_BYTES) throw new StoreError(413, 'BadRequest', `Request entity too large: limit is ${BODY_LIMIT_BYTES}`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString('utf8')
}

function userOf(request: IncomingMessage, tokens: ReadonlyMap<string, User>): User {
  const known = ({ name, groups }: User): User => ({ name, groups: [...groups, 'system:authenticated'] })
  const [, token] = /^Bearer\s+(\S+)$/i.exec(request.headers.authorization ?? '') ?? []
  const socket = request.socket as TLSSocket
  if (token !== undefined) {
    const user = tokens.get(token)
    if (user !== undefined) return known(user)
  } else {
    const { subject } = socket.getPeerCertificate()
    if (subject === undefined) return anonymous
    const organizations: unknown = subject.O ?? []
    const groups = (Array.isArray(organizations) ? organizations : [organizations]).map(String)
    if (socket.authorized) return known({ name: subject.CN, groups })
  }
  throw new StoreError(401, 'Unauthorized', 'Unauthorized')
}

/** Refuses clients that do not accept JSON. */
function checkAccept(accept: string): void {
  const types = accept.split(',').map((type) => type.split(';')[0]?.trim())
  if (accept === '' || types.some((type) => type === '*/*' || type === 'application/*' || type === 'application/json')) return
  throw new StoreError(406, 'NotAcceptable', '406: Not Acceptable\n\nAvailable representations: application/json', {})
}

function send(
  response: ServerResponse,
  { status, text, contentType = 'application/json' }: Answer,
  headers: Record<string, string> = {},
): void {
  const length = Buffer.byteLength(text)
  response.writeHead(status, {
    ...headers,
    ...(length === 0 ? {} : { 'content-type': contentType }),
    'content-length': length,
    'cache-control': 'no-cache, private',
  })
  response.end(text)
}

export function sendError(response: ServerResponse, error: unknown): void {
  if (response.headersSent) {
    response.destroy()
    return
  }
  const failure = storeErrorOf(error)
  const seconds = failure.details?.retryAfterSeconds
  send(
    response,
    { status: failure.status, text: JSON.stringify(statusOf(failure)) },
    seconds === undefined ? {} : { 'retry-after': String(seconds) },
  )
}

const faultTexts = {
  429: ['TooManyRequests', 'too many requests, please try again later'],
  500: ['InternalError', 'Internal error occurred: etcdserver: request timed out'],
  503: ['ServiceUnavailable', 'the server is currently unable to handle the request'],
} as const

function faultError({ status, retryAfterSeconds }: NonNullable<Fault['answer']>): StoreError {
  const [reason, message] = faultTexts[status]
  return new StoreError(status, reason, message, retryAfterSeconds === undefined ? undefined : { retryAfterSeconds })
}

/** @returns whether the request is to be answered at all */
async function undergoFaults(faults: Faults, method: string, path: string, user: User): Promise<boolean> {
  for (const fault of faults.current()) {
    if (fault.appliesTo?.({ method, path, userName: user.name }) === false) continue
    if (fault.latencyMs !== undefined) await sleep(fault.latencyMs)
    if (fault.isHanging) return false
    if (fault.answer !== undefined) throw faultError(fault.answer)
  }
  return true
}

export async function serve(serving: Serving, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { store, faults } = serving
  const { method = 'GET', headers } = request
  const { pathname: path, searchParams: query } = new URL(request.url ?? '/', 'https://api')
  const limitMs = timeoutMsOf(query)
  const cameMs = performance.now()
  const bodyText = await bodyOf(request)
  const user = userOf(request, serving.tokens)
  if (!(await undergoFaults(faults, method, path, user)) || response.destroyed) return
  if (performance.now() - cameMs >= limitMs) throw timedOut()
  const target = targetOf(method, path, query)
  const attempt = attemptOf(method, path, target)
  const isReview = target?.plural === 'selfsubjectaccessreviews' && user !== anonymous
  if (!isReview && !isAllowed(store, user, attempt)) throw forbidden(user, attempt)
  if (target === undefined) return send(response, descriptionOf(store, method, path))
  const call: Call = { target, query, user, contentType: headers['content-type'] ?? '', accept: headers.accept ?? '', bodyText }
  if (target.group === 'subresources.kubevirt.io') return send(response, answerVirtualMachine(store, call))
  checkAccept(call.accept)
  if (isReview) return send(response, reviewAccess(store, call))
  serveResource(serving, call, response)
}

function descriptionOf(store: Store, method: string, path: string): Answer {
  // kubectl validates a List only against this document, and skips validation if it is empty.
  if (path === '/openapi/v2') return { status: 200, text: '', contentType: 'application/com.github.proto-openapi.spec.v2@v1.0+protobuf' }
  const description = method === 'GET' ? (describe(store, path) ?? describeFields(store, path)) : undefined
  if (description === undefined) throw noSuchResource()
  if (typeof description === 'string') return { status: 200, text: description, contentType: 'text/plain; charset=utf-8' }
  return { status: 200, text: JSON.stringify(description) }
}

function serveResource({ store, faults, watches, pages, tokens }: Serving, call: Call, response: ServerResponse): void {
  const { target, query } = call
  const resource = resourceOf(store, target)
  if (resource === undefined) throw noSuchResource()
  if (resource.plural === 'serviceaccounts' && target.subresource === 'token' && target.verb === 'create') {
    send(response, makeToken(store, resource, tokens, target))
  } else if (target.verb === 'watch') {
    const watch = startWatch(store, () => faults.frozen(), resource, call, response)
    watches.add(watch)
    response.on('close', () => watches.delete(watch))
  } else if (target.verb === 'list') {
    send(response, asAsked(resource, call, { status: 200, text: listText(store, pages, faults.frozen(), resource, target, query) }))
  } else {
    send(response, asAsked(resource, call, answer(store, faults.frozen(), resource, call)))
  }
}

/** Returns a Table if the client asks for one. */
function asAsked(resource: Resource, { target, accept }: Call, given: Answer): Answer {
  if ((target.verb !== 'get' && target.verb !== 'list') || !wantsTable(accept)) return given
  const table = tableOf(resource, JSON.parse(given.text) as object)
  return table ? { ...given, text: JSON.stringify(table) } : given
}

function makeToken(store: Store, resource: Resource, tokens: Map<string, User>, { namespace = '', name = '' }: Target): Answer {
  if (store.get('serviceaccounts', namespace, name) === undefined) throw notFound(resource, name)
  const token = randomUUID()
  const groups = ['system:serviceaccounts', `system:serviceaccounts:${namespace}`]
  tokens.set(token, { name: `system:serviceaccount:${namespace}:${name}`, groups })
  return tokenAnswer(token, Date.now())
}
