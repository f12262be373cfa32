/** The few drbdsetup commands that roomfence ever runs. `primary --force` and `outdate` are not among them, on purpose. Pure. */

interface ToPeer {
  readonly resource: string
  readonly peer: string
  readonly peerNodeId: number
}

/**
 * - `disconnect-force`: StandAlone without a message to the peer.
 * - `disconnect`: the plain one. On a healthy network it outdates *us* and lets the other side write on: for a node that leaves, and for nobody else.
 * - `take` / `release`: Primary for a moment, without a write, and Secondary again.
 * - `connect` that gives up: what was written here alone is thrown away, also where it is newer (seen in DRBD's source, from protocol 121 on).
 * - `unlock` / `relock`: fencing `dont-care` / `resource-and-stonith` on one connection.
 * - `resume-io`: thaws the resource of this minor; on real DRBD it also bumps the UUID of a device that is not suspended, which is how data was lost.
 * - `quorum-off` / `quorum-back`: DRBD's own quorum on the resource, off and as it was.
 * - `secondary-force`: demotes, failing the hanging writes of whoever still has the device open.
 */
export type DrbdCommand =
  | ({ readonly kind: 'disconnect-force' } & ToPeer)
  | ({ readonly kind: 'disconnect' } & ToPeer)
  | { readonly kind: 'take' | 'release'; readonly resource: string }
  | ({ readonly kind: 'unlock' } & ToPeer)
  | ({ readonly kind: 'relock' } & ToPeer)
  | ({ readonly kind: 'connect'; readonly isGivingUp?: boolean } & ToPeer)
  | { readonly kind: 'resume-io'; readonly resource: string; readonly minor: number }
  | { readonly kind: 'quorum-off' | 'quorum-back'; readonly resource: string; readonly former: string }
  | { readonly kind: 'secondary-force'; readonly resource: string }

/** What comes after the program's name. */
export function commandLine(command: DrbdCommand): readonly string[] {
  switch (command.kind) {
    case 'disconnect-force':
      return ['disconnect', command.resource, String(command.peerNodeId), '--force']
    case 'disconnect':
      return ['disconnect', command.resource, String(command.peerNodeId)]
    case 'take':
      return ['primary', command.resource]
    case 'release':
      return ['secondary', command.resource]
    case 'unlock':
      return ['net-options', command.resource, String(command.peerNodeId), '--fencing=dont-care']
    case 'relock':
      return ['net-options', command.resource, String(command.peerNodeId), '--fencing=resource-and-stonith']
    case 'connect':
      return ['connect', command.resource, String(command.peerNodeId), ...(command.isGivingUp === true ? ['--discard-my-data'] : [])]
    case 'resume-io':
      return ['resume-io', String(command.minor)]
    case 'quorum-off':
      return ['resource-options', command.resource, '--quorum=off']
    case 'quorum-back':
      return ['resource-options', command.resource, `--quorum=${command.former}`]
    case 'secondary-force':
    default:
      return ['secondary', '--force', command.resource]
  }
}

/** The answer of a planner: one thing at a time, for the state is read again after each command. */
export type NextStep<Command extends DrbdCommand = DrbdCommand> =
  | {
      readonly kind: 'run'
      readonly command: Command
      readonly why: string
      /** It only lets a peer back in: whoever opens the volume here may write meanwhile. */
      readonly isFree?: boolean
    }
  /** Nothing to do now; plan again when something changes, or at `untilMs`. */
  | { readonly kind: 'wait'; readonly reason: string; readonly untilMs?: number }
  /** Will not become right by itself. */
  | { readonly kind: 'blocked'; readonly reason: string; readonly nextStep: string }
  | { readonly kind: 'done'; readonly outcome: string }

/** Nothing keeps anybody from writing here. */
export const isFree = (step: NextStep | undefined): boolean => step?.kind === 'done' || (step?.kind === 'run' && step.isFree === true)

/**
 * DRBD goes on looking for a peer by itself: where it has closed the connection at once, it would do so again.
 *
 * @param tried as in the survivor's view
 */
export function connectTo(
  resource: string,
  { peer, peerNodeId }: Omit<ToPeer, 'resource'>,
  why: string,
  { tried, isGivingUp = false }: { readonly tried?: ReadonlySet<string> | undefined; readonly isGivingUp?: boolean },
): NextStep<Extract<DrbdCommand, { kind: 'connect' }>> {
  if (tried?.has(peer) !== true) return { kind: 'run', command: { kind: 'connect', resource, peer, peerNodeId, isGivingUp }, why }
  const reason = `DRBD keeps ${peer} apart: both replicas were written alone, and one of them must give that up (docs/operations.md, "A split brain")`
  return { kind: 'wait', reason }
}
