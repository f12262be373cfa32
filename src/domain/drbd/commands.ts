/** The few drbdsetup commands that roomfence ever runs. `primary --force` and `outdate` are not among them, on purpose. Pure. */

interface ToPeer {
  readonly resource: string
  readonly peer: string
  readonly peerNodeId: number
}

/**
 * - `disconnect-force`: go StandAlone without notifying the peer.
 * - `disconnect`: outdates this replica and lets the peer continue. Only a node that shuts down uses it.
 * - `take` / `release`: become Primary without writing, and Secondary again.
 * - `new-generation`: the same, and in between starts the data generation that a first write would. It also lifts every suspension.
 * - `connect` with `isGivingUp`: discards writes that only this replica has, even if they are newer.
 * - `unlock` / `relock`: set fencing to `dont-care` / `resource-and-stonith` on one connection.
 * - `resume-io`: thaws the whole resource. On a device that is not suspended it starts a new data generation, which can lose writes.
 * - `quorum-off` / `quorum-back`: turn DRBD's quorum off, and restore it.
 * - `quorum-policy`: sets `on-no-quorum` to `io-error`. While quorum is off, that fails no request, and a diskless writer starts every data generation.
 * - `promote-off` / `promote-on`: whether opening the device makes it Primary. If not, the open fails.
 * - `secondary-force`: demotes. It acknowledges the writes that are in flight, so the workloads must be paused first. Later writes fail.
 * - `copy-marked` / `copy-all`: overwrites the peer's marked blocks, or all of them, with those of this replica.
 * - `pause-resync` / `resume-resync`: whether this replica and that peer may resync each other. Writes are not affected.
 * - `get-gi`: prints the generation UUIDs towards this peer, and changes nothing.
 * - `reads-off` / `reads-on`: whether a node without a disk reads from this peer.
 * - `prefer-remote` / `prefer-local`: whether a replica reads from its UpToDate peers. Without one, it reads its own disk.
 */
export type DrbdCommand =
  | ({ readonly kind: 'disconnect-force' } & ToPeer)
  | ({ readonly kind: 'disconnect' } & ToPeer)
  | { readonly kind: 'take' | 'release' | 'quorum-policy' | 'promote-off' | 'promote-on'; readonly resource: string }
  | { readonly kind: 'prefer-remote' | 'prefer-local'; readonly resource: string; readonly minors: readonly number[] }
  | { readonly kind: 'new-generation'; readonly resource: string; readonly minors: readonly number[] }
  | ({ readonly kind: 'unlock' } & ToPeer)
  | ({ readonly kind: 'relock' } & ToPeer)
  | ({ readonly kind: 'connect'; readonly isGivingUp?: boolean } & ToPeer)
  | ({ readonly kind: 'copy-marked' | 'copy-all' | 'pause-resync' | 'resume-resync'; readonly volumes: readonly number[] } & ToPeer)
  | ({ readonly kind: 'get-gi'; readonly volume: number } & ToPeer)
  | ({ readonly kind: 'reads-off' | 'reads-on' } & ToPeer)
  | { readonly kind: 'resume-io'; readonly resource: string; readonly minor: number }
  | { readonly kind: 'quorum-off' | 'quorum-back'; readonly resource: string; readonly former: string }
  | { readonly kind: 'secondary-force'; readonly resource: string }

