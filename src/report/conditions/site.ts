/** The site as one agent sees it now: rooms, links, nodes and VMs. It needs no fence and no API server. Pure. */
import { contactOf, isHeard, lastLifeMs } from '../../consensus/protocol/contact.ts'
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { type Member, memberOf } from '../../consensus/protocol/membership.ts'
import { hasPermit, isAcked, isStarting } from '../../consensus/protocol/running.ts'
import { isInQuarantine } from '../../consensus/protocol/state.ts'
import { maxFenceMs } from '../../consensus/protocol/timings.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import type { Protection, VmForecast } from '../../domain/failover/outcome/protection.ts'
import type { VmOutcome } from '../../domain/failover/outcome/vm-outcome.ts'
import { ioErrorOf } from '../../domain/failover/plan/vm.ts'
import type { VirtualMachineInstanceView } from '../../lib/kubernetes/kubevirt.ts'
import { type RoomLoss, witnessState } from '../room-loss/assess.ts'
import { inRoom } from '../room-loss/vms.ts'
import { type AgentFacts, roomLosses } from './agent-facts.ts'
import { remarkOn } from './vm-lines.ts'

/** `paused`: it has no permit, so its workloads are stopped. `resyncing`: it is back, and in quarantine or without a vote. */
export type NodeState = 'running' | 'resyncing' | 'paused' | 'silent' | 'maintenance' | 'fenced'

export interface SiteNode {
  readonly node: string
  readonly room: string
  readonly state: NodeState
  /** For a silent node. */
  readonly silentSeconds?: number
}

export interface SiteRoom {
  readonly room: string
  /** `degraded`: its nodes are in different states. */
  readonly state: NodeState | 'degraded'
  readonly silentSeconds?: number
  readonly nodes: readonly SiteNode[]
}

/** A network between the rooms: a heartbeat path, or DRBD's replication. */
export interface SiteLink {
  readonly name: string
  readonly kind: 'heartbeat' | 'replication'
  readonly state: 'up' | 'degraded' | 'down' | 'unknown'
}

/** By the attention that they need. `frozen`: DRBD holds its writes. `paused`: its node has no permit. */
export const VM_STATES = ['down', 'unknown', 'frozen', 'paused', 'starting', 'running', 'off'] as const

export interface SiteVm {
  readonly namespace: string
  readonly name: string
  /** Empty if it has none. */
  readonly node: string
  readonly state: (typeof VM_STATES)[number]
  readonly reason?: string
  /** What the loss of its room would do. Absent unless it runs. */
  readonly protection?: VmForecast['state']
  readonly protectionReason?: string
  /** In dry run: the same two, if the site were armed. */
  readonly ifArmed?: Pick<SiteVm, 'protection' | 'protectionReason'>
}

export interface Site {
  readonly rooms: readonly SiteRoom[]
  readonly links: readonly SiteLink[]
  readonly witness: ReturnType<typeof witnessState>
  /** Both are absent if this agent has never read the VMs. Those that need attention come first. */
  readonly vms?: readonly SiteVm[]
  readonly counts?: Readonly<Record<SiteVm['state'], number>>
}

export type SiteFacts = Pick<AgentFacts, 'state' | 'nowMs' | 'inventory' | 'reported' | 'storage'>

/** A node counts as silent after this share of the time that it takes to fence a room. */
const SILENT_SHARE = 1 / 3

function siteNode({ state, nowMs }: SiteFacts, { node, room, standing, isInMaintenance }: Member): SiteNode {
  if (standing === 'fenced') return { node, room, state: isInMaintenance ? 'maintenance' : 'fenced' }
  const running = standing === 'voting' ? 'running' : 'resyncing'
  if (node === state.self.node)
    return { node, room, state: hasPermit(state, nowMs) || isStarting(state, nowMs) || state.brakes.isDryRun ? running : 'paused' }
  const contact = contactOf(state, node)
  const silentMs = nowMs - lastLifeMs(contact)
  if (silentMs > maxFenceMs(state.timings) * SILENT_SHARE) {
    const sinceMs = Math.max(lastLifeMs(contact), silentMs === Infinity ? state.process.awakeSinceMs : -Infinity)
    return { node, room, state: 'silent', silentSeconds: Math.round((nowMs - sinceMs) / 1_000) }
  }
  const { isAcked: hasAcks = true, isDryRun = false, isRestarting = false } = contact.statement ?? {}
  // A restarted agent has no acks at first, and lets its workloads run meanwhile.
  const isInGrace = contact.unackedSinceMs >= contact.startedAtMs && nowMs - contact.startedAtMs < state.timings.restartGraceMs
  return { node, room, state: hasAcks || isDryRun || isRestarting || isInGrace ? running : 'paused' }
}

export const siteNodes = (facts: SiteFacts): readonly SiteNode[] =>
  (facts.state.durable.membership?.members ?? []).map((member) => siteNode(facts, member))

export const hasSilentNode = ({ rooms }: Site): boolean => rooms.some(({ nodes }) => nodes.some(({ state }) => state === 'silent'))

