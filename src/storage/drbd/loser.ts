/** The fenced side of one DRBD resource: demote, verify, and never unlock (docs/protocol/freeze-mode.md). Pure. */
import { connectTo, type DrbdCommand, type NextStep } from './commands.ts'
import type { Connection, Resource } from './model.ts'

/** All that a fenced node may ever run: nothing here can thaw. */
export type LoserCommand = Extract<DrbdCommand, { kind: 'secondary-force' | 'connect' | 'disconnect-force' }>

export interface LoserView {
  /** As read a moment ago, and again after each command. */
  readonly resource: Resource
  /** Survivors that this node is to follow again (its un-fence was asked for, and its own workloads are killed). */
  readonly rejoining: ReadonlySet<string>
  /** Fenced peers that this node cut off while it survived them, and that may still be frozen Primaries. */
  readonly cutOff: ReadonlySet<string>
  /** Survivors that say of their replica that it is the newest, whatever this node has written alone. */
  readonly newest: ReadonlySet<string>
  /** As in the survivor's view; left out: none. */
  readonly tried?: ReadonlySet<string>
}

const isCut = (state: Connection['connectionState']): boolean => state === 'StandAlone' || state === 'Disconnecting'

/** The next step on a node that is fenced, or that boots into a fence. `done` means: read as Secondary, and nobody holds the device open. */
export function planLoser({ resource, rejoining, cutOff, newest, tried }: LoserView): NextStep<LoserCommand> {
  const { name, role } = resource
  // A reboot connects anew: the frozen Primary would be thawed, its write acknowledged, and then erased by what was written here since.
  const back = resource.connections.find(({ peer, connectionState }) => cutOff.has(peer) && !isCut(connectionState))
  if (back !== undefined) {
    const command: LoserCommand = { kind: 'disconnect-force', resource: name, peer: back.peer, peerNodeId: back.peerNodeId }
    return { kind: 'run', command, why: `${back.peer} is fenced as well, and must not come back half way` }
  }
  if (role === 'Primary') {
    return { kind: 'run', command: { kind: 'secondary-force', resource: name }, why: 'Primary on a fenced node' }
  }
  if (role !== 'Secondary') return { kind: 'wait', reason: `the role of ${name} is ${role}` }
  if (resource.forceIoFailures) return { kind: 'wait', reason: `${name} is Secondary, but somebody still holds it open: kill the openers` }
  const waiting = resource.connections.find(({ peer, connectionState }) => rejoining.has(peer) && connectionState === 'StandAlone')
  if (waiting !== undefined) {
    const { peer } = waiting
    // DRBD looks for its peers until it finds that both ends were written. Then it closes the connection, and waits for somebody who decides.
    const isGivingUp = newest.has(peer)
    const why = isGivingUp
      ? `${peer} went on, and what was written here alone is given up`
      : `Secondary here, and ${peer} is to be followed`
    return connectTo(name, waiting, why, { tried, isGivingUp })
  }
  return { kind: 'done', outcome: 'Secondary' }
}
