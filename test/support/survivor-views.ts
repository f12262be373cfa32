/** What a survivor's planner is given in tests: everything is known and well, unless a test says otherwise. */
import type { PeerMemory, Reading, ReplicaMemory } from '../../src/domain/drbd/volume/memory.ts'
import type { Resource } from '../../src/domain/drbd/model.ts'
import type { SurvivorView } from '../../src/domain/drbd/plan/survivor-view.ts'
import { readFileSync } from 'node:fs'
import { parseStatus } from '../../src/domain/drbd/adapter/status.ts'

/** The memory of a peer that was in sync when it was lost. */
const wellRemembered: PeerMemory = {
  confirmation: 'confirmed',
  lostAtMs: 0,
  connectedAtMs: -Infinity,
  hasPeerNoticed: false,
  isClient: false,
}

export const remembered = (peers: Iterable<string>, change: Partial<PeerMemory> = {}): ReplicaMemory =>
  new Map([...peers].map((peer) => [peer, { ...wellRemembered, ...change }]))

/** A reading on a voter, whose connected peers all confirm its replica. */
export const readingOf = (resource: Resource, readAtMs: number, change: Partial<Reading> = {}): Reading => ({
  resource,
  readAtMs,
  mayTrust: true,
  statementOf: () => ({ isConnected: true, isUpToDate: true, receivedAtMs: Infinity }),
  hasGivenUp: () => false,
  ...change,
})

const nobody: ReadonlySet<string> = new Set()

/** Nothing has happened. */
export const quietView = (resource: Resource, shown: SurvivorView['shown']): SurvivorView => ({
  resource,
  shown,
  members: new Set(resource.connections.map(({ peer }) => peer)),
  standing: 'unfenced',
  returning: nobody,
  newest: nobody,
  leaving: nobody,
  fenced: nobody,
  rejoining: nobody,
  statedFreezeMode: nobody,
  provedStopped: nobody,
  confirmedSecondary: nobody,
  ordered: nobody,
  tried: nobody,
  thawing: nobody,
  touched: nobody,
  unlocked: nobody,
  memory: remembered(resource.connections.map(({ peer }) => peer)),
  lastAcks: new Map(),
  reportedBehindAtMs: new Map(),
  consentedSinceMs: () => Infinity,
  settled: nobody,
  covered: nobody,
  dependent: nobody,
  detached: nobody,
  hasCurrentSource: false,
  reportingTargets: new Set(),
  unreadable: nobody,
  held: nobody,
  unguarded: nobody,
  isSuspect: false,
  approvedBy: undefined,
  formerQuorum: undefined,
  goodReplicas: nobody,
  staleReadsUntilMs: undefined,
  nowMs: 100,
})

/** A fenced node that has killed its workloads. It follows `survivors`, and disconnected `cutOff` before its own fence. */
export const loserView = (resource: Resource, survivors = nobody, cutOff = nobody, newest = nobody): SurvivorView => ({
  ...quietView(resource, undefined),
  standing: 'killed',
  members: new Set([...survivors, ...cutOff]),
  confirmedSecondary: survivors,
  fenced: cutOff,
  touched: cutOff,
  newest,
})

export const drbdFixture = (name: string): string =>
  readFileSync(new URL(`../../src/domain/drbd/fixtures/${name}.txt`, import.meta.url), 'utf8')

/** The first resource of a status that a real DRBD printed. */
export function recordedStatus(name: string): Resource {
  const [resource] = parseStatus(drbdFixture(`${name}.status`))
  if (resource === undefined) throw new Error(`no resource in ${name}`)
  return resource
}
