/** One HTTP request over our own connections. Every failure rejects the call; none becomes an unhandled event. Adapter. */
import type { Readable } from 'node:stream'
import type { Connections } from './connections.ts'

import fetch, { FetchError } from 'node-fetch'

export interface HttpRequest {
  readonly url: string
  readonly method: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string
}

export interface HttpAnswer {
  readonly status: number
  readonly header: (name: string) => string | undefined
  /** Rejects with `LongAnswerError` above `maxBytes`, or if the body stalls. */
  readonly text: (maxBytes?: number) => Promise<string>
  readonly chunks: AsyncIterable<Uint8Array>
}

/** The rest of the answer was not read. */
export class LongAnswerError extends Error {}

/** The longest gap between two chunks of a body. */
const IDLE_MS = 5_000

/** Resolves when the headers have arrived. `signal` aborts the request and the reading of its body. Redirects are not followed. */
export async function request({ agent }: Connections, { url, ...init }: HttpRequest, signal: AbortSignal): Promise<HttpAnswer> {
  // node-fetch crashes the process if a request has a body and its signal is already aborted.
  if (signal.aborted) throw Object.assign(new Error('the request was aborted'), { name: 'AbortError' })
  const response = await fetch(url, { ...init, agent, signal, redirect: 'manual', compress: false }).catch((error: unknown) => {
    // Callers name the target themselves, and a URL may contain a token.
    if (error instanceof FetchError) error.message = error.message.replace(/^request to \S+ failed, reason: /, '')
    throw error
  })
  const body = response.body as Readable
  return {
    status: response.status,
    header: (name) => response.headers.get(name) ?? undefined,
    chunks: body,
    text: async (maxBytes = Infinity) => readText(body, maxBytes),
  }
}

async function readText(body: Readable, maxBytes: number): Promise<string> {
  const idle = setTimeout(() => body.destroy(new Error(`nothing more of the answer within ${IDLE_MS} ms`)), IDLE_MS)
  const chunks: Uint8Array[] = []
  let length = 0
  try {
    for await (const chunk of body as AsyncIterable<Uint8Array>) {
      idle.refresh()
      length += chunk.length
      if (length > maxBytes) throw new LongAnswerError(`the answer is longer than ${maxBytes} bytes`)
      chunks.push(chunk)
    }
  } finally {
    clearTimeout(idle)
  }
  return Buffer.concat(chunks).toString('utf8')
}

// Repeats an unanswered read, because one of the servers behind an address may have died with its room.

/** Most reads finish within this time. A slower server gets the request twice, and its first answer is still used. */
const ASK_RETRY_MS = 1_000
const MAX_ASKED = 2

interface Question<T> {
  /** Must call `begun` when the answer starts, which prevents the repetition. */
  readonly ask: (signal: AbortSignal, begun: () => void) => Promise<T>
  /** Called before the repetition, to drop the silent connections. */
  readonly onSilence: () => void
  readonly signal: AbortSignal
}

/** Resolves with the first answer and aborts the other request. Rejects when no request is left. */
export async function firstAnswer<T>({ ask, onSilence, signal }: Question<T>): Promise<T> {
  const asked: AbortController[] = []
  let timer: NodeJS.Timeout | undefined
  let underWay = 0
  try {
    return await new Promise<T>((resolve, reject) => {
      const attempt = (): void => {
        const mine = new AbortController()
        asked.push(mine)
        underWay += 1
        if (asked.length < MAX_ASKED)
          timer = setTimeout(() => {
            onSilence()
            attempt()
          }, ASK_RETRY_MS)
        ask(AbortSignal.any([signal, mine.signal]), () => clearTimeout(timer)).then(resolve, (error: unknown) => {
          underWay -= 1
          if (underWay === 0) reject(error)
        })
      }
      attempt()
    })
  } finally {
    clearTimeout(timer)
    for (const one of asked) one.abort()
  }
}
