/** Tells the protocol when packets for this agent were dropped on its own host: then others may only seem silent. Adapter shell. */
import type { Input } from '../../protocol/state.ts'

export interface Deafness {
  /** Asked often. */
  readonly review: () => void
}

/** @param dropped counts up */
export function createDeafness(dropped: () => number, feed: (input: Input) => void): Deafness {
  let known = 0
  return {
    review: () => {
      const count = dropped()
      if (count > known) feed({ kind: 'dropped' })
      known = count
    },
  }
}
