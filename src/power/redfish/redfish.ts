/**
 * One BMC, by Redfish: reads, `ForceOff` and `On`. Each request has its own time and its own credentials, since sessions are few and leak. What an answer
 * names is followed on the same host only. Adapter.
 */
import { type Connections, createConnections, type Tls } from '../../http/connections.ts'
import { type HttpAnswer, request } from '../../http/request.ts'
import type { Machine } from './machine-identity.ts'

export interface RedfishOptions {
  /** `https://host` */
  readonly url: string
  readonly tls: () => Tls
  /** Asked for each request, so that a password that is replaced is used at once. */
  readonly credentials: () => { readonly username: string; readonly password: string }
  readonly timeoutMs: number
}

export interface System extends Machine {
  readonly path: string
  /** As the BMC says it; empty: it does not. */
  readonly power: string
  /** Where a reset is ordered; undefined: nowhere. */
  readonly resetPath: string | undefined
  /** Of what was read; empty: it has none. Some take an order only with it. */
  readonly etag: string
  /** Undefined: the BMC does not say which it knows. */
  readonly resetTypes: readonly string[] | undefined
}

/** `open`: whether it is still to come is unknown, or it is. */
export type ResetOutcome = { readonly kind: 'accepted' | 'open' } | { readonly kind: 'refused'; readonly reason: string }

export interface Bmc {
  readonly systems: () => Promise<readonly System[]>
  readonly system: (path: string) => Promise<System>
  readonly reset: (system: System, type: 'ForceOff' | 'On') => Promise<ResetOutcome>
  /** Whether it has something left to do. */
  readonly isBusy: () => Promise<boolean>
  readonly close: () => void
}

class BmcError extends Error {
  /** 0: no answer that means anything. */
  readonly status: number
  constructor(message: string, status = 0) {
    super(message)
    this.status = status
  }
}

type Json = Readonly<Record<string, unknown>>

const LONGEST_ANSWER = 1_000_000
/** Blades of one chassis. */
const MOST_SYSTEMS = 64
/** From each end of their list. */
const MOST_TASKS = 32
/** Of a list. */
const MOST_PAGES = 20
const MOST_REDIRECTS = 3
const TASK_EVERY_MS = 1_000
const LONGEST_TASK_WAIT_MS = 60_000
const OVER: ReadonlySet<string> = new Set(['Completed', 'Killed', 'Exception', 'Cancelled'])
/** It wants to be told which state of the machine is meant: nothing was done. */
const WITH_ETAG: ReadonlySet<number> = new Set([412, 428])
const REDIRECTS: ReadonlySet<number> = new Set([301, 302, 307, 308])

const objectOf = (value: unknown): Json => (typeof value === 'object' && value !== null ? (value as Json) : {})
const textOf = (value: unknown): string => (typeof value === 'string' ? value : '')
const linkOf = (value: unknown): string => textOf(objectOf(value)['@odata.id'])
const linksOf = (value: unknown): readonly string[] => (Array.isArray(value) ? value.map(linkOf).filter((link) => link !== '') : [])

function parseSystem(path: string, body: Json): System {
  const reset = objectOf(objectOf(body['Actions'])['#ComputerSystem.Reset'])
  const types = reset['ResetType@Redfish.AllowableValues']
  return {
    path,
    uuid: textOf(body['UUID']),
    serial: textOf(body['SerialNumber']),
    power: textOf(body['PowerState']),
    resetPath: textOf(reset['target']) || undefined,
    etag: textOf(body['@odata.etag']),
    resetTypes: Array.isArray(types) ? types.map(textOf) : undefined,
  }
}

/** What a task is about is not always said. An update that waits for the next boot is no reset. */
function isOpenReset(task: Json): boolean {
  const target = textOf(objectOf(task['Payload'])['TargetUri'])
  return !OVER.has(textOf(task['TaskState'])) && (target === '' || target.includes('Reset'))
}

/** Some answer with the task itself, and 200 from its beginning on. */
function isTaskUnderWay(text: string): boolean {
  try {
    const state = textOf(objectOf(JSON.parse(text))['TaskState'])
    return state !== '' && !OVER.has(state)
  } catch {
    return false
  }
}

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms).unref())

/** In seconds; a date is not understood. */
const retryAfterMs = (answer: HttpAnswer): number => {
  const seconds = Number(answer.header('retry-after'))
  return seconds > 0 ? Math.min(seconds * 1_000, LONGEST_TASK_WAIT_MS) : TASK_EVERY_MS
}

