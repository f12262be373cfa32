/** Runs the shipped DRBD planners. Only readings, commands and the transport of reports are simulated. */
import { type DrbdCommand, isFree } from '../../../storage/drbd/commands.ts'
import type { KnownDrbd } from '../../../storage/drbd/drbdsetup.ts'
import { planLeaver } from '../../../storage/drbd/leaving.ts'
import { type CompleteReport, pagesOf, type StorageReport, withPage } from '../../../evidence/storage-report.ts'
import { mayDiverge } from '../../../storage/drbd/replicas/divergence.ts'
import { isInSync } from '../../../storage/drbd/replicas/in-sync.ts'
import { judgementOf } from '../../../storage/drbd/replicas/judgement.ts'
import { isCurrent, keepStatements, wasFenced } from '../../../storage/drbd/replicas/freeze-statements.ts'
import {
  afterReading,
  distrustAll,
  marksAfter,
  marksBefore,
  marksOfApproval,
  mayTrustReplicas,
  withoutLostDisks,
} from '../../../storage/drbd/replicas/kept.ts'
import { blockedConnections, nextStep } from '../../../storage/drbd/replicas/next-step.ts'
import { awaitedResources, connectedNodes, ownEntries } from '../../../storage/drbd/replicas/own-replicas.ts'
import { leavingNodes, livingNodes, peerStatements, REPORT_AGE_MS, reportedBy } from '../../../storage/drbd/replicas/reports.ts'
import { afterAcks, afterTakeovers, approve } from '../../../storage/drbd/replicas/settled.ts'
import { goodReplicas, type StorageFacts, storageProof } from '../../../storage/drbd/replicas/storage-proof.ts'
import { hasConsented } from '../../../protocol/consent.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import type { Member, Membership } from '../../../protocol/membership.ts'
import { nodeProof } from '../../../protocol/proof.ts'
import { isOut, isReliable } from '../../../protocol/running.ts'
import type { State } from '../../../protocol/state.ts'
import { checkWriters } from '../observer/writers.ts'
import { knowsAddress } from '../world/addresses.ts'
import type { AgentStorage } from '../world/agent-storage.ts'
import { liveCopy } from '../world/copies.ts'
import { meshSideOn } from '../world/mesh.ts'
import { runMeshCommand } from '../world/mesh-changes.ts'
import { vmOfResource } from '../world/volumes.ts'
import type { SimNode, World } from '../world/world.ts'
import { readDrbd } from './drbd-reading.ts'
import { isDeaf, localMs, whenAwake } from './process.ts'
import { believedTwin, isTaken } from './twin.ts'
import type { PlanFacts } from '../../../storage/drbd/replicas/views.ts'

/** The shipped agent's review interval. DRBD events trigger an earlier review. */
const REVIEW_EVERY_MS = 300
const REPORT_EVERY_MS = 2_000
const AT_REST_AFTER_MS = 2_500

/** The context of one storage review. */
interface Look {
  readonly world: World
  readonly node: SimNode
  readonly storage: AgentStorage
  readonly state: State
  readonly membership: Membership
  readonly nowMs: number
}

function lookOf(world: World, node: SimNode): Look | undefined {
  const { state, storage } = node
  const membership = state?.durable.membership
  return state && storage && membership ? { world, node, storage, state, membership, nowMs: localMs(world, node) } : undefined
}

/** A run begins in a cluster that has long been healthy, so every replica is already confirmed by its peers. */
export function confirmReplicas(world: World, node: SimNode): void {
  const { storage } = node
  const snapshot = storage && readDrbd(world, node, storage.snapshot, localMs(world, node))
  if (!storage || snapshot?.kind !== 'known' || !world.isGenesisMade) return
  const statement = { isConnected: true, isUpToDate: true, receivedAtMs: Infinity }
  const statementOf = (peer: string) => (world.nodeByName.has(peer) ? statement : undefined)
  const { memory } = afterReading(storage.kept.memory, { ...snapshot, readAtMs: -Infinity }, storage.seen, () => ({
    mayTrust: true,
    statementOf,
    hasGivenUp: () => false,
  }))
  storage.kept = { ...storage.kept, memory }
}

