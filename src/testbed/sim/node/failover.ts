/** Runs the shipped failover planner against the simulated API server. It executes one step per tick, so that faults can strike between any two. */
import { coordinator } from '../../../consensus/protocol/contact.ts'
import { fencedNodes, type Member } from '../../../consensus/protocol/membership.ts'
import { hasPermit, isReliable, mustKill } from '../../../consensus/protocol/running.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import { frozenVolumes } from '../../../domain/drbd/replicas/storage-proof.ts'
import { FENCED_TAINT_KEY } from '../../../domain/failover/fence/names.ts'
import type { Proofs } from '../../../domain/failover/fence/proofs.ts'
import type { PlanInput } from '../../../domain/failover/plan/plan-input.ts'
import { type Plan, planFailover } from '../../../domain/failover/plan/plan.ts'
import type { Step } from '../../../domain/failover/plan/steps.ts'
import { gateOf } from '../../../domain/proofs/data-gate.ts'
import { createProofs } from '../../../domain/proofs/proofs.ts'
import { runsRelease } from '../observer/array.ts'
import { checkOrdered } from '../observer/kills.ts'
import { checkDeclaredStopped } from '../observer/writers.ts'
import { longestCallMs, type ApiWrite, nodeAsRead, noteNodeWritten, podAsRead, writeToApi } from '../world/api.ts'
import { reachesApi } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { executeOnArray, withArrayObjects } from './array-failover.ts'
import { committedFenceOf, podUid, snapshotFor } from './cluster-view.ts'
import { failoverConfig, shippedFailover } from './failover-config.ts'
import { localMs, whenAwake } from './process.ts'
import { storageFacts } from './replicas.ts'

/** Polling stands in for the shipped agent's watches. */
const LOOK_EVERY_MS = 250

export function executeFences(world: World, node: SimNode): void {
  let hasCalled = executeNext(world, node)
  while (hasCalled && world.options.isFailoverQuick === true) hasCalled = executeNext(world, node)
}

/** @returns whether it made a call. */
function executeNext(world: World, node: SimNode): boolean {
  const { state } = node
  const membership = state?.durable.membership
  if (!state || !membership || !isReliable(state) || mustKill(state)) return false
  if (world.api.taints.size === 0 && fencedNodes(membership).length === 0) return false
  const nowMs = localMs(world, node)
  // Without a permit, this node may be fenced and its view outdated.
  if (!hasPermit(state, nowMs)) return false
  if (node.isCalling || !reachesApi(world, node) || coordinator(state, nowMs) !== node.name) return false
  const fenced = membership.members.filter((member) => member.standing === 'fenced')
  if (untaintOne(world, node, membership.epoch, fenced)) return true
  if (nowMs < node.looksAgainAtMs) return false
  for (const epoch of new Set(fenced.map(({ lastFence }) => lastFence))) {
    const committed = committedFenceOf(membership, epoch, node)
    if (isExecuted(world, committed)) continue
    const plan = planNow(world, node, state, committed)
    const recorded = world.api.fences.get(epoch)
    const step = plan.stages.flatMap(({ steps }) => steps).find(({ kind }) => kind !== 'vm' && kind !== 'same-boot')
    // Workloads are recorded before any of them is touched.
    if (step && JSON.stringify(recorded?.workloads) !== JSON.stringify(plan.status.workloads)) {
      writeToApi(world, node, {
        isAsRead: () => world.api.fences.get(epoch) === recorded,
        apply: () => void world.api.fences.set(epoch, plan.status),
      })
      return true
    }
    if (!step) continue
    if (!executeOnArray(world, node, step)) execute(world, node, committed, step)
    return true
  }
  node.looksAgainAtMs = nowMs + (world.options.isFailoverQuick === true ? 0 : LOOK_EVERY_MS)
  return false
}

/** No step is left. An API rollback or a newly bound pod starts the fence again. */
const isExecuted = ({ api, array, nodeByName }: World, { nodes, epoch }: PlanInput['committed']): boolean =>
  nodes.every((name) => {
    const index = nodeByName.get(name)?.index ?? -1
    if (array?.volumes.some(({ node }) => node === index) || (array?.leader?.node === index && !array.leader.isReleased)) return false
    return api.taints.get(index) === epoch && api.outOfService.has(index) && !api.placement.includes(index)
  })

