/** One running replica: its device, and the operations of drbdsetup. */
import type { Resource } from './device.ts'
import { createPeerConnection, type PeerConnection } from './peer-connection.ts'
import { joined, losePeer, receive, side } from './peering.ts'
import type { Replica } from './replica.ts'
import {
  change,
  completeUnconfirmed,
  failHanging,
  type RunningResource,
  save,
  startNewGeneration,
  submit,
  continueWrites,
  missesTieBreaker,
} from './running-resource.ts'
import { promotionRefusal, quorumAtBoot, type Refusal, type ResourceConfig, type ResourceState, type ThirdEnd } from './state.ts'
import { awaitTieBreaker, setTieBreaker } from './tie-breaker-link.ts'
import { createPendingWrites, createQuestion } from './writes.ts'

/** In freeze mode a replica does not claim to be UpToDate before it has met its peer, unless it was unlocked when the power went. */
function stateAtBoot(config: ResourceConfig, booted: ReturnType<Replica['metadata']>): ResourceState {
  return {
    role: 'Secondary',
    disk: config.freeze && booted.disk === 'UpToDate' && !booted.peerOutdated && !booted.isUnlocked ? 'Consistent' : booted.disk,
    suspendedFencing: false,
    ...quorumAtBoot(config),
    forceIoFailures: false,
    connection: 'StandAlone',
    peerRole: 'Unknown',
    peerDisk: booted.peerOutdated ? 'Outdated' : 'DUnknown',
    replication: 'Off',
    pathEstablished: false,
    fencing: config.freeze ? 'resource-and-stonith' : 'dont-care',
    openers: 0,
    pendingWrites: 0,
    outOfSyncWrites: booted.outOfSyncWrites,
    writtenWrites: 0,
    sentWrites: 0,
    receivedWrites: 0,
    ...(config.third === undefined ? {} : { third: thirdAtBoot(config) }),
  }
}

export const thirdAtBoot = ({ freeze }: ResourceConfig): ThirdEnd => ({
  connection: 'Connecting',
  disk: 'DUnknown',
  isWriter: false,
  isServed: false,
  fencing: freeze ? 'resource-and-stonith' : 'dont-care',
})

const promote = async (resource: RunningResource, force: boolean): Promise<Refusal | undefined> => {
  if (resource.state.role === 'Primary') return undefined
  const isForced = force && resource.state.disk !== 'UpToDate'
  const refusal = promotionRefusal(resource.state, resource.config.allowTwoPrimaries)
  if (refusal !== undefined && !isForced) return refusal
  if (missesTieBreaker(resource) && !isForced) return { code: -7, text: 'Refusing to be Primary while peer is not outdated' }
  if (resource.connection.isJoined() && !(await resource.promotion.ask(() => resource.connection.send({ type: 'promote' })))) {
    if (resource.connection.isJoined()) return { code: -1, text: 'Multiple primaries not allowed by config' }
    const later = promotionRefusal(resource.state, resource.config.allowTwoPrimaries)
    if (later !== undefined) return later
  }
  resource.isNewGenerationDue = !resource.connection.isJoined()
  change(resource, { role: 'Primary', disk: 'UpToDate', ...(isForced && !resource.connection.isJoined() && { peerDisk: 'Outdated' }) })
  if (isForced) startNewGeneration(resource)
  return undefined
}

const demoteAfterClose = (resource: RunningResource): void => {
  if (resource.state.role === 'Primary' && resource.isAutoPromoted && !resource.state.suspendedFencing)
    change(resource, { role: 'Secondary' })
}

const deviceOf = (resource: RunningResource): Pick<Resource, 'open' | 'close' | 'write' | 'read' | 'promote' | 'demote' | 'resumeIo'> => ({
  async open(opener) {
    const wasPrimary = resource.state.role === 'Primary'
    const refusal = await promote(resource, false)
    if (refusal !== undefined) return refusal
    if (!wasPrimary) resource.isAutoPromoted = true
    resource.openers.add(opener)
    change(resource, {})
    return undefined
  },
  close(opener) {
    if (!resource.openers.delete(opener)) return
    change(resource, resource.openers.size === 0 ? { forceIoFailures: false } : {})
    if (resource.openers.size === 0) demoteAfterClose(resource)
  },
  write: (line, answer) => submit(resource, { line, answer }),
  read: () => resource.replica.content(),
  async promote(force) {
    const refusal = await promote(resource, force)
    if (refusal === undefined) resource.isAutoPromoted = false
    return refusal
  },
  demote(force) {
    if (resource.openers.size > 0 && !force) return { code: -12, text: 'Device is held open by someone' }
    change(resource, { role: 'Secondary', forceIoFailures: resource.openers.size > 0 })
    completeUnconfirmed(resource, 'EIO')
    failHanging(resource)
    return undefined
  },
  resumeIo() {
    // As recorded: without effect on a Secondary; a Primary without its peer starts a new generation even when it was not frozen.
    if (resource.state.role !== 'Primary') return
    if (!resource.connection.isJoined()) startNewGeneration(resource)
    change(resource, { suspendedFencing: false })
    continueWrites(resource)
  },
})

