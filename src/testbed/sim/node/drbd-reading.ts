/** What drbdsetup shows on a simulated node. */
import type { KnownDrbd, DrbdSnapshot } from '../../../domain/drbd/adapter/drbdsetup.ts'
import { NewConnections } from '../../../domain/drbd/adapter/new-connections.ts'
import {
  type Connection,
  isConnectedTo,
  named,
  type PeerSignals,
  type PeerVolume,
  type Resource,
  reusing,
  type Signals,
} from '../../../domain/drbd/model.ts'
import type { ShownResource } from '../../../domain/drbd/adapter/show.ts'
import {
  allowsTwoPrimaries,
  awaitsOutdatedReplica,
  awaitsConfirmation,
  endTo,
  feedOf,
  hasBlockedTurn,
  hasQuorum,
  hasStrandedWrite,
  isStalled,
  linkedPeer,
  looksUpToDate,
  type Mesh,
  type MeshEnd,
  type MeshSide,
  meshSideOn,
  mistrusts,
  staysConsistent,
} from '../world/mesh.ts'
import { oldSources } from '../world/mesh-handshakes.ts'
import type { SimNode, World } from '../world/world.ts'

/** Options are read less often than the status, so the two may disagree. */
const SHOW_EVERY_MS = 2_000

/** A simulated VM writes the same few blocks again and again. */
const MAX_MARKED_BLOCKS = 50
/** A resync shows its progress in coarse steps, because each changed reading costs a review. */
const RESYNC_STEP_MS = 300_000

const lossesAtConnectOf = ({ losses, connection }: MeshEnd): number => losses - (connection === 'Connected' ? 0 : 1)

/** What happened before the present process, whose counters and signals do not know it. */
export interface Earlier {
  readonly connects: ReadonlyMap<MeshEnd, number>
  readonly signals: ReadonlyMap<Mesh, number>
  /** The shipped marks of connections that LINSTOR may be changing. Those of the first reading count as old. */
  readonly newConnections: NewConnections
}

export function eventsSoFar({ volumes }: World, { index }: SimNode): Earlier {
  const ends = volumes.flatMap((mesh) => meshSideOn(mesh, index)?.ends ?? [])
  return {
    connects: new Map(ends.map((end) => [end, lossesAtConnectOf(end)])),
    signals: new Map(volumes.map((mesh) => [mesh, mesh.lastSignal])),
    newConnections: new NewConnections(),
  }
}

function signalsAfter<T extends Signals | PeerSignals>(signals: T, first: number): T {
  const isOld = (value: number | undefined): boolean => (value ?? 0) <= first
  const entries = Object.entries(signals) as [string, number | undefined][]
  return entries.some(([, value]) => isOld(value))
    ? (Object.fromEntries(entries.filter(([, value]) => !isOld(value))) as unknown as T)
    : signals
}

/** @param before the previous reading, whose options are reused for a while */
export function readDrbd(
  world: World,
  node: SimNode,
  before: DrbdSnapshot,
  nowMs: number,
  earlier?: Earlier,
  areOptionsStale = false,
): DrbdSnapshot {
  const up = world.volumes.flatMap((mesh) => {
    const side = meshSideOn(mesh, node.index)
    return side?.isUp ? [{ mesh, side }] : []
  })
  const read = up.map(({ mesh, side }) => resourceOf(world, mesh, side, earlier))
  const resources = earlier?.newConnections.mark(read, nowMs) ?? read
  // The module is loaded with the first resource.
  if (up.length === 0) return { kind: 'absent', readAtMs: nowMs }
  const known = before.kind === 'known' ? before : undefined
  const isShown = known && !areOptionsStale && nowMs - known.shownAtMs < SHOW_EVERY_MS && known.shown.length === up.length
  const options: Pick<KnownDrbd, 'shown' | 'shownAtMs'> = isShown
    ? known
    : { shownAtMs: nowMs, shown: up.map(({ mesh, side }) => shownOf(world, mesh, side)) }
  return {
    kind: 'known',
    readAtMs: nowMs,
    resources: reusing(known?.resources, resources),
    cutAtMs: known && cutsAfter(known, resources, nowMs),
    shownAtMs: options.shownAtMs,
    shown: reusing(known?.shown, options.shown),
    usermodeHelper: world.options.storage?.withHelper?.includes(node.name) === true ? '/sbin/drbdadm' : 'disabled',
    ...(world.options.hasNewHandshake === true && { version: '9.3.5' }),
    problems: [],
  }
}

