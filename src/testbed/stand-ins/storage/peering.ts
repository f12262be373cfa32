/** Handles a replica's connection to its peer: handshake, messages and loss. */
import type { PeerMessage } from './peer-connection.ts'
import {
  change,
  completeUnconfirmed,
  confirmUpTo,
  failHanging,
  type RunningResource,
  save,
  continueWrites,
  missesTieBreaker,
  submitHanging,
  sendState,
} from './running-resource.ts'
import { type HandshakeSide, judgeHandshake, type ResourceState, type ThirdEnd } from './state.ts'

export const side = (resource: RunningResource): HandshakeSide => ({
  generation: resource.generation,
  role: resource.state.role,
  disk: resource.state.disk,
  suspended: resource.state.suspendedFencing || !resource.state.hasQuorum,
  crashedPrimary: resource.wasPrimaryAtCrash,
  outOfSyncWrites: resource.state.outOfSyncWrites,
  ...resource.replica.digest(),
  discardMyData: resource.isDiscarding,
})

/** The diskless node is lost with its relay. */
const thirdWithout = ({ state: { third }, tieBreaker }: RunningResource): Pick<ResourceState, 'third'> =>
  !tieBreaker && third?.isServed === false && third.connection === 'Connected'
    ? { third: { ...third, connection: 'Connecting', disk: 'DUnknown', isWriter: false } }
    : {}

/** Everything that a lost peer means, in one state change: DRBD freezes a Primary in the same step in which it drops the connection. */
export const losePeer = (
  resource: RunningResource,
  connection: ResourceState['connection'],
  peerDisk: ResourceState['peerDisk'] = 'DUnknown',
): void => {
  resource.isNewGenerationDue = true
  const wasPeerPrimary = resource.state.peerRole === 'Primary'
  const isKnownOutdated = peerDisk === 'Outdated'
  const freezes = resource.state.role === 'Primary' && resource.state.fencing === 'resource-and-stonith' && !isKnownOutdated
  const dips = resource.state.role === 'Secondary' && resource.state.disk === 'UpToDate' && wasPeerPrimary && connection !== 'StandAlone'
  change(resource, {
    connection,
    peerRole: 'Unknown',
    peerDisk,
    replication: 'Off',
    pathEstablished: false,
    ...thirdWithout(resource),
    ...(freezes ? { suspendedFencing: true } : {}),
    ...(dips ? { disk: 'Consistent' as const } : {}),
  })
  resource.isAsking = dips && resource.tieBreaker?.isJoined() === true
  if (resource.isAsking) resource.tieBreaker?.send({ type: 'promote' })
  else if (dips) change(resource, { disk: 'UpToDate' })
  resource.promotion.answer(false)
  resource.bye.answer(false)
  if (connection !== 'StandAlone') {
    change(resource, { connection: 'Unconnected' })
    change(resource, { connection: 'Connecting' })
  }
  continueWrites(resource)
}

const standAlone = (resource: RunningResource): void => {
  resource.connection.stop()
  change(resource, { connection: 'StandAlone', peerRole: 'Unknown', peerDisk: 'DUnknown', replication: 'Off', pathEstablished: false })
}

export const joined = (resource: RunningResource, peer: HandshakeSide): void => {
  const verdict = judgeHandshake(side(resource), peer, resource.config.allowTwoPrimaries)
  if (verdict.kind === 'splitBrain') {
    change(resource, { connection: 'Disconnecting' })
    standAlone(resource)
    return
  }
  if (verdict.kind === 'primaryIsTarget') {
    const retries =
      verdict.suspended &&
      resource.config.onSuspendedPrimaryOutdated === 'force-secondary' &&
      resource.config.rrConflict === 'retry-connect'
    if (verdict.mine && verdict.suspended) {
      change(resource, {
        suspendedFencing: false,
        disk: 'Outdated',
        ...(retries ? { role: 'Secondary', forceIoFailures: resource.openers.size > 0 } : {}),
      })
      completeUnconfirmed(resource, 'EIO')
      failHanging(resource)
    }
    if (!retries) {
      standAlone(resource)
      return
    }
    resource.connection.stop()
    change(resource, { connection: 'NetworkFailure', peerRole: 'Unknown', peerDisk: 'DUnknown', replication: 'Off' })
    change(resource, { connection: 'Connecting' })
    setTimeout(() => {
      if (resource.state.connection === 'Connecting') resource.connection.start()
    }, resource.config.connectIntMs)
    return
  }
  resource.isDiscarding = false
  resource.wasPrimaryAtCrash = false
  const sync = verdict.kind === 'hole' ? 'target' : verdict.sync
  const joinedDisk =
    sync === 'target'
      ? 'Outdated'
      : resource.state.disk === 'Consistent' || resource.state.disk === 'Outdated'
        ? 'UpToDate'
        : resource.state.disk
  const thaws = resource.state.suspendedFencing && !(resource.state.role === 'Primary' && missesTieBreaker(resource))
  change(resource, {
    connection: 'Connected',
    pathEstablished: true,
    peerRole: peer.role,
    peerDisk: sync === 'source' ? 'Inconsistent' : 'UpToDate',
    replication: sync === 'none' ? 'Established' : sync === 'source' ? 'SyncSource' : 'SyncTarget',
    disk: joinedDisk,
  })
  if (verdict.kind === 'hole') {
    // DRBD thaws here, before it has compared the bitmaps: the guest gets its acknowledgement for what the resync is about to erase.
    change(resource, { suspendedFencing: false })
    confirmUpTo(resource, resource.writes.lastSequence())
  } else if (thaws) change(resource, { suspendedFencing: false })
  if (sync === 'source') {
    resource.copiedSequence = resource.writes.lastSequence()
    resource.connection.send({ type: 'content', text: resource.replica.content(), generation: resource.generation })
  }
  if (sync === 'none') {
    settle(resource)
    confirmUpTo(resource, resource.writes.lastSequence())
  }
  // The role may have changed since this side sent its handshake.
  sendState(resource)
  if (sync !== 'target') submitHanging(resource)
}

