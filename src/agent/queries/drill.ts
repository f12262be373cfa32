/** `roomfence drill ROOM`: plans a healthy room's failover with the real planner, and changes nothing. Adapter shell. */
import type { Advice } from '../../protocol/advice.ts'
import type { Configuration } from '../../config/schema.ts'
import { capacityAfterLoss } from '../../failover/brakes/capacity.ts'
import { fenceId, fullName } from '../../failover/fence/names.ts'
import type { DataGate } from '../../failover/fence/proofs.ts'
import type { Plan } from '../../failover/plan/plan.ts'
import { rehearse } from '../../failover/run/rehearse.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { contactOf } from '../../protocol/contact.ts'
import type { Epoch, NodeId } from '../../protocol/ids.ts'
import { JSON_NULL, type OrNull } from '../../protocol/json.ts'
import { fencedNodes, type Member, type Membership, withStanding } from '../../protocol/membership.ts'
import { proofTimesOf, type State } from '../../protocol/state.ts'
import { fenceWithinMs, graceLastsMs, silentAfterMs } from '../../protocol/timings.ts'
import type { Known } from '../../conditions/known.ts'
import { roomLosses } from '../../conditions/room-loss.ts'
import { readCluster } from '../../failover/capacity/capacity.ts'
import { missingReplica, type StorageFacts } from '../../storage/drbd/replicas/storage-proof.ts'

export interface Drill {
  readonly room: string
  readonly nodes: readonly string[]
  /** What would keep the room from being fenced, or its VMs from coming back by themselves. */
  readonly obstacles: readonly Advice[]
  /** From the loss to the fence, and to the first start; null: an operator would have to confirm that the nodes are off. */
  readonly fenceSeconds: number
  readonly startSeconds: OrNull<number>
  /** In order. */
  readonly moves: readonly { readonly stage: string; readonly workloads: readonly string[] }[]
  readonly blocked: readonly { readonly workload: string; readonly reason: string }[]
  /** Pods that would fit on no node. */
  readonly unplaced: readonly string[]
}

export interface DrillOptions {
  readonly client: KubeClient
  readonly configuration: Pick<Configuration, 'failover' | 'containment' | 'timings'>
  readonly known: Known
  readonly storageFacts: StorageFacts | undefined
  readonly signal: AbortSignal
}

/** Rejects if the room has no running member, or the cluster cannot be read. */
export async function drill(name: string, options: DrillOptions): Promise<Drill> {
  const { client, known } = options
  const { state, nowMs } = known
  const { membership } = state.durable
  if (!membership) throw new Error('there is no membership yet: run roomfence init')
  const lost = membership.members.filter(({ room, standing }) => room === name && standing !== 'fenced')
  if (lost.length === 0)
    throw new Error(`nothing runs in room ${name}; the rooms are ${[...new Set(membership.members.map(({ room }) => room))].join(', ')}`)
  const nodes = lost.map(({ node }) => node)
  const [plan, cluster] = await Promise.all([planOf(membership, nodes, options), readCluster(client, { signal: options.signal })])
  const fenceMs = fenceWithinMs(state.timings)
  const proofMs = proofWithinMs(state, lost, known)
  return {
    room: name,
    nodes,
    obstacles: roomLosses(state, { ...known, unplacedPods: new Map() }, nowMs).find(({ room }) => room === name)?.obstacles ?? [],
    fenceSeconds: Math.ceil(fenceMs / 1000),
    startSeconds: proofMs === undefined ? JSON_NULL : Math.ceil(Math.max(fenceMs, proofMs) / 1000),
    moves: movesOf(plan),
    blocked: plan.verdicts
      .filter(({ kind }) => kind !== 'ready' && kind !== 'skipped')
      .map(({ pod, classified, reason }) => ({ workload: fullName(classified.vmi ?? pod), reason })),
    unplaced: capacityAfterLoss(cluster.nodes, cluster.pods, new Set<string>(nodes), new Set<string>(fencedNodes(membership))).unplaced,
  }
}

async function planOf(now: Membership, nodes: readonly NodeId[], options: DrillOptions): Promise<Plan> {
  const { client, configuration, known, storageFacts, signal } = options
  const { failover, containment, timings } = configuration
  const without = storageFacts && { ...storageFacts, membership: { ...now, members: withStanding(now, nodes, 'fenced') } }
  const dataGate: DataGate = (volumes) => {
    const resources = volumes.filter(({ driver }) => failover.drbdDrivers.includes(driver)).map(({ handle }) => handle)
    const reason = without && missingReplica(without, resources)
    return reason === undefined ? { isOpen: true } : { isOpen: false, reason }
  }
  const epoch = (now.epoch + 1) as Epoch
  return rehearse({
    client,
    committed: {
      id: fenceId(epoch),
      epoch,
      clusterId: now.clusterId,
      nodes,
      rooms: [],
      reason: 'drill',
      carriedOutBy: known.state.self.node,
      isDryRun: true,
    },
    dataGate,
    config: { ...failover, apiCallMs: timings.apiCallMs, localDrivers: containment.localDrivers },
    signal,
  })
}

const movesOf = ({ stages }: Plan): Drill['moves'] =>
  stages
    .map(({ name, steps }) => ({
      stage: name,
      workloads: steps.flatMap((step) => (step.kind === 'delete-pod' ? [step.vm ?? fullName(step.pod)] : [])),
    }))
    .filter(({ workloads }) => workloads.length > 0)

/** The time until a proof holds: none in freeze mode, otherwise until permits and watchdogs have expired. */
function proofWithinMs(state: State, lost: readonly Member[], { storage: { volumes } }: Known): number | undefined {
  const graceMs = Math.max(
    0,
    ...lost.map(({ node }) => (node === state.self.node ? state.process.terms : contactOf(state, node).statement)?.graceMs ?? 0),
  )
  if (graceMs === 0 && volumes.length > 0 && volumes.every(({ hasFreezeMode }) => hasFreezeMode)) return 0
  const watchdogs = lost.map(({ node }) =>
    node === state.self.node ? state.process.watchdogMs : contactOf(state, node).statement?.watchdogMs,
  )
  const known = watchdogs.filter((watchdogMs) => watchdogMs !== undefined)
  return known.length < watchdogs.length
    ? undefined
    : silentAfterMs(proofTimesOf(state), Math.max(...known)) + graceLastsMs(proofTimesOf(state), graceMs)
}
