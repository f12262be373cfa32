/** What each agent does for its own replicas of pairs: evidence from DRBD's connections, and in freeze mode the shipped planner's steps after a fence. */
import { distrust, remember, type PeerMemory, type ReplicaMemory } from '../../storage/drbd/memory.ts'
import type { Connection, Resource } from '../../storage/drbd/model.ts'
import type { ShownResource } from '../../storage/drbd/show.ts'
import { doubtAboutData } from '../../storage/drbd/doubt.ts'
import { planLoser } from '../../storage/drbd/loser.ts'
import { planSurvivor } from '../../storage/drbd/survivor.ts'
import type { SurvivorView } from '../../storage/drbd/survivor-view.ts'
import { type NodeId, nodeId } from '../../protocol/ids.ts'
import { type Member, memberOf, type Membership } from '../../protocol/membership.ts'
import { type LastAck, lastAck } from '../../protocol/last-acked.ts'
import { nodeProof } from '../../protocol/proof.ts'
import { isReliable, mustKill } from '../../protocol/running.ts'
import type { State } from '../../protocol/state.ts'
import { checkWriters } from '../observer/writers.ts'
import { storagePasses } from '../world/links.ts'
import { demote, disconnect, loseConnection, otherSide, type Pair, resumeIo, type Side, sideOn } from '../world/pair.ts'
import type { SimNode, World } from '../world/world.ts'
import { localMs } from './process.ts'

/** Nodes to which a DRBD connection of this node is up. */
export function connectedPeers(world: World, node: SimNode): readonly NodeId[] {
  const peers: NodeId[] = []
  for (const volume of world.pairs) {
    const side = sideOn(volume, node.index)
    if (side?.connection !== 'Connected') continue
    const peer = world.nodes[otherSide(volume, side).node]?.name
    if (peer !== undefined && !peers.includes(peer)) peers.push(peer)
  }
  return peers
}

export function isInSync(world: World, node: SimNode): boolean {
  return world.pairs.every((volume) => {
    const side = sideOn(volume, node.index)
    return !side || (side.connection === 'Connected' && side.state === 'UpToDate' && side.isLocked === world.options.isFreezeMode)
  })
}

export const mayDiverge = (world: World, node: SimNode): boolean =>
  !world.options.isFreezeMode && world.pairs.some((volume) => sideOn(volume, node.index) !== undefined)

/** Called at each tick of an agent that is awake. At most one command a resource: the state is read again after each. */
export function takeOverVolumes(world: World, node: SimNode): void {
  const { state } = node
  const membership = state?.durable.membership
  if (!state || !membership || !isReliable(state)) return
  // As the agent: without a vote nothing is trusted anew.
  const mayTrust = memberOf(membership, node.name)?.standing === 'voting'
  const isKilling = mustKill(state)
  for (const volume of world.pairs) {
    const side = sideOn(volume, node.index)
    if (!side) continue
    if (side.connection === 'Connected') {
      side.blockedBy = undefined
      // Nothing to learn where both say the same.
      if (side.wasUpToDate !== (side.state === 'UpToDate')) {
        const resource = resourceOf(world, volume, side)
        const statement = { isConnected: true, isUpToDate: side.state === 'UpToDate', receivedAtMs: Infinity }
        const reading = { resource, readAtMs: localMs(world, node), mayTrust, statementOf: () => statement, hasGivenUp: () => false }
        keepMemory(side, remember(memoryOf(world, volume, side), reading))
      }
      side.lostAtMs = undefined
      if (world.options.isFreezeMode) exchangeStatement(world, node, volume, side)
    } else side.lostAtMs ??= localMs(world, node)
    // The others have written since: what it remembers says nothing any more.
    if (isKilling) distrustReplica(world, volume, side)
    const peer = world.nodes[otherSide(volume, side).node]
    const member = peer && memberOf(membership, peer.name)
    if (!peer || !member) continue
    if (isKilling) {
      const mayBeFrozen = side.hasCutOff && member.standing === 'fenced' && !isConfirmedSecondary(node, membership, peer.name)
      if (world.options.isFreezeMode && mayBeFrozen) keepCutOff(world, node, volume, side)
      continue
    }
    if (member.standing !== 'fenced' && (!world.options.isFreezeMode || (side.isLocked && side.connection !== 'StandAlone'))) continue
    if (member.standing === 'fenced' && isTakenOver(world, side, member)) continue
    const view = survivorView(world, node, { state, membership, volume, side, peer, member })
    if (!world.options.isFreezeMode) {
      // The data gate goes by it, until the replicas have met again.
      const doubt = doubtAboutData(view, [peer.name])
      if (doubt?.kind === 'blocked') distrustReplica(world, volume, side)
      else if (!doubt && view.provedStopped.has(peer.name)) side.settledEpoch = member.lastFence
      continue
    }
    const step = planSurvivor(view)
    side.blockedBy = step.kind === 'blocked' ? step.reason : undefined
    if (step.kind === 'done' && member.standing === 'fenced') side.settledEpoch = member.lastFence
    if (step.kind !== 'run') continue
    world.count(`drbd ${step.command.kind}`)
    if (world.log) world.note(`${node.name} ${step.command.kind} vm${volume.vm}: ${step.why}`)
    if (step.command.kind === 'disconnect-force') side.takenOverEpoch = member.lastFence
    runCommand(world, volume, side, step.command.kind)
  }
}

