/** What an agent knows in a healthy cluster, for tests of conditions and of the surfaces that print them. */
import { statusOf } from '../../src/app/agent/queries/status.ts'
import type { AgentFacts } from '../../src/report/conditions/agent-facts.ts'
import { conditionTypes } from '../../src/report/conditions/catalogue.ts'
import { createMetrics } from '../../src/lib/observe/metrics.ts'
import { SPOKEN } from '../../src/consensus/protocol/formats.ts'
import { agreedOf, defaultTimings } from '../../src/consensus/protocol/timings.ts'
import { ConditionTracker } from '../../src/report/conditions/tracker.ts'
import { testEnv } from './env.ts'
import { type Agent, agent, first, heartbeat } from './protocol-states.ts'

export const AT_MS = 10_000
export const volume = {
  resource: 'pvc-1',
  role: 'Primary',
  isFrozen: false,
  hasFreezeMode: true,
  reasons: [],
  warnings: [],
  unconfirmedBy: [],
  waitsFor: null,
}

export const setup = (more: object = {}) => ({ kind: 'setup', formats: SPOKEN, times: agreedOf(defaultTimings), ...more }) as const

/** The coordinator's count of a cluster that has nothing against the loss of either room. */
export const counted = (more: Partial<AgentFacts['count']> = {}): NonNullable<AgentFacts['count']> => ({
  protection: { at: '', rooms: [], vms: [] },
  unguarded: [],
  ...more,
  problems: { a: [], b: [], ...more?.problems },
})

/** What a1 knows in a healthy cluster. */
export function healthy(membership = first): { readonly made: Agent; readonly known: AgentFacts } {
  const made = agent('a1', { durable: { membership } })
  const peers = ['a2', 'b1', 'b2']
  for (const node of peers) made.hear(node, heartbeat(membership), AT_MS)
  for (const node of peers) made.hear(node, setup(), AT_MS)
  made.state.process.witness.newestFormat = SPOKEN.most
  made.state.process.watchdogMs = 5_000
  made.state.process.witness.answeredAtMs = AT_MS
  made.state.epoch.carriedUntilMs = AT_MS + 5_000
  const known: AgentFacts = {
    state: made.state,
    nowMs: AT_MS,
    configured: { error: undefined, warnings: [], apiServerRooms: ['a'], hasWitness: true, watchdogMs: () => 5_000 },
    isOnHost: false,
    underWay: [],
    blockedFailovers: [],
    returns: [],
    blindness: undefined,
    openVolumes: [],
    isArmed: true,
    host: { maySleep: false, bootGuard: 'ran', hasLockupPanic: true },
    watchdog: { problem: undefined, tooShort: undefined, mayDisarm: true },
    clockStep: undefined,
    lackingRights: [],
    witnessLostWith: undefined,
    unansweredSinceMs: new Map([['b1 node', AT_MS - 1_000]]),
    clockRates: new Map([['b1', { share: 0.17, error: 0.001 }]]),
    otherKeyAtMs: -Infinity,
    api: { isReachable: true, failure: '' },
    missingPolicies: [],
    storage: { problem: null, volumes: [volume], alarms: [] },
    datastore: undefined,
    bmcs: [{ node: 'b1', problem: undefined }],
    unnamedClients: [],
    arrays: [
      { driver: 'array.example.com', prefers: 'a' },
      { driver: 'rbd.csi.example.com', prefers: 'none' },
    ],
    count: counted(),
    inventory: { instances: new Map(), resources: new Map(), drbdResources: new Set() },
    paths: ['node', 'storage'],
    heardOnMs: new Map(peers.flatMap((node) => [[`${node} node`, AT_MS] as const, [`${node} storage`, AT_MS] as const])),
  }
  return { made, known }
}

export function testTracker(types = conditionTypes, isCoordinator = false) {
  const logged: string[] = []
  const events: object[] = []
  const metrics = createMetrics()
  let nowMs = 0
  const env = testEnv({
    isoTime: () => new Date(nowMs).toISOString(),
    events: { write: (event: object) => void events.push(event) } as never,
    log: { warn: (_fields: object, text: string) => void logged.push(text) } as never,
    metrics,
  })
  const tracker = new ConditionTracker(env, types, () => isCoordinator)
  const review = (known: AgentFacts) => {
    nowMs = known.nowMs
    return tracker.review(known)
  }
  return { review, logged, events, metrics }
}

/** The status of an agent in this state. All that `more` does not set is healthy. */
export function statusIn(state: AgentFacts['state'], nowMs: number, more: object = {}) {
  const known = { ...healthy().known, state, nowMs, ...more }
  const shell = { version: '1.2.3+0123abcd', agents: [], lastVeto: undefined, operatorWork: [] }
  return statusOf({ conditions: testTracker().review(known), ...shell, ...known })
}
