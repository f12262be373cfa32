/** The coordinator's periodic check that each room's pods would fit into the other rooms. Adapter shell. */
import type { Membership } from '../../../consensus/protocol/membership.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import type { Log } from '../../../lib/observe/log.ts'
import type { Metrics } from '../../../lib/observe/metrics.ts'
import { createPoll } from '../../../lib/time/poll.ts'
import { type Capacity, capacityAfterLoss } from '../../scheduling/capacity.ts'
import { type Protection, protectionOf, type VmForecast } from '../outcome/protection.ts'
import { type ControlPlane, findControlPlane } from './control-plane.ts'
import type { Forecast } from './forecast.ts'
import { readCluster, type SeenCluster, type SeenPod } from './read-cluster.ts'

export interface CapacityCountOptions {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly everyMs: number
  readonly roomLabel: string
  readonly membership: () => Membership | undefined
  /** Whether this agent is the coordinator, reaches the API server, and runs no failover. */
  readonly isMine: () => boolean
  readonly log: Log
  readonly metrics: Metrics
}

export interface Forecaster {
  readonly forecast: (room: string, cluster: SeenCluster) => Promise<Pick<Forecast, 'capacity' | 'vms'>>
  readonly isoTime: () => string
}

/** What the coordinator finds by reading the whole cluster. It publishes this, so that every agent gives the same answer. */
export interface ClusterCount {
  readonly epoch: number
  readonly protection: Protection | undefined
  /** Pods that would find no node, by lost room. */
  readonly unplacedPods: Readonly<Record<string, number>>
  /** Non-members that run VMs or StatefulSet pods. */
  readonly unguarded: readonly string[]
  readonly controlPlane: ControlPlane
}

export interface CapacityCount {
  /** Called several times a second. It reads the cluster only when a count is due. */
  readonly review: (forecaster?: Forecaster) => void
  /** Undefined on other agents, and until the first count of this epoch. */
  readonly result: () => ClusterCount | undefined
  readonly stop: () => void
}

/** A new coordinator may have more urgent work first. */
const FIRST_AFTER_MS = 10_000
const NAMED_IN_LOG = 20

export function createCapacityCount(options: CapacityCountOptions): CapacityCount {
  const { nowMs, everyMs, metrics, log } = options
  const stopping = new AbortController()
  let mineSinceMs: number | undefined
  const logUnplaced = createUnplacedLog(log)
  let result: ClusterCount | undefined
  let countedEpoch: number | undefined

  const count = async (membership: Membership, forecaster: Forecaster | undefined): Promise<void> => {
    const seen = await readCluster(options.client, { signal: stopping.signal })
    const rooms = roomsAtRisk(membership)
    const results = await countRooms(rooms, seen, forecaster)
    if (!options.isMine()) return
    forget()
    result = {
      epoch: membership.epoch,
      protection: forecaster && protectionOf(new Map(results.map(({ room, vms }) => [room, vms])), forecaster.isoTime()),
      unplacedPods: Object.fromEntries(results.map(({ room, capacity }) => [room, capacity.unplaced.length])),
      unguarded: showUnguarded(metrics, membership, seen.pods),
      controlPlane: findControlPlane(seen.nodes, seen.pods, options.roomLabel),
    }
    for (const { room, capacity } of results) {
      show(metrics, room, capacity)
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

  const forget = (): void => {
    for (const gauge of gaugesOf(metrics)) gauge.reset()
    result = undefined
  }

  return {
    review: (forecaster) => {
      const membership = options.membership()
      if (!options.isMine() || membership?.epoch !== countedEpoch) {
        // Stale metrics are worse than none.
        if (mineSinceMs !== undefined) forget()
        mineSinceMs = undefined
        countedEpoch = membership?.epoch
        poll.makeDue()
      }
      if (!options.isMine()) return
      mineSinceMs ??= nowMs()
      if (membership && nowMs() - mineSinceMs >= Math.min(FIRST_AFTER_MS, everyMs)) poll.runIfDue(membership, forecaster)
    },
    result: () => result,
    stop: () => {
      stopping.abort()
    },
  }
}

/** Only a room with VMs needs the whole forecast, which reads much more. */
async function countRooms(rooms: readonly RoomAtRisk[], seen: SeenCluster, forecaster: Forecaster | undefined) {
  const results: { readonly room: string; readonly capacity: Capacity; readonly vms: readonly VmForecast[] }[] = []
  for (const { room, lost, fenced } of rooms) {
    const hasVms = seen.pods.some(({ ownerKind, nodeName }) => ownerKind === 'VirtualMachineInstance' && lost.has(nodeName))
    const { capacity, vms } =
      hasVms && forecaster
        ? await forecaster.forecast(room, seen)
        : { capacity: capacityAfterLoss(seen.nodes, seen.pods, lost, fenced), vms: [] }
    results.push({ room, capacity, vms })
  }
  return results
}

/** Logs each change of the pods without a place. */
function createUnplacedLog(log: Log): (room: string, capacity: Capacity) => void {
  const logged = new Map<string, string>()
  return (room, { unplaced }) => {
    const names = unplaced.slice(0, NAMED_IN_LOG).join(', ')
    if (names === (logged.get(room) ?? '')) return
    logged.set(room, names)
    if (unplaced.length === 0) log.info({ room }, `no pod of ${room} is known to lack a place if it were lost`)
    else log.warn({ room, unplaced: unplaced.length, first: names }, `${unplaced.length} pods would find no node if ${room} were lost`)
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
