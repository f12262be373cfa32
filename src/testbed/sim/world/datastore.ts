/** The simulated datastore: a write log on each of two nodes, one replicated to the other (docs/protocol/datastore.md). */
import type { Incarnation } from '../../../consensus/protocol/ids.ts'
import type { Action, InstanceReading } from '../../../domain/datastore/instance.ts'
import type { Datastore } from '../../../domain/datastore/runtime/run-datastore.ts'
import type { StoredDatastore } from '../../../domain/datastore/takeover.ts'
import type { DatastoreWorld } from '../schedule/schedule.ts'

/** The objects that an API server on an outdated instance shows. */
export interface ApiState {
  readonly placement: readonly (number | undefined)[]
  readonly taints: readonly (readonly [number, number])[]
  readonly fences: ReadonlyMap<string, object>
}

/** The shipped datastore runtime of the latest agent process beside an instance. */
interface DatastoreAgent {
  readonly runtime: Datastore
  readonly life: number
  /** The state file, which lasts as long as the incarnation. */
  readonly file: { saved: StoredDatastore | undefined }
  readonly incarnation: Incarnation
}

export interface SimInstance {
  /** The index of its node. */
  readonly node: number
  /** When its process restarts. */
  downUntilMs: number
  /** An operator keeps it stopped until it is rebuilt. */
  isHeld: boolean
  role: 'primary' | 'standby'
  log: number[]
  /** The log as a set. */
  has: Set<number>
  /** Written here, and not acknowledged yet. */
  readonly waiting: Set<number>
  isReleased: boolean
  isClosed: boolean
  /** Until its next start. */
  isPaused: boolean
  isStarted: boolean
  /** When it was last set to synchronous replication, and how long its processes took to apply that. */
  lockedAtMs: number
  lockTakesMs: number
  /** Acknowledged writes were abandoned in its favour, so its promotion rolls the API server back. */
  isBehind: boolean
  /** The number of acknowledged writes that are known to be here. */
  checked: number
  api: ApiState
  agent: DatastoreAgent | undefined
}

export interface SimDatastore {
  readonly isSynchronous: boolean
  readonly mayGiveUpMs: number
  readonly instances: readonly [SimInstance, SimInstance]
  /** The instance that was promoted last. */
  current: SimInstance
  writes: number
  /** By write, in true time. */
  readonly writtenAtMs: number[]
  /** All acknowledged writes, except those that an operator abandoned. */
  acknowledged: number[]
}

const emptyApi: ApiState = { placement: [], taints: [], fences: new Map() }

const newInstance = (node: number, role: SimInstance['role']): SimInstance => ({
  node,
  downUntilMs: -Infinity,
  isHeld: false,
  role,
  log: [],
  has: new Set(),
  waiting: new Set(),
  isReleased: false,
  isClosed: false,
  isPaused: false,
  isStarted: true,
  lockedAtMs: -Infinity,
  lockTakesMs: 0,
  isBehind: false,
  checked: 0,
  api: emptyApi,
  agent: undefined,
})

/** @param nodes the indices of the nodes with the primary and with the standby */
export function createDatastore(
  [primary, standby]: readonly [number, number],
  { isSynchronous, mayGiveUpMs = 0 }: Pick<DatastoreWorld, 'isSynchronous' | 'mayGiveUpMs'>,
): SimDatastore {
  const instances = [newInstance(primary, 'primary'), newInstance(standby, 'standby')] as const
  return { isSynchronous, mayGiveUpMs, instances, current: instances[0], writes: 0, writtenAtMs: [], acknowledged: [] }
}

export const otherInstance = ({ instances: [a, b] }: SimDatastore, instance: SimInstance): SimInstance => (instance === a ? b : a)

/** Whether it acknowledges nothing that the other one lacks. */
export const isWaiting = ({ isSynchronous }: SimDatastore, { isReleased, lockedAtMs, lockTakesMs }: SimInstance, nowMs: number): boolean =>
  isSynchronous && !isReleased && nowMs >= lockedAtMs + lockTakesMs

/** Diverged logs cannot replicate. */
export const mayFollow = (standby: SimInstance, primary: SimInstance): boolean =>
  primary.role === 'primary' &&
  standby.role === 'standby' &&
  standby.log.length <= primary.log.length &&
  standby.log.at(-1) === primary.log[standby.log.length - 1]

export function append(instance: SimInstance, write: number): void {
  instance.log.push(write)
  instance.has.add(write)
}

const ENTRY_BYTES = 100

/** @param settledMs how long a setting takes to reach every process of the instance */
export function readingOf(
  datastore: SimDatastore,
  instance: SimInstance,
  isLinked: boolean,
  nowMs: number,
  settledMs: number,
): InstanceReading {
  const other = otherInstance(datastore, instance)
  const followedTo = isLinked && mayFollow(other, instance) ? other.log.length * ENTRY_BYTES : undefined
  return {
    role: instance.role,
    position: instance.log.length * ENTRY_BYTES,
    followedTo,
    isFollowing: isLinked && mayFollow(instance, other),
    isLocked: datastore.isSynchronous && followedTo !== undefined && !instance.isReleased && nowMs >= instance.lockedAtMs + settledMs,
    weakness: '',
    isWaiting: datastore.isSynchronous && !instance.isReleased,
    isReleased: instance.isReleased,
    isClosed: instance.isClosed,
    hasOldSessions: false,
    newestAgoMs: nowMs - (datastore.writtenAtMs[instance.log.at(-1) ?? 0] ?? 0),
    otherTools: [],
  }
}

/** Applies a command. Clients that are disconnected get no acknowledgement. */
export function perform(instance: SimInstance, action: Action, nowMs: number, lockTakesMs: number): void {
  switch (action) {
    case 'promote':
      instance.role = 'primary'
      return
    case 'release':
      instance.isReleased = true
      return
    case 'lock':
      Object.assign(instance, { isReleased: false, lockedAtMs: nowMs, lockTakesMs })
      return
    case 'pause':
    case 'close':
      Object.assign(instance, { isClosed: true, isPaused: action === 'pause' })
      instance.waiting.clear()
      return
    case 'open':
      Object.assign(instance, { isClosed: false, isPaused: false })
  }
}

/** An operator rebuilds it as a standby, with the other instance's settings. */
export function makeAnew(instance: SimInstance, { log, isReleased, isClosed, isPaused, api }: SimInstance): void {
  Object.assign(instance, {
    isHeld: false,
    role: 'standby',
    log: [...log],
    has: new Set(log),
    isReleased,
    isClosed,
    isPaused,
    isBehind: false,
    checked: 0,
    api,
  })
  instance.waiting.clear()
}