/** A peer's disconnect counts too, as it can on real DRBD. */
function cutsAfter({ resources: before, cutAtMs }: KnownDrbd, resources: readonly Resource[], nowMs: number): KnownDrbd['cutAtMs'] {
  let cuts = cutAtMs
  for (const { name, connections } of resources)
    for (const { peer, connectionState } of connections) {
      const was = connectionState === 'Connecting' ? named(before, name) : undefined
      if (was && isConnectedTo(was, peer)) cuts = new Map(cuts).set(peer, nowMs)
    }
  return cuts
}

/** DRBD may know a node by another name than Kubernetes. */
const nameOf = ({ nodes, options }: World, index: number): string => {
  const name = nodes[index]?.name ?? ''
  return options.storage?.peerNames?.[name] ?? name
}

function resourceOf(world: World, mesh: Mesh, side: MeshSide, earlier: Earlier | undefined): Resource {
  const first = earlier?.signals.get(mesh) ?? 0
  const hasSignals = (side.signals.last ?? 0) > first
  const isClient = side.part !== 'replica'
  const diskState = (side.isAsking && side.disk === 'UpToDate') || staysConsistent(side) ? 'Consistent' : side.disk
  const isQuorate = hasQuorum(mesh, side)
  return {
    name: mesh.name,
    role: side.isPrimary ? 'Primary' : 'Secondary',
    suspended: {
      user: side.isSuspended,
      noData: (side.isFrozen && feedOf(mesh, side) === undefined) || awaitsOutdatedReplica(mesh, side),
      fencing: side.isFrozen,
      quorum: side.isPrimary && !isQuorate,
    },
    forceIoFailures: false,
    ...(hasStrandedWrite(mesh, side) && { hasStrandedRequests: true }),
    ...(side.isFrozen && side.isHanging && { hasFrozenRequests: true }),
    ...(awaitsConfirmation(mesh, side) && { heldAtKib: 0 }),
    ...(isClient && side.isPrimary && side.hasWritten === true && feedOf(mesh, side) && { hasWritten: true }),
    resyncs: side.resyncs,
    volumes: [{ volume: 0, minor: mesh.minor, diskState, isClient, hasQuorum: isQuorate }],
    connections: side.ends.map((end) => {
      const connection = connectionOf(world, mesh, side, end, earlier?.connects.get(end))
      return hasSignals ? { ...connection, signals: signalsAfter(end.signals, first) } : connection
    }),
    ...(hasSignals && { signals: signalsAfter(side.signals, first) }),
  }
}