const connectionOf = (
  resource: RunningResource,
): Pick<Resource, 'outdate' | 'setQuorum' | 'setFencing' | 'connect' | 'disconnect' | 'setThird'> => ({
  outdate() {
    if (resource.state.role === 'Primary' || resource.connection.isJoined())
      return { code: -10, text: 'State change was refused by peer node' }
    change(resource, { disk: 'Outdated' })
    return undefined
  },
  setQuorum(quorum) {
    change(resource, { quorum })
    continueWrites(resource)
  },
  setFencing(fencing) {
    change(resource, { fencing })
  },
  setThird(end) {
    const { third } = resource.state
    if (resource.tieBreaker && end.connection !== undefined) setTieBreaker(resource, end.connection)
    else if (third !== undefined) change(resource, { third: { ...third, ...end } })
  },
  connect(discard) {
    if (resource.state.connection !== 'StandAlone') return { code: 125, text: 'Device has a net-config (use disconnect first)' }
    // A later connect without it does not take it back.
    resource.isDiscarding ||= discard
    change(resource, { connection: 'Unconnected' })
    change(resource, { connection: 'Connecting' })
    resource.connection.start()
    return undefined
  },
  async disconnect(force) {
    if (resource.state.connection === 'StandAlone') return
    const isGraceful =
      !force &&
      resource.connection.isJoined() &&
      (await resource.bye.ask(() => resource.connection.send({ type: 'bye', outdateYourself: resource.state.role === 'Primary' })))
    const wasJoined = resource.connection.isJoined()
    const peerWasPrimary = resource.state.peerRole === 'Primary'
    resource.connection.stop()
    if (isGraceful && resource.state.role === 'Secondary' && peerWasPrimary) change(resource, { disk: 'Outdated' })
    if (wasJoined) {
      change(resource, { connection: 'Disconnecting' })
      losePeer(resource, 'StandAlone', isGraceful && resource.state.role === 'Primary' ? 'Outdated' : 'DUnknown')
    } else change(resource, { connection: 'StandAlone' })
  },
})

/** Brings a replica up as at boot. */
export function bringUp(
  config: ResourceConfig,
  replica: Replica,
  changed: (before: ResourceState, after: ResourceState) => void,
): Resource {
  const booted = replica.metadata()
  const connection: PeerConnection = createPeerConnection(config, {
    side: () => side(resource),
    joined: (peer) => joined(resource, peer),
    message: (message) => receive(resource, message),
    lost(reason) {
      const leaving = resource.isLeaving
      resource.isLeaving = 'no'
      if (leaving === 'no') losePeer(resource, reason)
      else losePeer(resource, 'TearDown', leaving === 'peerOutdated' ? 'Outdated' : 'DUnknown')
    },
  })
  const resource: RunningResource = {
    config,
    replica,
    connection,
    changed,
    writes: createPendingWrites(),
    openers: new Set(),
    // A silent peer is lost before this ends.
    promotion: createQuestion(config.pingIntMs + 2 * config.pingTimeoutMs),
    bye: createQuestion(config.pingTimeoutMs),
    state: stateAtBoot(config, booted),
    generation: booted.generation,
    wasPrimaryAtCrash: booted.primary,
    isDiscarding: false,
    isAutoPromoted: false,
    isNewGenerationDue: true,
    copiedSequence: 0,
    isLeaving: 'no',
  }
  // The next loss of power is judged by the options that are in force now.
  if (booted.isUnlocked) save(resource)
  if (config.third?.isTieBreaker === true) resource.tieBreaker = awaitTieBreaker(resource)
  return {
    config,
    connection,
    tieBreaker: resource.tieBreaker,
    state: () => resource.state,
    openers: () => [...resource.openers],
    ...deviceOf(resource),
    ...connectionOf(resource),
  }
}
