/** Repeats an unanswered read, because one of the servers behind an address may have died with its room. Adapter. */

/** Most reads finish within this time. A slower server gets the request twice, and its first answer is still used. */
const ASK_AGAIN_MS = 1_000
const MOST_ASKED = 2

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
        if (asked.length < MOST_ASKED)
          timer = setTimeout(() => {
            onSilence()
            attempt()
          }, ASK_AGAIN_MS)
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