function planNow(world: World, node: SimNode, state: State, committed: PlanInput['committed']): Plan {
  const nowMs = localMs(world, node)
  const facts = storageFacts(node)
  const proofs = createProofs({ state: () => state, nowMs: () => nowMs, storageFacts: () => facts, isBlocked: () => undefined })
  const waiting = node.waitingSinceMs.get(committed.epoch) ?? new Map<string, number>()
  const plan = planFailover({
    committed,
    snapshot: withArrayObjects(world, snapshotFor(world, committed)),
    proofs: runsRelease(node) ? withoutKernelProofs(proofs) : proofs,
    dataGate: (volumes) => gateOf(facts, volumes, shippedFailover.drbdDrivers),
    frozenVolumes: (lost) => (facts ? frozenVolumes(facts, lost) : []),
    config: failoverConfig(world.options),
    nowMs,
    sinceMs: waiting,
    isoTime: '',
  })
  node.waitingSinceMs.set(committed.epoch, new Map([...plan.subjects].map((subject) => [subject, waiting.get(subject) ?? nowMs])))
  return plan
}

/** A released agent knows only the proof that the workloads have stopped. */
const withoutKernelProofs = (proofs: Proofs): Proofs => ({
  node: (node) => proofs.node(node),
  workload: (node, resources) => proofs.workload(node, resources),
})

function execute(world: World, node: SimNode, { epoch }: PlanInput['committed'], step: Step): void {
  switch (step.kind) {
    case 'taint':
      if (step.taint.key === FENCED_TAINT_KEY) return taintNode(world, node, step.node, epoch)
      return setOutOfService(world, node, step.node)
    case 'tolerate': {
      const { uid } = step.pod
      return writeToApi(world, node, {
        isAsRead: () => world.volumes.some(({ vm }) => podUid(world, vm) === uid),
        apply: () => {
          world.api.tolerations.set(uid, step.tolerations)
          world.count('pods made immune')
        },
      })
    }
    case 'delete-pod':
      return deletePod(world, node, step.pod.uid)
    case 'vm':
    case 'same-boot':
    case 'back-in-service':
    case 'exclude':
    case 'fail-pod':
    case 'release-lease':
    case 'release-volumes':
      throw new Error(`nothing in the virtual cluster asks for ${step.key}`)
  }
}

function taintNode(world: World, node: SimNode, name: string, epoch: number): void {
  const index = world.nodeByName.get(name)?.index ?? -1
  decideToWrite(world, node, 'tainting', {
    isAsRead: nodeAsRead(world, index),
    apply: () => {
      world.api.taints.set(index, epoch)
      noteNodeWritten(world, index)
      world.note(`${node.name} taints ${name}`)
    },
  })
}

function setOutOfService(world: World, node: SimNode, name: string): void {
  const index = world.nodeByName.get(name)?.index ?? -1
  writeToApi(world, node, {
    isAsRead: nodeAsRead(world, index),
    apply: () => {
      world.api.outOfService.add(index)
      noteNodeWritten(world, index)
      world.note(`${node.name} sets ${name} out of service`)
      checkDeclaredStopped(world, index)
    },
  })
}

function deletePod(world: World, node: SimNode, uid: string): void {
  const vm = world.volumes.find((volume) => podUid(world, volume.vm) === uid)?.vm
  if (vm === undefined) return
  decideToWrite(world, node, 'ordering', {
    isAsRead: podAsRead(world, vm),
    apply: () => {
      const from = world.api.placement[vm] ?? -1
      world.api.placement[vm] = undefined
      world.ordered.add(vm)
      world.count('failovers')
      world.note(`${node.name} deletes the pod of vm${vm} on ${world.nodes[from]?.name}`)
      checkOrdered(world, vm, from)
    },
  })
}

/** The agent may stall or crash between its check and the call. After a stall longer than the call's timeout, it drops the call. */
function decideToWrite(world: World, node: SimNode, moment: 'tainting' | 'ordering', write: ApiWrite): void {
  const { life } = node
  const lookedAtMs = localMs(world, node)
  world.strike(moment, node)
  if (node.life !== life) return
  if (node.stoppedUntilMs <= world.timeline.nowMs) return writeToApi(world, node, write)
  whenAwake(world, node, () => {
    if (node.life !== life || !reachesApi(world, node) || localMs(world, node) - lookedAtMs > longestCallMs(world, node)) return
    world.count('writes after a stop')
    if (write.isAsRead()) writeToApi(world, node, write)
  })
}

/** Removes the taint of an un-fenced node, if this agent has learned the taint's epoch. */
function untaintOne(world: World, node: SimNode, epoch: number, fenced: readonly Member[]): boolean {
  for (const [index, taint] of world.api.taints) {
    const name = world.nodes[index]?.name
    if (taint > epoch || fenced.some((member) => member.node === name)) continue
    writeToApi(world, node, {
      isAsRead: nodeAsRead(world, index),
      apply: () => {
        world.api.taints.delete(index)
        world.api.outOfService.delete(index)
        world.api.unfenced.set(index, Math.max(epoch, world.api.unfenced.get(index) ?? -1))
        noteNodeWritten(world, index)
        world.note(`${node.name} removes the taint of ${name}`)
      },
    })
    return true
  }
  return false
}
