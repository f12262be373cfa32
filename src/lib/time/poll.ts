/** Background work that is offered often and runs seldom. The caller supplies the clock, so nothing here sets a timer. */

export interface PollOptions {
  readonly nowMs: () => number
  /** The pause between the end of one run and the start of the next. */
  readonly everyMs: number
  /** May return a different pause for this failure. */
  readonly onError: (error: unknown) => number | void
}

export interface Poll<Arguments extends readonly unknown[] = []> {
  /** Starts the task, unless it is running or its pause has not ended. */
  readonly runIfDue: (...values: Arguments) => void
  /** Ends the pause. During a run, it skips the pause that follows. */
  readonly makeDue: () => void
}

export function createPoll<Arguments extends readonly unknown[]>(
  task: (...values: Arguments) => Promise<unknown>,
  { nowMs, everyMs, onError }: PollOptions,
): Poll<Arguments> {
  let isRunning = false
  let dueAtMs = -Infinity
  const run = async (values: Arguments): Promise<void> => {
    let pauseMs = everyMs
    isRunning = true
    dueAtMs = Infinity
    try {
      await task(...values)
    } catch (error) {
      pauseMs = onError(error) ?? everyMs
    }
    isRunning = false
    dueAtMs = Math.min(dueAtMs, nowMs() + pauseMs)
  }
  return {
    runIfDue: (...values) => {
      if (!isRunning && nowMs() >= dueAtMs) void run(values)
    },
    makeDue: () => {
      dueAtMs = -Infinity
    },
  }
}

/** All callers within `freshMs` of a read share its result, or its failure. */
export function cachedFor<Value>(freshMs: number, nowMs: () => number, read: () => Promise<Value>): () => Promise<Value> {
  let last: { readonly atMs: number; readonly value: Promise<Value> } | undefined
  return async () => {
    if (!last || nowMs() - last.atMs >= freshMs) last = { atMs: nowMs(), value: read() }
    return last.value
  }
}

// Limits the number of concurrent tasks. The others wait in order.

export function createTurns(most: number): <T>(work: () => Promise<T>) => Promise<T> {
  const waiting: (() => void)[] = []
  let underWay = 0
  return async (work) => {
    if (underWay < most) underWay += 1
    else await new Promise<void>((resolve) => waiting.push(resolve))
    try {
      return await work()
    } finally {
      const next = waiting.shift()
      if (next) next()
      else underWay -= 1
    }
  }
}