/** Called at each tick of an agent that is awake. */
export function tendReplicas(world: World, node: SimNode): void {
  const look = lookOf(world, node)
  if (!look) return
  const { storage, membership, nowMs } = look
  if (isReliable(look.state) && storage.membership !== membership) learn(look)
  const changes = world.volumes.reduce((sum, mesh) => sum + mesh.changes, 0)
  if (nowMs - storage.plannedAtMs < REVIEW_EVERY_MS && changes === storage.seenChanges) return
  if (changes !== storage.seenChanges) storage.changedAtMs = nowMs
  if (isAtRest(look)) return
  storage.seenChanges = changes
  read(look)
  storage.plannedAtMs = nowMs
  const { process } = look.state
  if (process.isHostStopping && (isOut(look.state) || hasConsented(look.state))) leaveVolumes(look)
  else if (!process.isHostStopping) plan(look)
  settle(look)
  report(look)
}

/** Most of a run is spent with nothing to plan. Reviewing less often then keeps sweeps fast. */
const isAtRest = ({ storage, state, nowMs }: Look): boolean =>
  nowMs - storage.plannedAtMs < REPORT_EVERY_MS &&
  nowMs - storage.reportedAtMs < REPORT_EVERY_MS &&
  nowMs - storage.changedAtMs > AT_REST_AFTER_MS &&
  !state.process.isHostStopping &&
  [...storage.steps.values()].every(({ kind }) => kind === 'done' || kind === 'blocked') &&
  leavingNodes(state, nowMs).size === 0

function learn({ node, storage, membership, nowMs }: Look): void {
  if (wasFenced(node.name, membership, storage.membership)) storage.lastReports.clear()
  const lastReport = ({ node: peer, incarnation }: Member): CompleteReport | undefined => {
    const last = storage.lastReports.get(peer)
    return last?.incarnation === incarnation ? last : undefined
  }
  const memoryOf = (resource: string, peer: string) => storage.kept.memory.get(resource)?.get(peer)
  const facts = { self: node.name, lastReport, memoryOf, resources: [...storage.kept.memory.keys()] }
  storage.kept = { ...storage.kept, stated: keepStatements(storage.kept.stated, membership, storage.membership, facts) }
  storage.membership = membership
  storage.learnedAtMs = nowMs
  storage.steps.clear()
  storage.plannedAtMs = -Infinity
}

function read({ world, node, storage, state, membership, nowMs }: Look): void {
  storage.readAtMs = nowMs
  if (node.stuckReadsUntilMs > world.timeline.nowMs) return
  storage.snapshot = readDrbd(world, node, storage.snapshot, nowMs)
  if (storage.snapshot.kind !== 'known') return
  const mayTrust = mayTrustReplicas(state)
  const statementsOf = peerStatements(storage.lastReports, membership, node.name, nowMs)
  const { kept } = storage
  const { memory } = afterReading(kept.memory, storage.snapshot, storage.seen, ({ name }) => ({ mayTrust, ...statementsOf(name) }))
  storage.kept = withoutLostDisks({ ...kept, memory, acked: afterAcks(kept.acked, state) }, storage.snapshot.resources)
  for (const { name } of storage.snapshot.resources) storage.seen.add(name)
}

const isDone = ({ steps }: AgentStorage, resource: string): boolean => isFree(steps.get(resource))

const ownOf = ({ node, storage, state, membership, nowMs }: Look) =>
  ownEntries({
    snapshot: storage.snapshot,
    membership,
    ownRoom: node.room,
    kept: storage.kept,
    awaited: awaitedResources(storage.replicas, storage.seen, state, nowMs),
    isDone: (resource) => isDone(storage, resource),
  })

const factsOf = (look: Look): StorageFacts => ({
  membership: look.membership,
  self: look.node.name,
  own: ownOf(look),
  reports: look.storage.reports,
  notes: new Map(),
  isStopped: (name) => nodeProof(look.state, name, look.nowMs).isProved,
  nowMs: look.nowMs,
  maxAgeMs: REPORT_AGE_MS,
})

export function storageFacts(world: World, node: SimNode): StorageFacts | undefined {
  const look = lookOf(world, node)
  return look && factsOf(look)
}

