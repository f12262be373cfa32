/** What stands on the two nodes of the datastore's world: power, an instance, an agent. */
import type { Action } from '../../src/datastore/instance.ts'
import type { LockedSince } from '../../src/datastore/own-statement.ts'
import type * as rules from '../../src/datastore/takeover.ts'
import type { Sent } from '../../src/datastore/other-statement.ts'
import { genesis } from '../../src/protocol/genesis.ts'
import { clusterId, incarnation, nodeId, room } from '../../src/protocol/ids.ts'
import type { Membership } from '../../src/protocol/membership.ts'

export interface InstanceState {
  isUp: boolean
  role: 'primary' | 'standby'
  log: number[]
  /** The same, to be looked up. */
  has: Set<number>
  /** Written here, and not acknowledged yet. */
  readonly waiting: Set<number>
  isReleased: boolean
  isClosed: boolean
  /** Until its next start. */
  isPaused: boolean
  /** When replication was last made synchronous, and how long that took to apply. */
  lockedAt: number
  lockTakes: number
}

export interface AgentState {
  isUp: boolean
  /** When it was there last. */
  seenAt: number
  /** On its disk. */
  kept: rules.KeptDatastore
  membership: Membership
  since: LockedSince
  heard: rules.HeardStatement | undefined
  sequence: number
  readonly sent: Sent
  /** Its status asks for a rebuild of the instance. */
  isOld: boolean
  /** It waits for an action on its instance. */
  isActing: boolean
  lastAction: Action | undefined
  /** No permit yet since its node's boot. */
  isStarting: boolean
  aliveAt: number
}

export interface Place {
  readonly name: string
  readonly instance: InstanceState
  readonly agent: AgentState
  hasPower: boolean
  unfencedAt: number
  /** An operator promised that it does not start before it is rebuilt. */
  isHeld: boolean
}

export function randomOf(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}

export const newPlace = (name: string, role: 'primary' | 'standby', membership: Membership, kept: rules.KeptDatastore): Place => ({
  name,
  hasPower: true,
  unfencedAt: -Infinity,
  isHeld: false,
  instance: {
    isUp: true,
    role,
    log: [],
    has: new Set(),
    waiting: new Set(),
    isReleased: false,
    isClosed: false,
    isPaused: false,
    lockedAt: -100,
    lockTakes: 0,
  },
  agent: {
    isUp: true,
    seenAt: 0,
    kept,
    membership,
    since: undefined,
    heard: undefined,
    sequence: 0,
    sent: new Map(),
    isOld: false,
    isActing: false,
    lastAction: undefined,
    isStarting: false,
    aliveAt: 0,
  },
})

/** Both nodes vote. */
export const first = (): Membership =>
  genesis(
    clusterId('test'),
    ['a1', 'b1'].map((node) => ({
      node: nodeId(node),
      room: room(node.slice(0, 1)),
      incarnation: incarnation(`${node}-1`),
      addresses: [],
    })),
    room('a'),
    'w0',
  )
