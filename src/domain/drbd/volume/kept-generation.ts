/**
 * Prevents and finds a replica that misses writes of its own data generation (docs/protocol/suspect-replicas.md, "A kept generation"). Pure.
 *
 * Unless `on-no-quorum` is `io-error`, a diskless writer starts no generation until a write has confirmed its last one. A replica that is
 * lost before that write returns without a resync.
 */
import type { ShownResource } from '../adapter/show.ts'
import type { NextStep } from '../commands.ts'
import { hasDisk, isDiskless, isDisklessPeer, type Resource } from '../model.ts'
import { isFreezing } from './freeze-mode.ts'
import { isWriting } from './old-generation.ts'
import type { SavedVolume } from './saved-volume.ts'

type Run = Extract<NextStep, { kind: 'run' }>

export interface GenerationView {
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly saved: Pick<SavedVolume, 'awaitingResync' | 'accused' | 'suspicion' | 'formerQuorum'>
}

/** Not just for a takeover, after which the agent turns quorum on again. */
const staysWithoutQuorum = ({ shown, saved }: GenerationView): boolean => shown?.quorum === 'off' && saved.formerQuorum === undefined

/**
 * With quorum on, the option would fail the writes that DRBD now suspends. So it is no setting of LINSTOR, whose satellites can get it
 * before `quorum off`. An adjust that turns quorum on resets it in the same command.
 */
export function planQuorumPolicy(view: GenerationView): Run | undefined {
  const { resource, shown } = view
  if (shown?.onNoQuorum !== 'suspend-io' || !staysWithoutQuorum(view)) return undefined
  if (resource.role !== 'Primary' || !isDiskless(resource) || !isWriting(resource)) return undefined
  // A migration's commands must not wait for this one, and its end brings another adjust.
  if (shown.connections.some(({ allowTwoPrimaries }) => allowTwoPrimaries)) return undefined
  const command = { kind: 'quorum-policy', resource: resource.name } as const
  return { kind: 'run', command, why: 'DRBD could otherwise omit the resync of a replica that is lost while the writer is idle' }
}

/**
 * Asks DRBD once, while a fenced replica is away. Without a bitmap UUID for it, or with the current one, no generation has started
 * since. The usual volume needs no command: its writer has the option, and one of two replicas also sees that no resync follows
 * (accusations.ts).
 * @param checked the peers that it has asked about since they began to miss writes
 */
export function planGenerationCheck(
  view: GenerationView,
  checked: ReadonlySet<string> | undefined,
  isFenced: (peer: string) => boolean,
): Run | undefined {
  const { resource, shown, saved } = view
  const { awaitingResync, accused, suspicion } = saved
  if (awaitingResync === undefined || suspicion !== undefined || !hasDisk(resource, 'UpToDate')) return undefined
  const replicas = resource.connections.filter((one) => !isDisklessPeer(one))
  const clients = resource.connections.filter((one) => isDisklessPeer(one) && !isFenced(one.peer))
  const isUsual = staysWithoutQuorum(view) && clients.some((one) => isFreezing(shown, one))
  if (replicas.length < 2 && (isUsual || clients.length === 0 || resource.role === 'Primary')) return undefined
  for (const { peer, peerNodeId, connectionState, volumes } of replicas) {
    const marked = volumes.find(({ outOfSyncKib = 0 }) => outOfSyncKib > 0)
    const isKeptOut = isFenced(peer) && connectionState === 'StandAlone'
    if (!marked || !isKeptOut || !awaitingResync.has(peer) || accused?.has(peer) || checked?.has(peer)) continue
    const command = { kind: 'get-gi', resource: resource.name, peer, peerNodeId, volume: marked.volume } as const
    return { kind: 'run', command, why: `${peer} has missed writes` }
  }
  return undefined
}

/** @param output of `drbdsetup get-gi`, which begins with the current UUID and the bitmap UUID. Their last digit includes a role. */
export const isKeptGeneration = (output: string): boolean => /^([\dA-F]{15})[\dA-F]:(?:0{16}|\1[\dA-F]):/.test(output)