/** Of a fenced node, towards a peer that it survived before. */
function keepCutOff(world: World, node: SimNode, volume: Pair, side: Side): void {
  const resource = resourceOf(world, volume, side)
  const cutOff = new Set(resource.connections.map(({ peer }) => peer))
  const step = planLoser({ resource, rejoining: new Set(), cutOff, newest: new Set() })
  if (step.kind !== 'run' || step.command.kind !== 'disconnect-force') return
  if (world.log) world.note(`${node.name} ${step.command.kind} vm${volume.vm}: ${step.why}`)
  runCommand(world, volume, side, step.command.kind)
}

interface Loss {
  /** Of the agent. */
  readonly state: State
  readonly membership: Membership
  readonly volume: Pair
  readonly side: Side
  readonly peer: SimNode
  /** Of the peer. */
  readonly member: Member
}

/** What the agent of `node` knows of a volume whose other end is fenced, or comes back. */
function survivorView(world: World, node: SimNode, { state, membership, volume, side, peer, member }: Loss): SurvivorView {
  const isFreezeStated = isStated(side, node.name, membership)
  const acked = lastAckOf(state, side, member)
  return {
    members: new Set(membership.members.map((one) => one.node)),
    resource: resourceOf(world, volume, side),
    shown: shownOf(world, volume, side),
    fenced: new Set(member.standing === 'fenced' ? [peer.name] : []),
    rejoining: new Set(),
    tried: new Set(),
    statedFreezeMode: new Set(isFreezeStated ? [peer.name] : []),
    // Asked for only where freeze mode was not stated, and it is the dearest to know.
    provedStopped: new Set(!isFreezeStated && nodeProof(state, peer.name, localMs(world, node)).isProved ? [peer.name] : []),
    confirmedSecondary: new Set(isConfirmedSecondary(node, membership, peer.name) ? [peer.name] : []),
    touched: new Set(side.takenOverEpoch >= 0 || side.hasCutOff ? [peer.name] : []),
    unlocked: new Set(side.takenOverEpoch >= 0 ? [peer.name] : []),
    memory: memoryOf(world, volume, side),
    lastAcks: new Map(acked === undefined ? [] : [[peer.name, acked]]),
    settled: new Set(side.settledEpoch === member.lastFence ? [peer.name] : []),
    approvedBy: undefined,
    formerQuorum: undefined,
    // Each volume has two replicas here, and nobody uses one from elsewhere.
    goodReplicas: new Set(),
    staleReadsUntilMs: undefined,
    nowMs: localMs(world, node),
  }
}

/** Nothing that the planner could still say would change this end: most ticks of a long fence are such, and its view is dear to make. */
function isTakenOver({ options }: World, side: Side, { lastFence }: Member): boolean {
  if (!options.isFreezeMode && !side.wasUpToDate && side.settledEpoch === -1) return true
  if (side.settledEpoch !== lastFence || side.state !== 'UpToDate') return false
  return !options.isFreezeMode || (side.connection === 'StandAlone' && !side.isLocked && !side.isSuspended)
}

/** When the peer was acked last before its fence. What is known for certain is kept, and not asked for again. */
function lastAckOf(state: State, side: Side, { node, lastFence }: Member): LastAck | undefined {
  if (side.acked?.fence === lastFence) return { atMs: side.acked.atMs, isWhole: true }
  const ack = lastAck(state, node)
  if (ack?.isWhole) side.acked = { fence: lastFence, atMs: ack.atMs }
  return ack
}

function runCommand(world: World, volume: Pair, side: Side, kind: string): void {
  switch (kind) {
    case 'disconnect-force':
      // The peer's kernel notices by itself; a Primary here is suspended in the same change of state.
      if (side.connection === 'Connected') loseConnection(volume, side, true, { frozen: () => undefined })
      disconnect(side)
      side.hasCutOff = true
      return
    case 'unlock':
      side.isLocked = false
      // Alone and unlocked, DRBD takes a Consistent disk for the newest: that it is, the agent had to know.
      if (side.state === 'Consistent') side.state = 'UpToDate'
      return
    case 'relock':
      side.isLocked = true
      if (side.connection === 'Connected') side.takenOverEpoch = -1
      return
    case 'connect':
      if (side.connection === 'StandAlone') side.connection = 'Connecting'
      side.hasCutOff = false
      return
    case 'resume-io':
      resumeIo(volume, side)
      checkWriters(world, volume.vm)
      return
    case 'secondary-force':
      demote(side)
  }
}

/** Of the one peer that there is. */
function memoryOf({ nodes }: World, volume: Pair, side: Side): ReplicaMemory {
  const { wasUpToDate, lostAtMs } = side
  const known: PeerMemory = {
    wasUpToDate,
    isVouched: wasUpToDate,
    lostAtMs,
    connectedAtMs: -Infinity,
    hasPeerNoticed: false,
    isClient: false,
  }
  return new Map([[nodes[otherSide(volume, side).node]?.name ?? '', known]])
}