/** The storage input of the protocol. */
export function storageEvidence(
  world: World,
  node: SimNode,
): { readonly connected: readonly NodeId[]; readonly isInSync: boolean; readonly mayDiverge: boolean } {
  const look = lookOf(world, node)
  if (!look) return { connected: [], isInSync: false, mayDiverge: true }
  const { storage, membership, state, nowMs } = look
  const { snapshot } = storage
  const reported = (other: NodeId) => reportedBy(storage.reports, membership, other, nowMs)
  const judgements = () =>
    snapshot.kind === 'known' ? snapshot.resources.map((resource) => judgementOf(snapshot, resource, node.room, membership)) : []
  return {
    connected: connectedNodes(snapshot),
    isInSync: isInSync({ snapshot, membership, self: node.name, reported }),
    mayDiverge: mayDiverge({ snapshot: () => snapshot, judgements }, storage.remembered, state),
  }
}

/** Runs one command per resource, because the state must be read again after each. */
function plan(look: Look): void {
  const { world, node, storage, state, nowMs } = look
  const { snapshot } = storage
  if (snapshot.kind !== 'known' || node.stuckReadsUntilMs > world.timeline.nowMs) return
  for (const resource of snapshot.resources) {
    let known: StorageFacts | undefined
    const facts = (): StorageFacts => (known ??= factsOf(look))
    const vm = vmOfResource(resource.name)
    const planFacts: PlanFacts = {
      state,
      kept: storage.kept,
      reports: storage.reports,
      goodReplicas: (name) => goodReplicas(facts(), name),
      isProvedByStorage: (name) => storageProof(facts(), [name]).isProved,
      isInUse: () => liveCopy(world, vm, node.index) !== undefined,
      tried: (name) => storage.connects.tried(name, nowMs),
      ordered: storage.connects.ordered,
      learnedAtMs: storage.learnedAtMs,
      firstReadAtMs: state.process.startedAtMs,
      staleReads: 'wait',
      nowMs,
    }
    if (isReliable(state) && !world.options.brakes.isDryRun) {
      const blocked = blockedConnections(planFacts, look.membership, resource)
      const ends = world.volumes[vm]?.sides.find((side) => side.node === node.index)?.ends ?? []
      for (const end of ends) end.isBlocked = blocked.some(({ peerNodeId }) => peerNodeId === end.peer)
    }
    const step = nextStep(planFacts, snapshot, resource)
    storage.steps.set(resource.name, step)
    if (step.kind !== 'run' || world.options.brakes.isDryRun) continue
    run(look, step.command, step.why)
  }
}

function run({ world, node, storage, nowMs }: Look, command: DrbdCommand, why: string): void {
  const vm = vmOfResource(command.resource)
  const mesh = world.volumes[vm]
  const side = mesh && meshSideOn(mesh, node.index)
  if (!mesh || !side) return
  storage.kept = { ...storage.kept, ...marksBefore(storage.kept, command) }
  world.count(`drbd ${command.kind}`)
  if (world.log) world.note(`${node.name} ${command.kind} vm${vm}: ${why}`)
  if (runMeshCommand(mesh, side, command, world.timeline.nowMs)) {
    storage.connects.note(command, nowMs)
    storage.kept = { ...storage.kept, ...marksAfter(storage.kept, command) }
  }
  checkWriters(world, vm)
  storage.plannedAtMs = -Infinity
  storage.snapshot = readDrbd(world, node, { kind: 'unknown', reason: 'changed' }, nowMs)
}

/** A host that shuts down disconnects in order, so that no peer freezes. */
function leaveVolumes(look: Look): void {
  for (const step of leaverSteps(look)) if (step.kind === 'run') run(look, step.command, step.why)
}

function leaverSteps({ storage, state, nowMs }: Look): readonly ReturnType<typeof planLeaver>[] {
  const leaving = leavingNodes(state, nowMs)
  const staying = new Set([...livingNodes(state, nowMs)].filter((one) => !leaving.has(one)))
  return resourcesOf(storage).map((resource) => planLeaver({ resource, staying }))
}

/** The agent of a host that stops waits for that. */
export function hasLeftVolumes(world: World, node: SimNode): boolean {
  const look = lookOf(world, node)
  return look === undefined || leaverSteps(look).every(({ kind }) => kind === 'done' || kind === 'blocked')
}

