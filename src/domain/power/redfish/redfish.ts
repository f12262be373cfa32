/** The Redfish operations on one BMC: reading its systems and tasks, `ForceOff` and `On`. Adapter. */
import { at, listAt, mapAt, parseJson, textAt } from '../../../lib/kubernetes/reading.ts'
import { type SwitchOutcome } from '../../plugin.ts'
import { type BmcResponse, BmcTransport, type RedfishOptions, type Send } from './transport.ts'
import type { Machine } from './machine-identity.ts'

export interface System extends Machine {
  readonly path: string
  /** The reported PowerState, or empty. */
  readonly power: string
  /** The target of the reset action, if there is one. */
  readonly resetPath: string | undefined
  /** Some BMCs accept an order only with this ETag. Empty if there is none. */
  readonly etag: string
  /** Undefined if the BMC does not list them. */
  readonly resetTypes: readonly string[] | undefined
}

export interface Bmc {
  /** Leaves out a system that cannot be read, and passes its error to `onUnreadable`. It rejects if no system can be read. */
  readonly systems: (onUnreadable?: (error: unknown) => void) => Promise<readonly System[]>
  readonly system: (path: string) => Promise<System>
  /** @param mayRepeat checked before an order is repeated because the BMC was not ready for it */
  readonly reset: (system: System, type: 'ForceOff' | 'On', mayRepeat?: () => boolean) => Promise<SwitchOutcome>
  /** Whether a reset task is still running. */
  readonly isBusy: () => Promise<boolean>
  readonly close: () => void
}

class BmcError extends Error {
  /** 0 if the response was unusable. */
  readonly status: number
  constructor(message: string, status = 0) {
    super(message)
    this.status = status
  }
}

type Json = Readonly<Record<string, unknown>>

const ROOT = '/redfish/v1/'
/** Blades of one chassis. */
const MAX_SYSTEMS = 64
/** How many tasks are read from each end of the list. */
const MAX_TASKS = 32
const MAX_PAGES = 20
const MAX_REPEATS = 10
const TASK_EVERY_MS = 1_000
const MAX_TASK_WAIT_MS = 60_000
const OVER: ReadonlySet<string> = new Set(['Completed', 'Killed', 'Exception', 'Cancelled'])
/** The BMC requires If-Match and has done nothing. */
const WITH_ETAG: ReadonlySet<number> = new Set([412, 428])

const linkOf = (value: unknown): string => textAt(value, '@odata.id')

function parseSystem(path: string, body: Json): System {
  const reset = at(body, 'Actions', '#ComputerSystem.Reset')
  const types = at(reset, 'ResetType@Redfish.AllowableValues')
  return {
    path,
    uuid: textAt(body, 'UUID'),
    serial: textAt(body, 'SerialNumber'),
    power: textAt(body, 'PowerState'),
    resetPath: textAt(reset, 'target') || undefined,
    etag: textAt(body, '@odata.etag'),
    resetTypes: Array.isArray(types) ? types.map((type) => textAt(type)) : undefined,
  }
}

/** A task without a target counts as a reset. A firmware update that waits for the next boot does not. */
function isOpenReset(task: Json): boolean {
  const target = textAt(task, 'Payload', 'TargetUri')
  return !OVER.has(textAt(task, 'TaskState')) && (target === '' || target.includes('Reset'))
}

/** Some BMCs return the task itself with status 200 while it is still running. */
function isTaskUnderWay(text: string): boolean {
  const state = textAt(parseJson(text), 'TaskState')
  return state !== '' && !OVER.has(state)
}

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms).unref())

/** In seconds; a date is not understood. */
const retryAfterMs = (answer: BmcResponse): number => {
  const seconds = Number(answer.header('retry-after'))
  return seconds > 0 ? Math.min(seconds * 1_000, MAX_TASK_WAIT_MS) : TASK_EVERY_MS
}

const ABSENT: ReadonlySet<number> = new Set([404, 410, 501])

/** Lists can name what no longer exists: an empty slot of a chassis, or a task that was cleaned up. */
const unlessAbsent = async <T>(reading: Promise<T>): Promise<T | undefined> =>
  reading.catch((error: unknown) => {
    if (error instanceof BmcError && ABSENT.has(error.status)) return undefined
    throw error
  })

async function readOnce(send: Send, path: string): Promise<Json> {
  const { status, text, header } = await send('GET', path)
  if (status !== 200) throw new BmcError(`it answers ${status} to GET ${path}`, status)
  const body = parseJson(text)
  if (body === undefined) throw new BmcError(`its response to GET ${path} is not JSON`)
  return { ...mapAt(body), '@odata.etag': header('etag') ?? at(body, '@odata.etag') }
}