/** A returning node has no permit at first, which is no fault. Its VMs are still judged by its permit. */
function withReturn({ state, nowMs }: SiteFacts, one: SiteNode): SiteNode {
  const member = state.durable.membership && memberOf(state.durable.membership, one.node as NodeId)
  if (!member || (one.state !== 'paused' && one.state !== 'running') || !isAcked(state, nowMs)) return one
  const isWaiting = member.node === state.self.node ? isInQuarantine(state) : contactOf(state, member.node).statement?.isInQuarantine
  return isWaiting === true || (member.standing === 'observing' && member.lastFence > 0) ? { ...one, state: 'resyncing' } : one
}

function siteRoom(room: string, nodes: readonly SiteNode[]): SiteRoom {
  // A node that was taken out of service does not make a silent room look alive.
  const active = nodes.filter(({ state }) => state !== 'fenced' && state !== 'maintenance')
  const isAll = (some: readonly SiteNode[], ...states: readonly NodeState[]): boolean => some.every(({ state }) => states.includes(state))
  if (active.length === 0) return { room, nodes, state: isAll(nodes, 'maintenance') ? 'maintenance' : 'fenced' }
  if (isAll(active, 'silent'))
    return { room, nodes, state: 'silent', silentSeconds: Math.min(...active.map((one) => one.silentSeconds ?? 0)) }
  if (isAll(active, 'paused', 'silent')) return { room, nodes, state: 'paused' }
  return { room, nodes, state: isAll(nodes, 'running') ? 'running' : isAll(nodes, 'running', 'resyncing') ? 'resyncing' : 'degraded' }
}

function siteLinks({ state, nowMs, paths, heardOnMs, storage }: AgentFacts): readonly SiteLink[] {
  const others = (state.durable.membership?.members ?? []).filter(({ room }) => room !== state.self.room).map(({ node }) => node)
  const heard = others.filter((node) => isHeard(state, node, nowMs))
  const isRecent = (atMs = -Infinity): boolean => nowMs - atMs <= state.timings.detectMs
  const heartbeats = paths.map((name): SiteLink => {
    const up = heard.filter((node) => isRecent(heardOnMs.get(`${node} ${name}`))).length
    return { name, kind: 'heartbeat', state: up === 0 ? 'down' : up < heard.length ? 'degraded' : 'up' }
  })
  const isConnected = others.some((node) => isRecent(contactOf(state, node).storageAtMs))
  const replication = storage.problem === null ? (isConnected ? 'up' : 'down') : 'unknown'
  const hasDrbd = storage.volumes.length > 0 || storage.problem !== null
  return [...heartbeats, ...(hasDrbd ? [{ name: 'DRBD', kind: 'replication', state: replication } as const] : [])]
}

/** The frozen volumes that a node writes. Undefined if it has not reported. */
export function frozenOn({ state, storage, reported }: SiteFacts, node: string): ReadonlySet<string> | undefined {
  const writers =
    node === state.self.node
      ? storage.volumes.filter(({ role }) => role === 'Primary')
      : reported?.(node as NodeId)?.filter(({ isPrimary }) => isPrimary)
  return writers && new Set(writers.filter(({ isFrozen }) => isFrozen).map(({ resource }) => resource))
}

type VmJudgement = Pick<SiteVm, 'state' | 'reason'>

/** KubeVirt calls an instance Running for as long as its node is silent, so the node's state comes first. */
export function instanceJudge(facts: SiteFacts, nodes: readonly SiteNode[]): (instance: VirtualMachineInstanceView) => VmJudgement {
  const byName = new Map(nodes.map((one) => [one.node, { state: one.state, frozen: frozenOn(facts, one.node) }]))
  const isAnySilent = nodes.some(({ state }) => state === 'silent')
  const isBlind = !facts.state.process.isApiReachable
  return (instance) => {
    const { namespace, nodeName: node, phase, claims, pause } = instance
    if (phase === 'Succeeded' || phase === 'Failed') return { state: 'off', reason: `its instance has ${phase.toLowerCase()}` }
    if (phase !== 'Running') return isBlind ? { state: 'unknown', reason: 'no API server answers' } : { state: 'starting' }
    const { state, frozen } = byName.get(node) ?? {}
    if (state === 'silent') return { state: 'unknown', reason: `${node} is silent` }
    if (state === 'fenced' || state === 'maintenance')
      return { state: isBlind || facts.state.brakes.isDryRun ? 'unknown' : 'starting', reason: `${node} is fenced` }
    if (state === 'paused') return { state: 'paused', reason: `${node} has no majority` }
    const ioError = ioErrorOf(instance)
    if (ioError !== undefined) return { state: 'down', reason: ioError }
    if (pause?.reason === 'PausedByUser') return { state: 'off', reason: 'paused by its user' }
    const resources = claims.map((claim) => facts.inventory?.resources.get(`${namespace}/${claim}`))
    if (resources.some((resource) => resource !== undefined && frozen?.has(resource)))
      return { state: 'frozen', reason: 'its disk waits for a lost replica' }
    const mayBeFrozen = frozen
      ? frozen.size > 0 && resources.includes(undefined)
      : state !== undefined && isAnySilent && facts.storage.volumes.length > 0
    return mayBeFrozen && claims.length > 0 ? { state: 'unknown', reason: 'its disk may be frozen' } : { state: 'running' }
  }
}

