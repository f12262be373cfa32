/** Watches: a stream of changes from a version on, with bookmarks, selectors and the 410 of a version that is forgotten. */
import type { ServerResponse } from 'node:http'
import { asNewEvent } from './events.ts'
import { serialized } from './json.ts'
import type { Target } from './request.ts'
import { apiVersionOf, type Resource } from './resources.ts'
import { selectorOf } from './selectors.ts'
import { statusOf, storeErrorOf } from './status.ts'
import type { KubeObject, Snapshot, Store, StoreChange } from './store.ts'
import { tableOf, wantsTable } from './tables.ts'

/** As kube-apiserver: a bookmark about once a minute, and one shortly before a watch ends. */
const BOOKMARK_EVERY_MS = 60_000
const BOOKMARK_BEFORE_END_MS = 2_000
/** A watcher that has not read this much is too slow, and is dropped. */
const UNREAD_LIMIT_BYTES = 32 * 1024 * 1024

export interface Watch {
  /** Sends what was held back while reads were frozen. */
  catchUp(): void
  close(): void
}

interface Asked {
  readonly target: Target
  readonly query: URLSearchParams
  readonly accept: string
}

interface Writer {
  readonly write: (type: string, objectText: string) => void
  readonly writeObject: (type: string, object: KubeObject) => void
  readonly writeBookmark: (version: number, annotations?: Record<string, string>) => void
}

/** Lines of the answer, until it has ended. */
function createWriter(resource: Resource, { target, accept }: Asked, response: ServerResponse): Writer {
  const isTable = wantsTable(accept)
  const isNewEvent = target.group === 'events.k8s.io'
  const apiVersion = isNewEvent ? 'events.k8s.io/v1' : apiVersionOf(resource)
  const write = (type: string, objectText: string): void => {
    if (response.writableEnded) return
    response.write(`{"type":"${type}","object":${objectText}}\n`)
    if (response.writableLength > UNREAD_LIMIT_BYTES) response.destroy()
  }
  const writeObject = (type: string, object: KubeObject): void => {
    const table = isTable ? tableOf(resource, object) : undefined
    if (table) write(type, JSON.stringify(table))
    else write(type, isNewEvent ? JSON.stringify(asNewEvent(object)) : serialized(object))
  }
  const writeBookmark = (version: number, annotations?: Record<string, string>): void => {
    const metadata = { resourceVersion: String(version), ...(annotations === undefined ? {} : { annotations }) }
    write('BOOKMARK', JSON.stringify({ kind: resource.kind, apiVersion, metadata }))
  }
  return { write, writeObject, writeBookmark }
}

interface Feed {
  /** All changes up to this version have been processed. */
  readonly seen: () => number
  readonly send: (change: StoreChange, version: number) => void
  readonly bookmark: (version: number) => void
}

/** Which changes the watcher sees, and as what: one that moves into or out of its selection is an object that came or went. */
function createFeed(from: number, isSelected: (object: KubeObject) => boolean, { writeObject, writeBookmark }: Writer): Feed {
  let seen = from
  /** The version that the watcher knows of. */
  let known = from
  return {
    seen: () => seen,
    send: (change, version) => {
      if (version <= seen) return
      seen = version
      const wasSelected = change.previous !== undefined && isSelected(change.previous)
      const isNowSelected = change.type !== 'DELETED' && isSelected(change.object)
      if (isNowSelected || wasSelected) known = version
      if (isNowSelected) writeObject(wasSelected ? 'MODIFIED' : 'ADDED', change.object)
      else if (wasSelected) writeObject('DELETED', change.type === 'DELETED' ? change.object : gone(change, version))
    },
    // Like a real server, send a bookmark only if its version is new.
    bookmark: (version) => {
      if (version <= known) return
      known = version
      writeBookmark(version)
    },
  }
}

function wishesOf(query: URLSearchParams) {
  const asked = query.get('resourceVersion') ?? ''
  const isInitialAsked = query.get('sendInitialEvents') === 'true'
  return {
    asked,
    isInitialAsked,
    wantsInitial: isInitialAsked || asked === '' || asked === '0',
    wantsBookmarks: ['1', 'true'].includes(query.get('allowWatchBookmarks') ?? ''),
    timeoutMs: 1_000 * (Number(query.get('timeoutSeconds') ?? 0) || 1_800 + Math.floor(Math.random() * 1_800)),
  }
}

export function startWatch(
  store: Store,
  frozen: () => Snapshot | undefined,
  resource: Resource,
  call: Asked,
  response: ServerResponse,
): Watch {
  const { target, query } = call
  const selects = selectorOf(resource, query)
  const isInScope = (object: KubeObject): boolean => target.namespace === undefined || object.metadata.namespace === target.namespace
  const isSelected = (object: KubeObject): boolean => isInScope(object) && selects(object)
  const { asked, isInitialAsked, wantsInitial, wantsBookmarks, timeoutMs } = wishesOf(query)
  const shownNow = (): Snapshot => frozen() ?? store.snapshotOf(resource.plural)
  let isOpen = true
  const timers: NodeJS.Timeout[] = []
  const writer = createWriter(resource, call, response)
  const feed = createFeed(wantsInitial ? shownNow().version : Number(asked), isSelected, writer)
  const bookmark = (): void => feed.bookmark(shownNow().version)

  const stopListening = store.onChange((change) => {
    if (change.plural === resource.plural && frozen() === undefined) feed.send(change, Number(change.object.metadata.resourceVersion))
  })
  function close(): void {
    if (!isOpen) return
    isOpen = false
    stopListening()
    for (const timer of timers) clearTimeout(timer)
    response.end()
  }
  function catchUp(): void {
    if (!isOpen || frozen() !== undefined) return
    try {
      for (const change of store.history.since(resource.plural, feed.seen())) feed.send(change, change.version)
    } catch (error) {
      writer.write('ERROR', JSON.stringify(statusOf(storeErrorOf(error))))
      close()
    }
  }

  response.on('close', close)
  response.writeHead(200, { 'content-type': 'application/json', 'cache-control': 'no-cache, private' })
  response.flushHeaders()
  if (wantsInitial) {
    for (const object of shownNow().collections.get(resource.plural)?.values() ?? [])
      if (isSelected(object)) writer.writeObject('ADDED', object)
    if (isInitialAsked && wantsBookmarks) writer.writeBookmark(feed.seen(), { 'k8s.io/initial-events-end': 'true' })
  } else {
    catchUp()
  }
  if (isOpen) {
    timers.push(setTimeout(close, timeoutMs))
    if (wantsBookmarks) {
      timers.push(setInterval(bookmark, BOOKMARK_EVERY_MS))
      timers.push(setTimeout(bookmark, Math.max(0, timeoutMs - BOOKMARK_BEFORE_END_MS)))
    }
  }
  return { catchUp, close }
}

/** An object that no longer matches the selector: sent as deleted, in its last matching state, with the version of the change. */
function gone({ previous, object }: StoreChange, version: number): KubeObject {
  const last = previous ?? object
  return { ...last, metadata: { ...last.metadata, resourceVersion: String(version) } }
}
