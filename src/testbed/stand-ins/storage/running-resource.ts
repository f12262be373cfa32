/** The state of a running replica, and the path of a write. */
import { randomBytes } from 'node:crypto'
import type { Opener, WriteResult } from './device.ts'
import type { PeerConnection } from './peer-connection.ts'
import type { Replica } from './replica.ts'
import { type Generation, isQuorate, type ResourceConfig, type ResourceState } from './state.ts'
import type { createPendingWrites, createQuestion, PendingWrite } from './writes.ts'

export interface RunningResource {
  readonly config: ResourceConfig
  readonly replica: Replica
  readonly connection: PeerConnection
  readonly writes: ReturnType<typeof createPendingWrites>
  readonly openers: Set<Opener>
  readonly promotion: ReturnType<typeof createQuestion>
  readonly bye: ReturnType<typeof createQuestion>
  readonly changed: (before: ResourceState, after: ResourceState) => void
  tieBreaker?: PeerConnection
  /** It lost the Primary, and stays Consistent until the tie-breaker answers or times out. */
  isAsking?: boolean
  state: ResourceState
  generation: Generation
  wasPrimaryAtCrash: boolean
  /** Set by `--discard-my-data`. */
  isDiscarding: boolean
  isAutoPromoted: boolean
  isNewGenerationDue: boolean
  /** The content that was last sent to a resyncing peer holds the writes up to this one. */
  copiedSequence: number
  isLeaving: 'no' | 'peerOutdated' | 'peerGone'
}

const newGenerationId = (): string => randomBytes(8).toString('hex').toUpperCase()

export const save = (resource: RunningResource): void => {
  const disk = resource.state.disk === 'Consistent' ? 'UpToDate' : resource.state.disk
  const isPeerOutdated = resource.state.peerDisk === 'Outdated'
  resource.replica.save({
    disk,
    generation: resource.generation,
    primary: resource.state.role === 'Primary',
    peerOutdated: isPeerOutdated,
    outOfSyncWrites: resource.state.outOfSyncWrites,
    isUnlocked: resource.config.freeze && resource.state.fencing === 'dont-care',
  })
}
/** What the peer shows of this end, and of the node without a disk where this end is its relay. */
export const sendState = ({ connection, state: { role, disk, third } }: RunningResource): void =>
  connection.send({ type: 'state', role, disk, ...(third?.isServed === true ? { third } : {}) })

export const change = (resource: RunningResource, next: Partial<ResourceState>): void => {
  const before = resource.state
  resource.state = { ...resource.state, ...next, openers: resource.openers.size, pendingWrites: resource.writes.size() }
  const { role, disk } = resource.state
  const hasQuorum = isQuorate(resource.state)
  if (hasQuorum !== before.hasQuorum) resource.state = { ...resource.state, hasQuorum }
  if (role !== before.role || disk !== before.disk || hasQuorum !== before.hasQuorum || next.third)
    resource.tieBreaker?.send({ type: 'vote', role, disk, hasQuorum })
  if (
    before.role !== resource.state.role ||
    before.disk !== resource.state.disk ||
    before.peerDisk !== resource.state.peerDisk ||
    before.fencing !== resource.state.fencing ||
    (before.outOfSyncWrites === 0) !== (resource.state.outOfSyncWrites === 0)
  ) {
    save(resource)
  }
  const isOther = before.role !== resource.state.role || before.disk !== resource.state.disk || before.third !== resource.state.third
  if (resource.connection.isJoined() && isOther) sendState(resource)
  resource.changed(before, resource.state)
}

export const startNewGeneration = (resource: RunningResource): void => {
  resource.isNewGenerationDue = false
  const history = [resource.generation.current, ...resource.generation.history].slice(0, 16)
  resource.generation = {
    current: newGenerationId(),
    bitmap: resource.generation.bitmap === '' ? resource.generation.current : resource.generation.bitmap,
    history,
  }
  save(resource)
}
/** Ends the writes that only this disk has; they count as out of sync from now on. */
export const completeUnconfirmed = (resource: RunningResource, result: WriteResult): void => {
  const ended = resource.writes.takeUnconfirmed()
  if (ended.length > 0) change(resource, { outOfSyncWrites: resource.state.outOfSyncWrites + ended.length })
  for (const write of ended) write.answer(result)
}
export const submitHanging = (resource: RunningResource): void => {
  for (const write of resource.writes.takeHanging()) submit(resource, write)
}
/** Completes the writes that waited, unless I/O is still suspended. */
export function continueWrites(resource: RunningResource): void {
  const { role, suspendedFencing, hasQuorum } = resource.state
  if (role !== 'Primary' || suspendedFencing || !hasQuorum) return
  if (!resource.connection.isJoined() && resource.writes.size() > 0) {
    if (resource.isNewGenerationDue) startNewGeneration(resource)
    completeUnconfirmed(resource, 'ok')
  }
  submitHanging(resource)
}
/** In freeze mode DRBD waits for an absent tie-breaker as it does for a replica. */
export const missesTieBreaker = ({ tieBreaker, state: { third } }: RunningResource): boolean =>
  tieBreaker !== undefined && third?.connection !== 'Connected' && third?.fencing === 'resource-and-stonith'
export const failHanging = (resource: RunningResource): void => {
  for (const write of resource.writes.takeHanging()) write.answer('EIO')
}
export const confirmUpTo = (resource: RunningResource, sequence: number): void => {
  resource.writes.confirmUpTo(sequence)
  change(resource, {})
}

export function submit(resource: RunningResource, pending: PendingWrite): void {
  if (resource.state.forceIoFailures || resource.state.role !== 'Primary') {
    pending.answer('EIO')
    return
  }
  if (resource.state.suspendedFencing || !resource.state.hasQuorum || resource.state.replication === 'SyncTarget') {
    resource.writes.hold(pending)
    change(resource, {})
    return
  }
  if (resource.state.disk !== 'UpToDate') {
    pending.answer('EIO')
    return
  }
  if (resource.connection.isJoined()) {
    resource.replica.append(pending.line, 'local')
    const sequence = resource.writes.begin(pending)
    resource.connection.send({ type: 'write', sequence, line: pending.line })
    change(resource, { writtenWrites: resource.state.writtenWrites + 1, sentWrites: resource.state.sentWrites + 1 })
    return
  }
  if (resource.isNewGenerationDue) startNewGeneration(resource)
  resource.replica.append(pending.line, 'local')
  change(resource, { writtenWrites: resource.state.writtenWrites + 1, outOfSyncWrites: resource.state.outOfSyncWrites + 1 })
  pending.answer('ok')
}