function siteVms(known: AgentFacts, nodes: readonly SiteNode[]): readonly SiteVm[] | undefined {
  const { inventory, losses, count, state: agent } = known
  if (!inventory) return undefined
  const judge = instanceJudge(known, nodes)
  const vms = new Map<string, SiteVm>()
  for (const [key, instance] of inventory.instances) {
    const { namespace, name, nodeName: node } = instance
    vms.set(key, { namespace, name, node, ...judge(instance) })
  }
  // An incident knows why a VM has no running instance. Without an API server, that may be outdated.
  const isCurrent = agent.process.isApiReachable
  const fenced = new Set(nodes.filter(({ state }) => state === 'fenced' || state === 'maintenance').map(({ node }) => node))
  const apply = ({ namespace, name, state, reason }: VmOutcome): void => {
    const key = fullName({ namespace, name })
    const instance = inventory.instances.get(key)
    if (state === 'running' || (instance?.phase === 'Running' && !fenced.has(instance.nodeName)) || (state === 'off' && !instance)) return
    const judged = state === 'starting' && !isCurrent ? 'unknown' : state
    vms.set(key, {
      namespace,
      name,
      node: instance?.nodeName ?? '',
      state: judged,
      ...(reason && state !== 'starting' && { reason: reason.message }),
    })
  }
  // A VM that was off at the end of an incident may have been started since.
  for (const { vms: outcomes, unfenced } of losses?.incidents.toReversed() ?? [])
    for (const outcome of outcomes) if (!unfenced || outcome.state !== 'off') apply(outcome)
  const protectionOf = protectionLookup(count?.protection, roomLosses(known), nodes)
  return [...vms.values()]
    .map((vm) => (vm.state === 'running' ? { ...vm, ...protectionOf(vm) } : vm))
    .sort((a, b) => VM_STATES.indexOf(a.state) - VM_STATES.indexOf(b.state) || (fullName(a) < fullName(b) ? -1 : 1))
}

/** The forecast lists a limited number of VMs, the protected ones last. Its counts tell whether it left out any others. */
function protectionLookup(protection: Protection | undefined, losses: readonly RoomLoss[], nodes: readonly SiteNode[]) {
  const forecasts = new Map(protection?.vms.map((vm) => [fullName(vm), vm]))
  const total = protection?.rooms.reduce((sum, { counts }) => sum + Object.values(counts).reduce((a, b) => a + b, 0), 0) ?? 0
  const areOthersProtected = total > forecasts.size && protection?.vms.at(-1)?.state === 'protected'
  const rooms = new Set(nodes.filter(({ state }) => state !== 'fenced' && state !== 'maintenance').map(({ room }) => room))
  const members = new Map(nodes.map(({ node, room }) => [node, losses.find((loss) => loss.room === room)]))
  return (vm: SiteVm): Pick<SiteVm, 'protection' | 'protectionReason' | 'ifArmed'> => {
    if (!members.has(vm.node)) return { protection: 'unprotected', protectionReason: 'its node is not a member' }
    if (rooms.size < 2) return { protection: 'unprotected', protectionReason: 'no other room runs' }
    const { namespace, name, node } = vm
    const unchecked = { state: 'unknown', reason: { code: 'Placement', message: 'it has not been checked yet' } } as const
    const own: VmForecast = forecasts.get(fullName(vm)) ?? {
      namespace,
      name,
      node,
      ...(areOthersProtected ? { state: 'protected' } : unchecked),
    }
    const after = (loss: RoomLoss | undefined) => {
      const forecast = inRoom(own, loss)
      return { protection: forecast.state, ...(remarkOn(forecast) !== '' && { protectionReason: remarkOn(forecast) }) }
    }
    const loss = members.get(node)
    return { ...after(loss), ...(loss?.ifArmed && { ifArmed: after(loss.ifArmed) }) }
  }
}

export function siteOf(known: AgentFacts): Site {
  const { state, nowMs } = known
  const nodes = siteNodes(known)
  const vms = siteVms(known, nodes)
  const counts = { down: 0, unknown: 0, frozen: 0, paused: 0, starting: 0, running: 0, off: 0 }
  for (const vm of vms ?? []) counts[vm.state] += 1
  const shown = nodes.map((one) => withReturn(known, one))
  return {
    rooms: [...Map.groupBy(shown, ({ room }) => room)]
      .map(([room, ofRoom]) => siteRoom(room, ofRoom))
      .sort((a, b) => (a.room < b.room ? -1 : 1)),
    links: siteLinks(known),
    witness: witnessState(state, nowMs),
    ...(vms && { vms, counts }),
  }
}
