/** The coordinator's periodic check that each room's pods would fit into the other rooms. Adapter shell. */
import { createPoll } from '../../time/poll.ts'
import { type Capacity, capacityAfterLoss, type CountedPod } from '../brakes/capacity.ts'
import { skipReason } from '../plan/classify.ts'
import { OPT_OUT_ANNOTATION } from '../fence/names.ts'
import type { CallOptions, KubeClient } from '../../kubernetes/client.ts'
import { type NodeView, nodeView, paths, podView } from '../../kubernetes/resources.ts'
import { createSharing, type Share } from '../../kubernetes/sharing.ts'
import type { Log } from '../../observe/log.ts'
import type { Metrics } from '../../observe/metrics.ts'
import type { Membership } from '../../protocol/membership.ts'

export interface CapacityCountOptions {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly everyMs: number
  readonly membership: () => Membership | undefined
  /** Whether this agent is the coordinator, reaches the API server, and runs no failover. */
  readonly isMine: () => boolean
  readonly log: Log
  readonly metrics: Metrics
}

export interface CapacityCount {
  /** Called several times a second. It reads the cluster only when a count is due. */
  readonly review: () => void
  /** Pods that would find no node, by lost room. Empty on other agents. */
  readonly unplacedPods: () => ReadonlyMap<string, number>
  /** Non-members that run VMs or StatefulSet pods. Empty on other agents. */
  readonly unguarded: () => readonly string[]
  readonly stop: () => void
}

/** A page of this many pods takes one or two megabytes. */
const PAGE = 250
/** A new coordinator may have more urgent work first. */
const FIRST_AFTER_MS = 10_000
const NAMED_IN_LOG = 20

export function createCapacityCount(options: CapacityCountOptions): CapacityCount {
  const { nowMs, everyMs, metrics, log } = options
  const stopping = new AbortController()
  let mineSinceMs: number | undefined
  const logged = new Map<string, string>()
  const unplacedPods = new Map<string, number>()
  let unguarded: readonly string[] = []

  const count = async (membership: Membership): Promise<void> => {
    const seen = await readCluster(options.client, { signal: stopping.signal })
    const rooms = roomsAtRisk(membership)
    if (!options.isMine()) return
    forget()
    unguarded = showUnguarded(metrics, membership, seen.pods)
    for (const { room, lost, fenced } of rooms) {
      const capacity = capacityAfterLoss(seen.nodes, seen.pods, lost, fenced)
      show(metrics, room, capacity)
      unplacedPods.set(room, capacity.unplaced.length)
      logUnplaced(room, capacity)
    }
    metrics.capacityCounts.inc({ outcome: 'ok' })
  }
  const onError = (error: unknown): void => {
    if (stopping.signal.aborted) return
    metrics.capacityCounts.inc({ outcome: 'failed' })
    log.warn({ error }, 'cannot check the spare capacity; trying again later')
  }
  const poll = createPoll(count, { nowMs, everyMs, onError })

  const logUnplaced = (room: string, { unplaced }: Capacity): void => {
    const names = unplaced.slice(0, NAMED_IN_LOG).join(', ')
    if (names === (logged.get(room) ?? '')) return
    logged.set(room, names)
    if (unplaced.length === 0) log.info({ room }, `everything that runs in ${room} would find a place if it were lost`)
    else log.warn({ room, unplaced: unplaced.length, first: names }, `${unplaced.length} pods would find no node if ${room} were lost`)
  }

  const forget = (): void => {
    for (const gauge of gaugesOf(metrics)) gauge.reset()
    unplacedPods.clear()
    unguarded = []
  }

  return {
    review: () => {
      if (!options.isMine()) {
        // Stale metrics are worse than none.
        if (mineSinceMs !== undefined) forget()
        mineSinceMs = undefined
        poll.makeDue()
        return
      }
      mineSinceMs ??= nowMs()
      const membership = options.membership()
      if (membership && nowMs() - mineSinceMs >= Math.min(FIRST_AFTER_MS, everyMs)) poll.runIfDue(membership)
    },
    unplacedPods: () => unplacedPods,
    unguarded: () => unguarded,
    stop: () => {
      stopping.abort()
    },
  }
}

const gaugesOf = (metrics: Metrics) => [
  metrics.capacityMovingCpu,
  metrics.capacityMovingMemory,
  metrics.capacityMovingPods,
  metrics.capacityFreeCpu,
  metrics.capacityFreeMemory,
  metrics.capacityUnplaced,
  metrics.unguarded,
]

/** @returns the non-members that run workloads which must not run twice. */
function showUnguarded(metrics: Metrics, { members }: Membership, pods: readonly SeenPod[]): readonly string[] {
  const known = new Set<string>(members.map(({ node }) => node))
  const found = new Set(pods.filter(({ isAlone, nodeName }) => isAlone && !known.has(nodeName)).map(({ nodeName }) => nodeName))
  for (const node of found) metrics.unguarded.set({ node }, 1)
  return [...found].sort()
}

function show(metrics: Metrics, room: string, { moving, free, unplaced }: Capacity): void {
  metrics.capacityMovingCpu.set({ room }, moving.cpuMilli / 1_000)
  metrics.capacityMovingMemory.set({ room }, moving.memoryBytes)
  metrics.capacityMovingPods.set({ room }, moving.pods)
  metrics.capacityFreeCpu.set({ room }, free.cpuMilli / 1_000)
  metrics.capacityFreeMemory.set({ room }, free.memoryBytes)
  metrics.capacityUnplaced.set({ room }, unplaced.length)
}

interface RoomAtRisk {
  readonly room: string
  readonly lost: ReadonlySet<string>
  readonly fenced: ReadonlySet<string>
}

/** Rooms that still run something, as long as another room does too: the last one is never fenced. */
function roomsAtRisk({ members }: Membership): readonly RoomAtRisk[] {
  const running = members.filter(({ standing }) => standing !== 'fenced')
  const fenced = new Set<string>(members.filter(({ standing }) => standing === 'fenced').map(({ node }) => node))
  const rooms = [...Map.groupBy(running, ({ room }) => room)]
  if (rooms.length < 2) return []
  return rooms.map(([room, inRoom]) => ({ room, lost: new Set<string>(inRoom.map(({ node }) => node)), fenced }))
}

interface SeenPod extends CountedPod {
  /** It must not run twice: a VM, or a pod of a StatefulSet. */
  readonly isAlone: boolean
}

/** Lists nodes and pods page by page, and keeps only a few fields. */
export async function readCluster(
  client: KubeClient,
  call: CallOptions = {},
): Promise<{ readonly nodes: readonly NodeView[]; readonly pods: readonly SeenPod[] }> {
  const nodes = await client.list(paths.nodes, { project: nodeView, limit: PAGE, ...call })
  const pods = await client.list(paths.pods, {
    project: countedPod(createSharing()),
    fieldSelector: 'spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed',
    limit: PAGE,
    ...call,
  })
  return { nodes: nodes.items, pods: pods.items }
}

const countedPod =
  (share: Share) =>
  (object: unknown): SeenPod => {
    const pod = podView(object, share)
    const { namespace, name, nodeName, priority, requests, tolerations } = pod
    const isOptedOut = (pod.annotations[OPT_OUT_ANNOTATION] ?? 'false') !== 'false'
    const isAlone = ['VirtualMachineInstance', 'StatefulSet'].includes(pod.owner?.kind ?? '')
    return {
      namespace,
      name,
      nodeName,
      priority,
      requests,
      tolerations,
      isAlone,
      isStayingBehind: skipReason(pod, isOptedOut) !== undefined,
    }
  }
