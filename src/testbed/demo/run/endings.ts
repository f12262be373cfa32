/** Cleanup actions, run in reverse order. */
export interface Endings {
  /** Runs at once if the cleanup has already happened. */
  readonly add: (end: () => Promise<void>) => void
  readonly run: () => Promise<void>
}

export function createEndings(): Endings {
  const open: (() => Promise<void>)[] = []
  let isOver = false
  return {
    add: (end) => {
      if (isOver) void end()
      else open.push(end)
    },
    run: async () => {
      isOver = true
      for (let end = open.pop(); end !== undefined; end = open.pop()) await end()
    },
  }
}
