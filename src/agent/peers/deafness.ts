/** Reports packets that this host dropped, because peers may then only appear silent. Adapter shell. */
import type { Input } from '../../protocol/state.ts'

export interface Deafness {
  /** Called frequently. */
  readonly review: () => void
}

/** @param dropped a counter */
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
