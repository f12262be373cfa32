/** A collection that is kept current by list and watch. It reports every ending, and retries until it is stopped. */
import { sleep } from '../time/clock.ts'
import { type KubeClient, selectorQuery } from './client.ts'
import { isKubeError, KubeError, type KubeErrorCode, type KubeErrorDetail } from './errors.ts'

/** Why a list or watch ended and was begun again. */
export type WatchEnding =
  | 'closed' /* by the server, as it does every few minutes */
  | 'expired' /* 410: our resourceVersion is too old; listed anew */
  | 'silent' /* neither event nor bookmark for too long */
  | 'refused' /* 401 or 403 */
  | 'absent' /* 404: this kind is not served here */
  | 'throttled' /* 429 */
  | 'broken' /* the connection failed or gave no answer */
  | 'garbled' /* a line that is not an event */

export interface CollectionOptions<T> {
  readonly client: KubeClient
  readonly path: string
  readonly labelSelector?: string
  readonly fieldSelector?: string
  readonly project: (object: unknown) => T | undefined
  readonly keyOf: (item: T) => string
  readonly silenceMs?: number
  readonly onChange?: (change: { readonly type: 'listed' | 'added' | 'modified' | 'deleted'; readonly item?: T }) => void
  readonly onEnding?: (ending: WatchEnding, error: KubeError | undefined) => void
}

export interface Collection<T> {
  items(): ReadonlyMap<string, T>
  /** A first list has come in (or the kind is not served here). */
  isFresh(): boolean
  /** Stores the result of our own write before the watch delivers it. */
  put(item: T): void
  /** Lists again at once, after a rollback or an outage of the API server. */
  relist(): void
  stop(): void
}

interface WatchLine {
  readonly type?: string
  readonly object?: { readonly metadata?: { readonly resourceVersion?: string }; readonly code?: number; readonly message?: string }
}

/** The server is asked to end the watch after this; bookmarks come about once a minute. */
const WATCH_SECONDS = 300
const FIRST_WAIT_MS = 250
const MAX_WAIT_MS = 10_000

/** A client that keeps collections current by itself, as the simulator's does. */
export interface WatchingClient extends KubeClient {
  watch<T>(options: CollectionOptions<T>): Collection<T>
}

const isWatching = (client: KubeClient): client is WatchingClient => 'watch' in client

export const startCollection = <T>(options: CollectionOptions<T>): Collection<T> =>
  isWatching(options.client) ? options.client.watch(options) : new Informer(options)

class Informer<T> implements Collection<T> {
  readonly #options: CollectionOptions<T>
  readonly #stopping = new AbortController()
  #relisting = new AbortController()
  #items = new Map<string, T>()
  #isFresh = false

  constructor(options: CollectionOptions<T>) {
    this.#options = options
    void this.#keepCurrent()
  }

  items(): ReadonlyMap<string, T> {
    return this.#items
  }

  isFresh(): boolean {
    return this.#isFresh
  }

  put(item: T): void {
    this.#items.set(this.#options.keyOf(item), item)
  }

  relist(): void {
    this.#relisting.abort()
  }

  stop(): void {
    this.#stopping.abort()
  }