function connectionOf(world: World, mesh: Mesh, side: MeshSide, end: MeshEnd, earlier: number | undefined): Connection {
  const peer = meshSideOn(mesh, end.peer)
  // Until this kernel notices, it shows what it heard last.
  const seen = end.connection === 'Connected' ? peer : undefined
  const isPeerClient = peer !== undefined && peer.part !== 'replica'
  // Only with fencing does DRBD keep showing that a peer left as Outdated.
  const isKnownBehind = end.isPeerOutdated && !isPeerClient && mesh.hasFencing(side.node, end.peer)
  const whenAway = !isKnownBehind ? 'DUnknown' : end.isPeerIncomplete ? 'Inconsistent' : 'Outdated'
  const lossesAtConnect = lossesAtConnectOf(end)
  const looksConsistent = end.isStranded === true || staysConsistent(seen) || mistrusts(side, seen)
  const heard = seen && (looksConsistent ? 'Consistent' : looksUpToDate(seen) ? 'UpToDate' : seen.disk)
  const peerDiskState = !heard ? whenAway : end.isSkipped && !isPeerClient ? 'Outdated' : heard
  const isPausedByPeer = (seen && endTo(seen, side.node))?.isPaused === true
  const isOldSource = end.isOldSource === true && oldSources(mesh, side).includes(end)
  const replicationState = isOldSource ? 'SyncTarget' : replicationOf(side, seen, end.isPaused === true || isPausedByPeer)
  const hasOtherSource = replicationState === 'PausedSyncS' && (seen?.resyncsFrom ?? seen?.syncSource ?? side.node) !== side.node
  const pauses = [...(end.isPaused === true ? ['user'] : []), ...(isPausedByPeer || hasOtherSource ? ['peer'] : [])]
  const leftMs = replicationState === 'SyncTarget' ? Math.max(0, side.syncedAtMs - world.timeline.nowMs) : 0
  // Both ends show marks for as long as a resync has blocks to copy.
  const isCopying = seen !== undefined && (side.resyncsFrom === end.peer || seen.resyncsFrom === side.node)
  const counted = Math.min(end.marks, MAX_MARKED_BLOCKS) + Math.min(Math.floor(leftMs / RESYNC_STEP_MS), 2 ** 20)
  const marks = Math.max(counted, isCopying ? 1 : 0)
  return {
    peer: nameOf(world, end.peer),
    peerNodeId: end.peer,
    connectionState: end.connection,
    losses: end.losses,
    lossesAtConnect: lossesAtConnect === earlier ? 0 : lossesAtConnect,
    ...(lossesAtConnect - 1 > Math.max(earlier ?? 0, 0) && { lossesAtFormerConnect: lossesAtConnect - 1 }),
    resyncs: end.peerResyncs,
    ...(replicationState.includes('SyncT') &&
      isStalled(side) && { transfer: { pending: 0, unacked: end.stallsResync === true ? 1 : 0, kibPerSecond: 0 } }),
    peerRole: seen ? ((linkedPeer(mesh, side, end)?.isPrimary ?? end.isPeerPrimary) ? 'Primary' : 'Secondary') : 'Unknown',
    volumes: [
      {
        volume: 0,
        replicationState,
        peerDiskState,
        isPeerClient,
        resyncSuspended: pauses.join() || 'no',
        outOfSyncKib: side.disk === 'Diskless' ? 0 : 4 * marks,
      },
    ],
  }
}

function replicationOf(side: MeshSide, peer: MeshSide | undefined, isPaused: boolean): PeerVolume['replicationState'] {
  if (!peer) return 'Off'
  if (side.isLeftOutdated === true && endTo(peer, side.node)?.owesReconciliation === 'alone') return 'WFBitMapT'
  if (side.disk === 'Inconsistent' && peer.disk === 'UpToDate') return isPaused || hasBlockedTurn(side) ? 'PausedSyncT' : 'SyncTarget'
  if (peer.disk !== 'Inconsistent' || side.disk !== 'UpToDate') return 'Established'
  // A target takes one source at a time.
  return isPaused || (peer.resyncsFrom ?? peer.syncSource ?? side.node) !== side.node ? 'PausedSyncS' : 'SyncSource'
}

const shownOf = (world: World, mesh: Mesh, side: MeshSide): ShownResource => ({
  name: mesh.name,
  onSuspendedPrimaryOutdated: 'disconnect',
  quorum: side.hasQuorumOption ? 'majority' : 'off',
  // The option matters only in the model that has the fault.
  ...(mesh.hasReconnectRaces === true && { onNoQuorum: side.failsWithoutQuorum === true ? 'io-error' : 'suspend-io' }),
  autoPromote: side.isPromoteOff !== true,
  ...(side.disk !== 'Diskless' && { prefersRemote: side.prefersRemote === true }),
  connections: side.ends.map(({ peer, isLocked, isUnread }) => ({
    peer: nameOf(world, peer),
    peerNodeId: peer,
    fencing: isLocked ? 'resource-and-stonith' : 'dont-care',
    protocol: 'C',
    pingIntMs: 1_000,
    pingTimeoutMs: 500,
    allowTwoPrimaries: allowsTwoPrimaries(mesh, side),
    allowRemoteRead: !isUnread,
    resyncsWithoutReplication: false,
    rrConflict: 'retry-connect',
  })),
})