export function createBmc(options: RedfishOptions): Bmc {
  const { url, tls } = options
  const origin = new URL(url).origin
  const connections = createConnections({ server: origin, tls, isKept: false })
  const calls = createCalls(options, origin, connections)
  const { get } = calls
  const system = async (path: string): Promise<System> => parseSystem(path, await get(path))
  const membersOf = async (path: string): Promise<readonly string[]> => {
    const members: string[] = []
    let next = path
    for (let pages = 0; next !== ''; pages++) {
      if (pages === MOST_PAGES) throw new BmcError(`${path} has more than ${MOST_PAGES} pages`)
      const page = await get(next)
      members.push(...linksOf(page['Members']))
      next = textOf(page['Members@odata.nextLink'])
    }
    return members
  }
  return {
    system,
    systems: async () => {
      const root = await get('/redfish/v1/')
      const members = await membersOf(linkOf(root['Systems']) || '/redfish/v1/Systems')
      const found: System[] = []
      // One after the other: many calls at once hang some of them.
      for (const path of members.slice(0, MOST_SYSTEMS)) found.push(await system(path))
      return found
    },
    reset: async ({ resetPath, etag }, type) => {
      if (resetPath === undefined) return { kind: 'refused', reason: 'the BMC names no way to reset the machine' }
      return calls.order(resetPath, { ResetType: type }, etag)
    },
    isBusy: async () => {
      const service = linkOf((await get('/redfish/v1/'))['Tasks'])
      if (service === '') return false
      const tasks = linkOf((await get(service))['Tasks'])
      if (tasks === '') return false
      const all = await membersOf(tasks)
      // Some have the newest first, others last.
      for (const path of new Set([...all.slice(0, MOST_TASKS), ...all.slice(-MOST_TASKS)])) if (isOpenReset(await get(path))) return true
      return false
    },
    close: connections.close,
  }
}

function createCalls({ credentials, timeoutMs }: RedfishOptions, origin: string, connections: Connections) {
  const urlOf = (path: string): string => {
    const url = new URL(path, origin)
    // The password is for this host alone.
    if (url.origin !== origin) throw new BmcError(`it sends us to ${url.origin}`)
    return url.href
  }
  const send = async (method: string, path: string, body?: Json, etag = ''): Promise<HttpAnswer> => {
    const { username, password } = credentials()
    const headers = {
      accept: 'application/json',
      authorization: `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`,
      ...(body && { 'content-type': 'application/json' }),
      ...(etag !== '' && { 'if-match': etag }),
    }
    const content = body && { body: JSON.stringify(body) }
    return request(connections, { url: urlOf(path), method, headers, ...content }, AbortSignal.timeout(timeoutMs))
  }
  const read = async (answer: HttpAnswer): Promise<Json> => {
    const text = await answer.text(LONGEST_ANSWER)
    try {
      return objectOf(JSON.parse(text))
    } catch {
      throw new BmcError('its answer is no JSON')
    }
  }
  const get = async (path: string, redirects = 0): Promise<Json> => {
    const answer = await send('GET', path)
    const { status } = answer
    if (status === 200) return read(answer)
    await answer.text(LONGEST_ANSWER)
    const to = answer.header('location')
    if (REDIRECTS.has(status) && to !== undefined && redirects < MOST_REDIRECTS) return get(to, redirects + 1)
    throw new BmcError(`it answers ${status} to GET ${path}`, status)
  }
  /** Until it is over, or for so long. */
  const awaitTask = async (path: string, firstMs: number): Promise<ResetOutcome> => {
    const untilMs = performance.now() + LONGEST_TASK_WAIT_MS
    for (let waitMs = firstMs; performance.now() + waitMs < untilMs; ) {
      await sleep(waitMs)
      const answer = await send('GET', path)
      const isUnderWay = isTaskUnderWay(await answer.text(LONGEST_ANSWER))
      if (answer.status >= 300) return { kind: 'open' }
      if (answer.status !== 202 && !isUnderWay) return { kind: 'accepted' }
      waitMs = retryAfterMs(answer)
    }
    return { kind: 'open' }
  }
  /** Resolves with `open` for whatever may have been heard by the BMC. */
  const order = async (path: string, body: Json, etag: string): Promise<ResetOutcome> => {
    try {
      let answer = await send('POST', path, body)
      let text = await answer.text(LONGEST_ANSWER)
      if (WITH_ETAG.has(answer.status) && etag !== '') {
        answer = await send('POST', path, body, etag)
        text = await answer.text(LONGEST_ANSWER)
      }
      const { status } = answer
      const task = answer.header('location')
      if (status === 202) return task === undefined ? { kind: 'open' } : await awaitTask(task, retryAfterMs(answer))
      if (status < 300) return { kind: 'accepted' }
      return status < 500 ? { kind: 'refused', reason: `it answers ${status} to the order: ${text.slice(0, 200)}` } : { kind: 'open' }
    } catch {
      return { kind: 'open' }
    }
  }
  return { get, order }
}
