/** How commands and readings change the persisted state of replicas. Pure. */
import { isKilling } from '../../../consensus/protocol/running.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { DrbdCommand } from '../commands.ts'
import { type FrozenWriter, frozenWriter } from '../frozen-writers.ts'
import { distrust, isSameMemory, isTrusted, type Reading, remember } from '../memory.ts'
import { isDetached, isSameData, named, type Resource } from '../model.ts'
import { lacksWrites, mayNeedReconnect } from '../skipped.ts'
import { readAtMsOf, type SnapshotPart } from '../snapshot.ts'
import type { Approval, KeptReplicas } from './stored-replicas.ts'

/** For a node that kills its workloads for a fence. Its completed takeovers stay valid: see saved-verdicts.ts. */
export const distrustAll = (kept: KeptReplicas): KeptReplicas => ({
  ...kept,
  memory: new Map([...kept.memory].map(([name, peers]) => [name, distrust(peers)])),
  approved: new Map(),
})

/**
 * Whether a reading may restore that trust. A node that consents to its fence still votes, but its peers are about to continue without it.
 * @param hasCaughtUp see `ReturningReplicas`
 */
export const mayTrustReplica = (state: State, hasCaughtUp: boolean): boolean =>
  (state.epoch.own?.standing === 'voting' || hasCaughtUp) && !isKilling(state)

/** Excludes a resource that is just coming up, which briefly has neither disk nor connection. */
const hasLostDisk = (resource: Resource): boolean =>
  isDetached(resource) && resource.connections.some(({ connectionState }) => connectionState !== 'StandAlone')

/** Forgets a replica whose disk failed, because its replacement may be synced from a stale peer. Returns `kept` itself if nothing changes. */
export function withoutLostDisks(kept: KeptReplicas, resources: readonly Resource[]): KeptReplicas {
  const isKnown = (name: string): boolean =>
    kept.verdicts.has(name) || kept.approved.has(name) || [...(kept.memory.get(name)?.values() ?? [])].some(isTrusted)
  const lost = new Set(resources.filter((resource) => hasLostDisk(resource) && isKnown(resource.name)).map(({ name }) => name))
  if (lost.size === 0) return kept
  const left = <T>(map: ReadonlyMap<string, T>): ReadonlyMap<string, T> => new Map([...map].filter(([name]) => !lost.has(name)))
  const memory = new Map([...kept.memory].map(([name, peers]) => [name, lost.has(name) ? distrust(peers) : peers]))
  return { ...kept, memory, verdicts: left(kept.verdicts), approved: left(kept.approved) }
}

/** What must be on disk before a command runs, so that the next agent can undo it. */
export function marksBefore(
  { touched, unlocked, quorum, taken, left }: KeptReplicas,
  command: DrbdCommand,
): Partial<KeptReplicas> | undefined {
  const { resource } = command
  if (command.kind === 'quorum-off') return { quorum: new Map(quorum).set(resource, command.former) }
  if (command.kind === 'take') return { taken: new Set(taken).add(resource) }
  if (command.kind === 'disconnect') return { left: withPeer(left, resource, command.peer) }
  if (command.kind !== 'disconnect-force' && command.kind !== 'unlock') return undefined
  const { peer } = command
  const isKnown = touched.get(resource)?.has(peer) === true && (command.kind !== 'unlock' || unlocked.get(resource)?.has(peer) === true)
  if (isKnown) return undefined
  return {
    touched: withPeer(touched, resource, peer),
    ...(command.kind === 'unlock' ? { unlocked: withPeer(unlocked, resource, peer) } : {}),
  }
}

export function marksAfter(
  { memory, touched, unlocked, quorum, taken, left }: KeptReplicas,
  command: DrbdCommand,
): Partial<KeptReplicas> | undefined {
  const { resource } = command
  // DRBD itself now records that the replica is incomplete.
  if (command.kind === 'invalidate') return { memory: withoutOwnGaps(memory, resource) }
  if (command.kind === 'quorum-back') return { quorum: new Map([...quorum].filter(([name]) => name !== resource)) }
  if (command.kind === 'release') return { taken: new Set([...taken].filter((name) => name !== resource)) }
  if (command.kind === 'connect') return left.has(resource) ? { left: withoutPeer(left, resource, command.peer) } : undefined
  if (command.kind !== 'relock') return undefined
  return { touched: withoutPeer(touched, resource, command.peer), unlocked: withoutPeer(unlocked, resource, command.peer) }
}

/**
 * Drops the marks of peers that are back, and of diskless peers that were removed deliberately, because those may be added again with a
 * disk. @param memory after a reading
 */