function keepMemory(side: Side, memory: ReplicaMemory): void {
  side.wasUpToDate = [...memory.values()].every(({ wasUpToDate }) => wasUpToDate)
}

export function distrustReplica(world: World, volume: Pair, side: Side): void {
  keepMemory(side, distrust(memoryOf(world, volume, side)))
  side.settledEpoch = -1
}

/** Both ends' agents say in each epoch, over heartbeats, whether freeze mode holds at their end. An unlock is said before it is done. */
function exchangeStatement(world: World, node: SimNode, volume: Pair, side: Side): void {
  const other = otherSide(volume, side)
  const peer = world.nodes[other.node]
  if (!peer?.state || !node.state || peer.stoppedUntilMs > world.timeline.nowMs) return
  if (peer.state.durable.membership?.epoch !== node.state.durable.membership?.epoch) return
  if (storagePasses(world, side.node, other.node) && world.network.contactSinceMs(node.index, peer.index) <= world.timeline.nowMs)
    side.freezeStatedEpoch = other.isLocked && other.connection === 'Connected' ? (node.state.durable.membership?.epoch ?? -1) : -1
}

/** The peer unlocks its end only where this node is fenced: what it stated since then holds until it is fenced itself, whatever else was chosen. */
const isStated = ({ freezeStatedEpoch }: Side, holder: NodeId, membership: Membership): boolean => {
  const lastFence = memberOf(membership, holder)?.lastFence ?? 0
  // Epoch 0 fences nobody.
  return freezeStatedEpoch >= 0 && (lastFence === 0 || freezeStatedEpoch > lastFence)
}

function isConfirmedSecondary(node: SimNode, membership: Membership, peer: NodeId): boolean {
  const member = memberOf(membership, peer)
  const contact = node.state?.process.contacts.get(peer)
  if (member === undefined || member.standing !== 'fenced') return member !== undefined
  return contact?.statement !== undefined && contact.statement.killedEpoch >= member.lastFence
}

/** The `storage` proof for one VM: freeze mode at the lost end, and no way back for it: this end is disconnected by force. */
export function hasStorageProof(world: World, node: SimNode, vm: number, lost: NodeId): boolean {
  const volume = world.pairs[vm]
  const lostIndex = world.nodeByName.get(lost)?.index
  const side = volume?.sides.find((one) => one.node !== lostIndex)
  if (!volume || !side || lostIndex === undefined || !world.options.isFreezeMode) return false
  const holder = world.nodes[side.node]
  const membership = holder?.state?.durable.membership
  const ours = node.state?.durable.membership
  // The holder's report, in the same epoch, over the heartbeats.
  if (!holder || !membership || !ours || membership.epoch !== ours.epoch) return false
  if (holder !== node && world.network.contactSinceMs(holder.index, node.index) > world.timeline.nowMs) return false
  const member = memberOf(ours, lost)
  return (
    member !== undefined &&
    isStated(side, holder.name, ours) &&
    side.connection === 'StandAlone' &&
    side.takenOverEpoch === member.lastFence &&
    side.state === 'UpToDate' &&
    side.wasUpToDate
  )
}

function resourceOf(world: World, volume: Pair, side: Side): Resource {
  const other = otherSide(volume, side)
  const isConnected = side.connection === 'Connected'
  const connection: Connection = {
    peer: world.nodes[other.node]?.name ?? '',
    peerNodeId: other.node,
    connectionState: side.connection,
    peerRole: isConnected ? (other.isPrimary ? 'Primary' : 'Secondary') : 'Unknown',
    volumes: [
      {
        volume: 0,
        replicationState: isConnected ? 'Established' : 'Off',
        peerDiskState: isConnected ? other.state : 'DUnknown',
        isPeerClient: false,
        resyncSuspended: 'no',
        outOfSyncKib: undefined,
      },
    ],
  }
  return {
    name: `vm${volume.vm}`,
    role: side.isPrimary ? 'Primary' : 'Secondary',
    suspended: { user: false, noData: false, fencing: side.isSuspended, quorum: false },
    forceIoFailures: false,
    volumes: [{ volume: 0, minor: 1000 + volume.vm, diskState: side.state, isClient: false, hasQuorum: true, upperPending: undefined }],
    connections: [connection],
  }
}

function shownOf(world: World, volume: Pair, side: Side): ShownResource {
  const other = otherSide(volume, side)
  return {
    name: `vm${volume.vm}`,
    onSuspendedPrimaryOutdated: 'force-secondary',
    quorum: 'off',
    connections: [
      {
        peer: nodeId(world.nodes[other.node]?.name ?? ''),
        peerNodeId: other.node,
        fencing: side.isLocked ? 'resource-and-stonith' : 'dont-care',
        protocol: 'C',
        pingIntMs: 1_000,
        pingTimeoutMs: 500,
        allowTwoPrimaries: volume.isMigrating,
        rrConflict: 'retry-connect',
      },
    ],
  }
}
