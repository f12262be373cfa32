/** Kubernetes Events, where operators look for them: on the Node, the VM or the pod. Best effort. */
import { messageOf } from '../problem.ts'
import type { KubeClient } from './client.ts'
import { paths } from './resources.ts'

export interface EventSubject {
  readonly apiVersion: string
  readonly kind: string
  readonly namespace?: string
  readonly name: string
  readonly uid: string
}

export interface EventNote {
  readonly subject: EventSubject
  readonly type: 'Normal' | 'Warning'
  readonly reason: string
  readonly action: string
  readonly note: string
  /** This agent's node by default. */
  readonly reporter?: string
}

/** `kubectl describe node` also finds an Event that has the Node's name in place of its uid, as kubelets write it. */
export const nodeSubject = (name: string, uid = name): EventSubject => ({ apiVersion: 'v1', kind: 'Node', name, uid })

interface RecorderOptions {
  readonly client: KubeClient
  readonly reporter: string
  readonly isoTime: () => string
  readonly signal: AbortSignal
  readonly isEnabled: boolean
}

const MAX_QUEUE_LENGTH = 1_000
const SEND_TIMEOUT_MS = 5_000

/** Sends Events one at a time, in order. */
export class EventRecorder {
  readonly #options: RecorderOptions
  readonly #queue: { readonly note: EventNote; readonly onDropped: ((reason: string) => void) | undefined }[] = []
  #sending = Promise.resolve()
  #isSending = false

  constructor(options: RecorderOptions) {
    this.#options = options
  }

  write(note: EventNote, onDropped?: (reason: string) => void): void {
    if (!this.#options.isEnabled) return
    if (this.#queue.length >= MAX_QUEUE_LENGTH) return onDropped?.('too many events at once')
    this.#queue.push({ note, onDropped })
    if (this.#isSending) return
    this.#isSending = true
    this.#sending = this.#drain()
  }

  /** Resolves when every Event was sent or dropped. */
  settled(): Promise<void> {
    return this.#sending
  }

  async #drain(): Promise<void> {
    const { client, reporter, isoTime, signal } = this.#options
    for (let next = this.#queue.shift(); next && !signal.aborted; next = this.#queue.shift()) {
      const { note, onDropped } = next
      const namespace = note.subject.namespace ?? 'default'
      const event = eventObject(note, namespace, note.reporter ?? reporter, isoTime())
      try {
        await client.create(paths.events(namespace), event, { signal, timeoutMs: SEND_TIMEOUT_MS })
      } catch (error) {
        onDropped?.(messageOf(error))
      }
    }
    this.#isSending = false
  }
}

/** The API server limits the length in UTF-8 bytes. No character is cut in half. */
const firstBytes = (text: string, bytes: number): string => text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(bytes)).read)

/** events.k8s.io/v1: `eventTime` with microseconds; an event of a cluster-scoped object lives in `default`. */
export function eventObject(note: EventNote, namespace: string, reporter: string, isoTime: string): object {
  return {
    apiVersion: 'events.k8s.io/v1',
    kind: 'Event',
    metadata: { generateName: 'roomfence-', namespace },
    eventTime: isoTime.replace(/(\.\d+)?Z$/, (fraction) => `${(fraction.slice(0, -1) || '.').padEnd(7, '0')}Z`),
    type: note.type,
    reason: note.reason,
    action: note.action,
    note: firstBytes(note.note, 1_024),
    regarding: note.subject,
    reportingController: 'roomfence.io/agent',
    reportingInstance: reporter.slice(0, 128),
  }
}
