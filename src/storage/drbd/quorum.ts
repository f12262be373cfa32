/** DRBD's own quorum, where it is on: taken off for a takeover, and put back when all are there again (docs/protocol/freeze-mode.md). Pure. */
import type { NextStep } from './commands.ts'
import { isGivenUp } from './connections.ts'
import { isConnectedUpToDate, isDisklessPeer } from './model.ts'
import type { SurvivorView } from './survivor-view.ts'

/**
 * A survivor without quorum is not free to be written: DRBD refuses to promote it, or fails its writes. It has to be off before I/O is resumed, or the
 * guest gets errors. Undefined where quorum is no matter.
 */
export function planWithoutQuorum(view: SurvivorView): NextStep | undefined {
  const { resource, shown, fenced } = view
  const { name, volumes, suspended, connections } = resource
  if (volumes.every(({ hasQuorum }) => hasQuorum) && !suspended.quorum) return undefined
  const missing = connections.find(
    ({ peer, connectionState }) => connectionState !== 'Connected' && !fenced.has(peer) && !isGivenUp(view, peer),
  )
  if (missing !== undefined)
    return {
      kind: 'blocked',
      reason: `DRBD has no quorum for ${name}, and ${missing.peer} is away without being fenced: it may be on the side that has one`,
      nextStep: `bring ${missing.peer} back, or have it fenced`,
    }
  if (shown?.quorum === undefined) return { kind: 'wait', reason: `DRBD has no quorum for ${name}, and its quorum option is not known yet` }
  if (shown.quorum === 'off') return { kind: 'wait', reason: `quorum is off for ${name}, and DRBD does not say so yet` }
  const command = { kind: 'quorum-off', resource: name, former: shown.quorum } as const
  return { kind: 'run', command, why: 'every voter that is missing is fenced: roomfence arbitrates here' }
}

/** Last of all, or a voter that is still on its way would count as missing. Undefined where there is nothing to put back, or not yet. */
export function planQuorumBack({ resource, formerQuorum }: SurvivorView): NextStep | undefined {
  const isWhole = resource.connections.every((one) =>
    isDisklessPeer(one) ? one.connectionState === 'Connected' : isConnectedUpToDate(one),
  )
  if (formerQuorum === undefined || !isWhole) return undefined
  const command = { kind: 'quorum-back', resource: resource.name, former: formerQuorum } as const
  return { kind: 'run', command, why: 'every voter is connected and UpToDate again' }
}