  async #keepCurrent(): Promise<void> {
    const options = this.#options
    const { path, onEnding } = options
    const stopping = this.#stopping.signal
    const interrupted = (): AbortSignal => AbortSignal.any([stopping, this.#relisting.signal])
    let resourceVersion: string | undefined
    let retryMs = FIRST_WAIT_MS
    while (!stopping.aborted) {
      try {
        if (this.#relisting.signal.aborted) {
          this.#relisting = new AbortController()
          resourceVersion = undefined
        }
        // The watch may have ended because the API server restarted from a backup.
        if (resourceVersion !== undefined && (await isSetBack(options, resourceVersion, stopping))) resourceVersion = undefined
        resourceVersion ??= await this.#list()
        const startedMs = performance.now()
        resourceVersion = await watchOnce(options, (line) => this.#onEvent(line), resourceVersion, interrupted())
        onEnding?.('closed', undefined)
        // A server that closes at once must not be asked in a tight loop.
        if (performance.now() - startedMs > 1_000) retryMs = FIRST_WAIT_MS
        else await sleep(retryMs, stopping)
      } catch (error) {
        if (stopping.aborted) return
        if (this.#relisting.signal.aborted) continue
        const typed =
          error instanceof KubeError
            ? error
            : new KubeError('bad-answer', String(error), { method: 'WATCH', path, status: 0, reason: 'Unexpected', cause: error })
        const ending = endingOf(typed)
        onEnding?.(ending, typed)
        if (ending === 'absent') this.#onListed([])
        if (ending !== 'broken' && ending !== 'throttled') resourceVersion = undefined
        await sleep(ending === 'absent' ? MAX_WAIT_MS : (typed.retryAfterMs ?? (ending === 'expired' ? 0 : retryMs)), interrupted())
        retryMs = this.#relisting.signal.aborted ? FIRST_WAIT_MS : Math.min(MAX_WAIT_MS, retryMs * 2)
      }
    }
  }

  /** @returns the version from which the watch continues */
  async #list(): Promise<string> {
    const { client, path, project, labelSelector, fieldSelector } = this.#options
    const selectors = { ...(labelSelector !== undefined && { labelSelector }), ...(fieldSelector !== undefined && { fieldSelector }) }
    const list = await client.list(path, { project, signal: this.#stopping.signal, ...selectors })
    this.#onListed(list.items)
    return list.resourceVersion
  }

  #onListed(list: readonly T[]): void {
    const { keyOf, onChange } = this.#options
    this.#items = new Map(list.map((item) => [keyOf(item), item]))
    this.#isFresh = true
    onChange?.({ type: 'listed' })
  }

  #onEvent({ type, object }: WatchLine): void {
    const { project, keyOf, onChange } = this.#options
    const item = project(object)
    if (item === undefined) return
    if (type === 'DELETED') this.#items.delete(keyOf(item))
    else this.put(item)
    onChange?.({ type: type === 'DELETED' ? 'deleted' : type === 'ADDED' ? 'added' : 'modified', item })
  }
}

/** Detects a restored datastore by listing one object. A watch from a future version is accepted, but delivers nothing. */
async function isSetBack<T>(options: CollectionOptions<T>, known: string, stopping: AbortSignal): Promise<boolean> {
  const query = selectorQuery(options)
  query.set('limit', '1')
  const page = (await options.client.get(`${options.path}?${query.toString()}`, { signal: stopping })) as WatchLine['object']
  return isEarlier(page?.metadata?.resourceVersion ?? '', known)
}

/** Reads one watch to its end, and returns the version to resume from. Rejects if a list is needed or the connection failed. */
async function watchOnce<T>(
  options: CollectionOptions<T>,
  take: (line: WatchLine) => void,
  from: string,
  isUnwanted: AbortSignal,
): Promise<string> {
  const { client, path } = options
  let resourceVersion = from
  const silenceMs = options.silenceMs ?? 90_000
  const query = selectorQuery(options)
  query.set('watch', 'true')
  query.set('allowWatchBookmarks', 'true')
  query.set('resourceVersion', from)
  query.set('timeoutSeconds', String(WATCH_SECONDS))
  const silence = new AbortController()
  const isOver = AbortSignal.any([isUnwanted, silence.signal])
  const timer = setTimeout(() => silence.abort(), silenceMs)
  try {
    for await (const text of client.lines(`${path}?${query.toString()}`, isOver)) {
      timer.refresh()
      const line = parseLine(path, text)
      if (line.type === 'ERROR') throw errorOfEvent(path, line)
      resourceVersion = line.object?.metadata?.resourceVersion ?? resourceVersion
      if (line.type !== 'BOOKMARK') take(line)
    }
  } catch (error) {
    if (silence.signal.aborted) throw watchError('timeout', path, `silent for ${silenceMs} ms`, { status: 0, reason: 'Silent' })
    // A broken watch resumes from its last event, which needs no new list.
    if (isKubeError(error, 'unavailable') && resourceVersion !== from) return resourceVersion
    throw error
  } finally {
    clearTimeout(timer)
  }
  return resourceVersion
}

/** Resource versions are integers of any length (since Kubernetes 1.35). Any other value causes a new list. */
function isEarlier(version: string, than: string): boolean {
  if (!/^\d+$/.test(version) || !/^\d+$/.test(than)) return version !== than
  return BigInt(version) < BigInt(than)
}

const watchError = (code: KubeErrorCode, path: string, text: string, detail: Omit<KubeErrorDetail, 'method' | 'path'>): KubeError =>
  new KubeError(code, `watch of ${path}: ${text}`, { method: 'WATCH', path, ...detail })

const ENDINGS: Partial<Record<KubeErrorCode, WatchEnding>> = {
  gone: 'expired',
  forbidden: 'refused',
  unauthorized: 'refused',
  'not-found': 'absent',
  'too-many-requests': 'throttled',
  'bad-answer': 'garbled',
}

const endingOf = ({ code, reason }: KubeError): WatchEnding =>
  code === 'timeout' && reason === 'Silent' ? 'silent' : (ENDINGS[code] ?? 'broken')

function parseLine(path: string, text: string): WatchLine {
  try {
    return JSON.parse(text) as WatchLine
  } catch (error) {
    throw watchError('bad-answer', path, `not an event: ${text.slice(0, 80)}`, { status: 200, reason: 'NotJson', cause: error })
  }
}

function errorOfEvent(path: string, line: WatchLine): KubeError {
  const code = line.object?.code ?? 0
  const message = line.object?.message ?? 'an ERROR event without a message'
  return watchError(code === 410 ? 'gone' : code === 429 ? 'too-many-requests' : 'server-error', path, message, {
    status: code,
    reason: 'ErrorEvent',
  })
}