/** A busy BMC fails single requests. A timeout is not repeated, because the caller polls anyway. */
const read = async (send: Send, path: string): Promise<Json> =>
  readOnce(send, path).catch((error: unknown) => {
    const isTransient = error instanceof BmcError ? error.status === 0 || error.status >= 500 : at(error, 'code') === 'ECONNRESET'
    if (!isTransient) throw error
    return readOnce(send, path)
  })

async function membersOf(send: Send, path: string): Promise<readonly string[]> {
  const members: string[] = []
  let next = path
  for (let pages = 0; next !== ''; pages++) {
    if (pages === MAX_PAGES) throw new BmcError(`${path} has more than ${MAX_PAGES} pages`)
    const page = await read(send, next)
    members.push(
      ...listAt(page, 'Members')
        .map(linkOf)
        .filter((link) => link !== ''),
    )
    next = textAt(page, 'Members@odata.nextLink')
  }
  return members
}

async function hasOpenReset(send: Send): Promise<boolean> {
  const service = linkOf((await read(send, ROOT))['Tasks'])
  const tasks = service === '' ? '' : linkOf((await unlessAbsent(read(send, service)))?.['Tasks'])
  const all = await membersOf(send, tasks)
  // Some BMCs list the newest task first, others last.
  for (const path of new Set([...all.slice(0, MAX_TASKS), ...all.slice(-MAX_TASKS)])) {
    const task = await unlessAbsent(read(send, path))
    if (task && isOpenReset(task)) return true
  }
  return false
}

async function awaitTask(send: Send, path: string, firstMs: number): Promise<SwitchOutcome> {
  const untilMs = performance.now() + MAX_TASK_WAIT_MS
  for (let waitMs = firstMs; performance.now() + waitMs < untilMs; ) {
    await sleep(waitMs)
    const response = await send('GET', path)
    if (response.status >= 300) return { kind: 'open' }
    if (response.status !== 202 && !isTaskUnderWay(response.text)) return { kind: 'accepted' }
    waitMs = retryAfterMs(response)
  }
  return { kind: 'open' }
}

/** A weak ETag never matches under RFC 9110, so its strong form is tried as well. */
async function postReset(send: Send, path: string, type: string, etag: string): Promise<BmcResponse> {
  let response = await send('POST', path, { ResetType: type })
  for (const tag of etag === '' ? [] : new Set([etag, etag.replace(/^W\//, '')]))
    if (WITH_ETAG.has(response.status)) response = await send('POST', path, { ResetType: type }, { 'if-match': tag })
  return response
}

async function outcomeOf(send: Send, response: BmcResponse): Promise<SwitchOutcome> {
  const { status, text } = response
  const task = response.header('location')
  if (status === 202 || status === 303) return task === undefined ? { kind: 'open' } : awaitTask(send, task, retryAfterMs(response))
  if (status < 300) return { kind: 'accepted' }
  if (status === 302 || status >= 500) return { kind: 'open' }
  return { kind: 'refused', reason: `it answers ${status} to the order: ${text.slice(0, 200)}` }
}

/** HPE iLO answers this for some seconds after a power change, and also if the machine is already in the requested state. */
const isTooEarly = ({ status, text }: BmcResponse): boolean => status === 400 && text.includes('InvalidOperationForSystemState')

export function createBmc(options: RedfishOptions): Bmc {
  const transport = new BmcTransport(options)
  const send: Send = (...request) => transport.send(...request)
  const system = async (path: string): Promise<System> => parseSystem(path, await read(send, path))
  const reset: Bmc['reset'] = async ({ path, resetPath, etag }, type, mayRepeat = () => false) => {
    if (resetPath === undefined) return { kind: 'refused', reason: 'the BMC offers no reset action for the machine' }
    let response = await postReset(send, resetPath, type, etag)
    for (let left = MAX_REPEATS; left > 0 && isTooEarly(response); left--) {
      await sleep(retryAfterMs(response))
      const current = await system(path).catch(() => undefined)
      if (!current || current.power === (type === 'On' ? 'On' : 'Off') || !mayRepeat()) break
      response = await postReset(send, resetPath, type, current.etag)
    }
    return outcomeOf(send, response)
  }
  return {
    system,
    systems: async (onUnreadable) => {
      const members = await membersOf(send, linkOf((await read(send, ROOT))['Systems']) || `${ROOT}Systems`)
      const found: System[] = []
      const errors: unknown[] = []
      // Concurrent requests hang some BMCs.
      for (const path of members.slice(0, MAX_SYSTEMS)) {
        const one = await unlessAbsent(system(path)).catch((error: unknown) => void errors.push(error))
        if (one) found.push(one)
      }
      if (found.length === 0 && errors.length > 0) throw errors[0]
      for (const error of errors) onUnreadable?.(error)
      return found
    },
    // After an error, the BMC may still have received the order.
    reset: async (...given) => reset(...given).catch(() => ({ kind: 'open' })),
    isBusy: async () => hasOpenReset(send),
    close: () => transport.close(),
  }
}