/** The arguments of drbdsetup. */
export function commandLine(command: DrbdCommand): readonly string[] {
  switch (command.kind) {
    case 'disconnect-force':
      return ['disconnect', command.resource, String(command.peerNodeId), '--force']
    case 'disconnect':
      return ['disconnect', command.resource, String(command.peerNodeId)]
    case 'take':
    case 'new-generation':
      return ['primary', command.resource]
    case 'release':
      return ['secondary', command.resource]
    case 'unlock':
      return ['net-options', command.resource, String(command.peerNodeId), '--fencing=dont-care']
    case 'relock':
      return ['net-options', command.resource, String(command.peerNodeId), '--fencing=resource-and-stonith']
    case 'connect':
      return ['connect', command.resource, String(command.peerNodeId), ...(command.isGivingUp === true ? ['--discard-my-data'] : [])]
    case 'copy-marked':
    case 'copy-all': {
      const line = ['invalidate-remote', command.resource, String(command.peerNodeId), String(command.volumes[0])]
      return command.kind === 'copy-all' ? line : [...line, '--reset-bitmap=no']
    }
    case 'pause-resync':
    case 'resume-resync':
      return [command.kind.replace('resync', 'sync'), command.resource, String(command.peerNodeId), String(command.volumes[0])]
    case 'get-gi':
      return ['get-gi', command.resource, String(command.peerNodeId), String(command.volume)]
    case 'reads-off':
    case 'reads-on':
      return [
        'net-options',
        command.resource,
        String(command.peerNodeId),
        `--allow-remote-read=${command.kind === 'reads-on' ? 'yes' : 'no'}`,
      ]
    case 'prefer-remote':
    case 'prefer-local':
      return ['disk-options', String(command.minors[0]), `--read-balancing=${command.kind}`]
    case 'resume-io':
      return ['resume-io', String(command.minor)]
    case 'quorum-off':
      return ['resource-options', command.resource, '--quorum=off']
    case 'quorum-back':
      return ['resource-options', command.resource, `--quorum=${command.former}`]
    case 'quorum-policy':
      return ['resource-options', command.resource, '--on-no-quorum=io-error']
    case 'promote-off':
    case 'promote-on':
      return ['resource-options', command.resource, `--auto-promote=${command.kind === 'promote-on' ? 'yes' : 'no'}`]
    case 'secondary-force':
    default:
      return ['secondary', '--force', command.resource]
  }
}

/** drbdsetup changes one volume per run. */
export function commandLines(command: DrbdCommand): readonly (readonly string[])[] {
  const { resource } = command
  if (command.kind === 'new-generation') {
    const renewals = command.minors.map((minor) => commandLine({ kind: 'resume-io', resource, minor }))
    return [commandLine(command), ...renewals, commandLine({ kind: 'release', resource })]
  }
  if ('minors' in command) return command.minors.map((minor) => commandLine({ ...command, minors: [minor] }))
  return 'volumes' in command ? command.volumes.map((volume) => commandLine({ ...command, volumes: [volume] })) : [commandLine(command)]
}

/** A planner names one step at a time, because the state is read again after each command. */
export type NextStep<Command extends DrbdCommand = DrbdCommand> =
  | {
      readonly kind: 'run'
      readonly command: Command
      readonly why: string
      /** The command only reconnects a peer, or lets a diskless one go, so the volume may be written meanwhile. */
      readonly isFree?: boolean
    }
  /** Nothing to do now; plan again when something changes, or at `untilMs`. */
  | {
      readonly kind: 'wait'
      readonly reason: string
      readonly untilMs?: number
      /** The wait may not end by itself, and `use-replica` ends it. */
      readonly mayNeedApproval?: true
    }
  /** Needs an operator. */
  | { readonly kind: 'blocked'; readonly reason: string; readonly nextStep: string; readonly mayNeedApproval?: true }
  | { readonly kind: 'done'; readonly outcome: string }

/** Whether the volume may be written on this node. */
export const isFree = (step: NextStep | undefined): boolean => step?.kind === 'done' || (step?.kind === 'run' && step.isFree === true)

export const awaitsApproval = (step: NextStep): boolean => 'mayNeedApproval' in step

export function setFencing(
  kind: 'unlock' | 'relock',
  resource: string,
  { peer, peerNodeId }: Omit<ToPeer, 'resource'>,
  why: string,
): Extract<NextStep, { kind: 'run' }> {
  return { kind: 'run', command: { kind, resource, peer, peerNodeId }, why }
}