export function marksAfterReading(
  kept: KeptReplicas,
  memory: KeptReplicas['memory'],
  isUnfenced: (peer: string) => boolean,
): Partial<KeptReplicas> | undefined {
  let { touched, unlocked } = kept
  for (const [resource, peers] of kept.touched)
    for (const peer of peers) {
      const known = memory.get(resource)?.get(peer)
      const isRemoved = kept.memory.get(resource)?.get(peer)?.isClient === true && memory.get(resource)?.has(peer) === false
      const isUnlocked = unlocked.get(resource)?.has(peer) === true
      const isBack = known !== undefined && known.lostAtMs === undefined && isUnfenced(peer) && !mayNeedReconnect(known)
      if (isUnlocked ? !isRemoved : !isBack) continue
      touched = withoutPeer(touched, resource, peer)
      unlocked = withoutPeer(unlocked, resource, peer)
    }
  return touched === kept.touched ? undefined : { touched, unlocked }
}

function withoutOwnGaps(memory: KeptReplicas['memory'], resource: string): KeptReplicas['memory'] {
  const peers = [...(memory.get(resource) ?? [])]
  return new Map(memory).set(
    resource,
    new Map(peers.map(([peer, known]) => [peer, { ...known, gap: lacksWrites(known) ? undefined : known.gap, hasDiverged: undefined }])),
  )
}

/** An operator accepts the replica as it is, including the writes that DRBD skipped. */
export const marksOfApproval = ({ approved, memory }: KeptReplicas, resource: string, approval: Approval): Partial<KeptReplicas> => ({
  // An approval ends with its fences, so one without any must not be stored.
  approved: approval.fences.size === 0 ? approved : new Map(approved).set(resource, approval),
  memory: withoutOwnGaps(memory, resource),
})

type Peers = ReadonlyMap<string, ReadonlySet<string>>

const withPeer = (peers: Peers, resource: string, peer: string): Peers =>
  new Map(peers).set(resource, new Set([...(peers.get(resource) ?? []), peer]))

const withoutPeer = (peers: Peers, resource: string, peer: string): Peers =>
  new Map(peers).set(resource, new Set([...(peers.get(resource) ?? [])].filter((one) => one !== peer)))

/** The frozen writers after one more reading. Returns `kept.frozen` itself if nothing changes. */
export function frozenAfterReading(
  { frozen, memory }: KeptReplicas,
  { resources, shown, usermodeHelper, isPart }: SnapshotPart,
  mayContinueWithout: (resource: string, peer: string) => boolean,
): KeptReplicas['frozen'] {
  const changes = new Map<string, FrozenWriter | undefined>()
  if (!isPart) for (const name of frozen.keys()) if (!named(resources, name)) changes.set(name, undefined)
  for (const resource of resources) {
    const { name, role, connections } = resource
    if (!frozen.has(name) && (role !== 'Primary' || connections.every(({ connectionState }) => connectionState === 'Connected'))) continue
    const writer = frozenWriter(frozen.get(name), {
      resource,
      shown: named(shown, name),
      usermodeHelper,
      memory: memory.get(name),
      mayContinueWithout: (peer) => mayContinueWithout(name, peer),
    })
    if (!isSameData(writer, frozen.get(name))) changes.set(name, writer)
  }
  if (changes.size === 0) return frozen
  const next = new Map(frozen)
  for (const [name, writer] of changes) {
    if (writer) next.set(name, writer)
    else next.delete(name)
  }
  return next
}

export type ReadingOf = (resource: Resource) => Omit<Reading, 'resource' | 'readAtMs'>

/** The memory after one more reading. @param seen resources that this process has read before. If one is gone, it was deleted deliberately. */
export function afterReading(
  memory: KeptReplicas['memory'],
  snapshot: SnapshotPart,
  seen: ReadonlySet<string>,
  readingOf: ReadingOf,
): { readonly memory: KeptReplicas['memory']; readonly isWriteRequired: boolean } {
  const next = new Map(memory)
  if (!snapshot.isPart) for (const name of memory.keys()) if (seen.has(name) && !named(snapshot.resources, name)) next.delete(name)
  let isWriteRequired = next.size !== memory.size
  for (const resource of snapshot.resources) {
    const before = memory.get(resource.name) ?? new Map()
    const shown = named(snapshot.shown, resource.name)
    const after = remember(before, { resource, shown, readAtMs: readAtMsOf(snapshot, resource.name), ...readingOf(resource) })
    next.set(resource.name, after)
    isWriteRequired ||= !isSameMemory(before, after)
  }
  return { memory: next, isWriteRequired }
}