const BLOCKS_PER_SECOND = 2_560

/** A resync that takes seconds shows its progress. */
function countDown(resource: RunningResource, seconds: number): void {
  if (seconds === 0 || resource.state.replication !== 'SyncTarget') return
  change(resource, { outOfSyncWrites: seconds * BLOCKS_PER_SECOND })
  setTimeout(() => countDown(resource, seconds - 1), 1_000).unref()
}

/** Both disks hold the same: nothing is out of sync, and the older generation is history. */
const settle = (resource: RunningResource): void => {
  if (resource.generation.bitmap !== '')
    resource.generation = {
      ...resource.generation,
      bitmap: '',
      history: [resource.generation.bitmap, ...resource.generation.history].slice(0, 16),
    }
  change(resource, { replication: 'Established', peerDisk: 'UpToDate', outOfSyncWrites: 0 })
  save(resource)
}

/** The other replica learns about the diskless node from its relay, unless a command has cut that connection. */
const seeThird = (resource: RunningResource, { connection, disk, isWriter }: ThirdEnd): void => {
  const { third } = resource.state
  if (third?.isServed === false && third.connection !== 'StandAlone') change(resource, { third: { ...third, connection, disk, isWriter } })
}

export const receive = (resource: RunningResource, message: PeerMessage): void => {
  switch (message.type) {
    case 'write':
      resource.replica.append(message.line, 'peer')
      change(resource, { receivedWrites: resource.state.receivedWrites + 1 })
      resource.connection.send({ type: 'written', sequence: message.sequence })
      break
    case 'written':
      resource.writes.confirm(message.sequence)
      change(resource, {})
      break
    case 'state':
      change(resource, { peerRole: message.role, ...(resource.state.replication === 'SyncSource' ? {} : { peerDisk: message.disk }) })
      if (message.third !== undefined) seeThird(resource, message.third)
      break
    case 'content':
      change(resource, { disk: 'Inconsistent', replication: 'SyncTarget' })
      resource.replica.replace(message.text)
      resource.generation = message.generation
      countDown(resource, Math.floor(resource.config.resyncMs / 1_000))
      setTimeout(() => {
        if (!resource.connection.isJoined() || resource.state.replication !== 'SyncTarget') return
        resource.generation = { ...resource.generation, bitmap: '' }
        change(resource, { disk: 'UpToDate', outOfSyncWrites: 0 })
        settle(resource)
        resource.connection.send({ type: 'synced' })
        submitHanging(resource)
      }, resource.config.resyncMs)
      break
    case 'synced':
      settle(resource)
      confirmUpTo(resource, resource.copiedSequence)
      break
    case 'promote': {
      // Two nodes that ask at once: the lower number goes first.
      const isContested = resource.promotion.isOpen() && resource.config.nodeId < resource.config.peer.nodeId
      const isAllowed = resource.config.allowTwoPrimaries || (resource.state.role === 'Secondary' && !isContested)
      resource.connection.send({ type: 'promoteAnswer', isAllowed })
      break
    }
    case 'promoteAnswer':
      resource.promotion.answer(message.isAllowed)
      break
    case 'bye':
      resource.connection.send({ type: 'byeAnswer' })
      if (message.outdateYourself && resource.state.role === 'Secondary') change(resource, { disk: 'Outdated' })
      change(resource, { connection: 'TearDown' })
      resource.isLeaving = resource.state.role === 'Primary' && resource.state.fencing !== 'dont-care' ? 'peerOutdated' : 'peerGone'
      break
    case 'vote':
      break
    case 'byeAnswer':
      resource.bye.answer(true)
      break
  }
}