const resourcesOf = ({ snapshot }: AgentStorage): KnownDrbd['resources'] => (snapshot.kind === 'known' ? snapshot.resources : [])

function settle({ node, storage, membership }: Look): void {
  const settled = afterTakeovers(storage.kept, resourcesOf(storage), membership, node.name, (resource) => isDone(storage, resource))
  if (settled !== storage.kept.settled) storage.kept = { ...storage.kept, settled }
}

function report(look: Look): void {
  const { world, node, storage, membership, nowMs } = look
  const entries = ownOf(look)
  if (!entries) return
  const text = `${membership.epoch} ${JSON.stringify(entries)}`
  const isNew = text !== storage.reported
  if (!isNew && nowMs - storage.reportedAtMs < REPORT_EVERY_MS) return
  storage.reported = text
  storage.reportedAtMs = nowMs
  storage.sequence += 1
  for (const page of pagesOf(membership.epoch, storage.sequence, entries))
    for (const { node: name } of membership.members) {
      const receiver = world.nodeByName.get(name)
      if (receiver && receiver !== node && knowsAddress(node, receiver)) deliverReport(world, node, receiver, page, isNew)
    }
}

function deliverReport(world: World, from: SimNode, receiver: SimNode, page: StorageReport, isNew: boolean): void {
  const { incarnation, name, life } = from
  const receiverLife = receiver.life
  if (world.twins.size > 0 && believedTwin(world, from, receiver.name)) return
  const arrive = (): void => {
    const isOvertaken = (receiver.heardOf.get(from.index)?.life ?? 0) > life
    if (!receiver.state || receiver.life !== receiverLife || isDeaf(world, receiver) || isOvertaken || !knowsAddress(receiver, from)) return
    if (world.believed.size + world.twins.size > 0 && !isTaken(world, receiver, from, String(life))) return
    whenAwake(world, receiver, () => {
      const { storage } = receiver
      if (!storage || receiver.life !== receiverLife) return
      if (isNew) storage.changedAtMs = localMs(world, receiver)
      storage.reports = withPage(storage.reports, { node: name, incarnation, life: String(life) }, page, localMs(world, receiver))
      const complete = storage.reports.complete.get(name)
      if (complete && isCurrent(complete, receiver.state?.durable.membership)) storage.lastReports.set(name, complete)
    })
  }
  world.network.travel(from.index, receiver.index, 'heartbeat', arrive, world.storageRandom)
}

/** Runs before a kill is stated, because the survivors keep writing. */
export function distrustReplicas({ storage }: SimNode): void {
  if (storage) storage.kept = distrustAll(storage.kept)
}

/** An operator runs `use-replica`. */
export function useReplicas(world: World, node: SimNode, by: string): void {
  const look = lookOf(world, node)
  for (const resource of look ? resourcesOf(look.storage) : []) {
    if (!look || isDone(look.storage, resource.name)) continue
    const answer = approve(resource, look.storage.kept.memory.get(resource.name), look.membership, by)
    if (!answer.isApproved) continue
    look.storage.kept = { ...look.storage.kept, ...marksOfApproval(look.storage.kept, resource.name, answer.approval) }
    look.storage.plannedAtMs = -Infinity
    world.count('replicas that an operator has used')
    const mesh = world.volumes[vmOfResource(resource.name)]
    const head = mesh && meshSideOn(mesh, node.index)?.head
    if (!mesh) continue
    // The writes that it lacks are abandoned.
    mesh.binding = head
    mesh.acknowledged = head
    mesh.shared = head
  }
}

/** Every replica here is confirmed by its peers: either of them could take over now. */
export function areConfirmed({ storage }: SimNode): boolean {
  if (!storage) return true
  return resourcesOf(storage).every(({ name, role, volumes, connections }) => {
    if (role === 'Primary' || volumes.every(({ isClient }) => isClient)) return true
    const memory = storage.kept.memory.get(name)
    return connections.every(({ peer }) => {
      const known = memory?.get(peer)
      return known?.wasUpToDate === true && known.isVouched && known.lostAtMs === undefined
    })
  })
}
