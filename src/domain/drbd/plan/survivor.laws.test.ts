/** What must hold of every command of the planners, in states that chance draws. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { loserView, remembered } from '../../../../test/support/survivor-views.ts'
import type { DrbdCommand } from '../commands.ts'
import { optionsOf } from '../volume/freeze-mode.ts'
import { planLoser } from './loser.ts'
import { type Connection, connectionStates, diskStates, type Resource, roles, type Volume } from '../model.ts'
import type { ShownConnection, ShownResource } from '../adapter/show.ts'
import { parseStatus } from '../adapter/status.ts'
import type { SurvivorView } from './survivor-view.ts'
import { isTrusted } from '../volume/memory.ts'
import { planSurvivor } from './survivor.ts'
import { planThawWithoutTieBreaker } from './diskless-peers.ts'

const recorded = (name: string): Resource => {
  const [resource] = parseStatus(readFileSync(join(import.meta.dirname, '../fixtures', name), 'utf8'))
  if (resource === undefined) throw new Error(`no resource in ${name}`)
  return resource
}
const frozenPrimary = recorded('frozen-primary.status-9.22.txt')
const shownAs = (resource: Resource, fencing: string): ShownResource => ({
  name: resource.name,
  onSuspendedPrimaryOutdated: 'disconnect',
  quorum: 'off',
  connections: resource.connections.map(
    ({ peer, peerNodeId }): ShownConnection => ({
      peer,
      peerNodeId,
      fencing,
      protocol: 'C',
      pingIntMs: 1000,
      pingTimeoutMs: 500,
      allowTwoPrimaries: false,
      rrConflict: 'retry-connect',
    }),
  ),
})

describe('in any state, a planner', () => {
  const peers = ['b1', 'b2', 'a2']
  const nodes = fc.uniqueArray(fc.constantFrom(...peers), { maxLength: 3 }).map((all): ReadonlySet<string> => new Set(all))
  const volume = fc.record({
    volume: fc.constant(0),
    minor: fc.constant(1000),
    diskState: fc.oneof(fc.constant('UpToDate' as const), fc.constantFrom(...diskStates)),
    isClient: fc.boolean(),
    hasQuorum: fc.boolean(),
  }) satisfies fc.Arbitrary<Volume>
  const connection = (peer: string, peerNodeId: number): fc.Arbitrary<Connection> =>
    fc.record({
      peer: fc.constant(peer),
      peerNodeId: fc.constant(peerNodeId),
      connectionState: fc.oneof(fc.constantFrom('StandAlone' as const, 'Connected' as const), fc.constantFrom(...connectionStates)),
      peerRole: fc.constantFrom(...roles),
      volumes: fc.tuple(
        fc.record({
          volume: fc.constant(0),
          replicationState: fc.constantFrom('Off' as const, 'Established' as const),
          peerDiskState: fc.constantFrom(...diskStates),
          isPeerClient: fc.boolean(),
          resyncSuspended: fc.constant('no'),
          outOfSyncKib: fc.constant(0),
        }),
      ),
    })
  const resource: fc.Arbitrary<Resource> = fc.record({
    name: fc.constant('r'),
    role: fc.constantFrom('Primary' as const, 'Secondary' as const),
    suspended: fc.record({ user: fc.boolean(), noData: fc.boolean(), fencing: fc.boolean(), quorum: fc.boolean() }),
    forceIoFailures: fc.boolean(),
    volumes: fc.tuple(volume),
    connections: fc.tuple(connection('b1', 1), connection('b2', 2), connection('a2', 3)),
  })
  const anything: fc.Arbitrary<SurvivorView> = resource.chain((drawn) =>
    fc.record({
      resource: fc.constant(drawn),
      shown: fc.option(
        fc.constantFrom('dont-care', 'resource-and-stonith').map((fencing) => shownAs(drawn, fencing)),
        { nil: undefined },
      ),
      standing: fc.constant('unfenced' as const),
      returning: nodes,
      newest: fc.constant(new Set<string>()),
      leaving: nodes,
      fenced: nodes,
      rejoining: nodes,
      statedFreezeMode: nodes,
      provedStopped: nodes,
      confirmedSecondary: nodes,
      touched: nodes,
      ordered: nodes,
      tried: nodes,
      thawing: fc.constant(new Set<string>()),
      unlocked: nodes,
      members: fc.oneof(fc.constant(new Set(peers)), nodes),
      memory: fc
        .record({
          confirmation: fc.constantFrom('none', 'followed', 'unconfirmed', 'confirmed'),
          lostAtMs: fc.constantFrom(-Infinity, 0, 50_000),
        })
        .map((change) => remembered(peers, change)),
      consentedSinceMs: fc.constant((): number => Infinity),
      reportedBehindAtMs: fc.constant(new Map<string, number>()),
      lastAcks: fc.constantFrom(
        new Map() as SurvivorView['lastAcks'],
        new Map(peers.map((peer) => [peer, { atMs: 50_000, isWhole: true }])),
      ),
      settled: fc.constant(new Set<string>()),
      covered: nodes,
      dependent: nodes,
      detached: fc.constant(new Set<string>()),
      hasCurrentSource: fc.boolean(),
      reportingTargets: nodes,
      unreadable: fc.constant(new Set<string>()),
      unguarded: fc.constant(new Set<string>()),
      held: nodes,
      isSuspect: fc.boolean(),
      approvedBy: fc.constant(undefined),
      formerQuorum: fc.constantFrom(undefined, 'majority'),
      goodReplicas: nodes,
      staleReadsUntilMs: fc.option(fc.nat(200), { nil: undefined }),
      nowMs: fc.constant(100),
    }),
  )
  /** Everything is as an unlock or a thaw asks for, but for one thing that chance put there: each condition is what stands in the way now and then. */
  const almostReady = fc
    .tuple(
      anything,
      fc.constantFrom('resource', 'shown', 'fenced', 'rejoining', 'statedFreezeMode', 'members', 'memory', 'staleReadsUntilMs', 'nowMs'),
    )
    .map(([drawn, odd]): SurvivorView => {
      const fenced = drawn.fenced.size > 0 ? drawn.fenced : new Set(['b1'])
      const ready: Resource = {
        ...drawn.resource,
        suspended: { user: false, noData: false, fencing: drawn.resource.role === 'Primary', quorum: false },
        volumes: drawn.resource.volumes.map((one) => ({ ...one, diskState: 'UpToDate', isClient: false })),
        connections: drawn.resource.connections.map((one) => ({
          ...one,
          connectionState: fenced.has(one.peer) ? 'StandAlone' : 'Connected',
        })),
      }
      return {
        ...drawn,
        resource: ready,
        shown: { ...shownAs(ready, 'resource-and-stonith'), quorum: 'majority' },
        fenced,
        rejoining: new Set(),
        statedFreezeMode: fenced,
        members: new Set(peers),
        memory: remembered(peers),
        staleReadsUntilMs: undefined,
        [odd]: drawn[odd],
      }
    })
  const view = fc.oneof(anything, almostReady)
  const runs = (of: SurvivorView): readonly DrbdCommand[] => {
    const step = planSurvivor(of)
    return step.kind === 'run' ? [step.command] : []
  }
  const law = (holds: (command: DrbdCommand, of: SurvivorView) => boolean) => {
    const seen = new Set<string>()
    fc.assert(
      fc.property(view, (of) => {
        for (const command of runs(of)) {
          seen.add(command.kind)
          expect(holds(command, of), JSON.stringify(command)).toBe(true)
        }
      }),
      { numRuns: 5000 },
    )
    // A law about commands that are never drawn would hold for nothing.
    // Everything must be whole for `quorum-back`, which chance seldom makes it.
    const drawn = [...seen].filter((kind) => kind !== 'quorum-back').sort()
    expect(drawn).toEqual(['connect', 'disconnect-force', 'quorum-off', 'relock', 'resume-io', 'unlock'])
  }

  test('unlocks and disconnects only peers in a committed fence', () => {
    law((command, { fenced }) => (command.kind !== 'unlock' && command.kind !== 'disconnect-force') || fenced.has(command.peer))
  })

  test('resumes I/O only on a Primary that is suspended for fencing, with every fenced peer disconnected', () => {
    law(
      (command, { resource: { role, suspended, connections }, fenced, rejoining }) =>
        command.kind !== 'resume-io' ||
        (suspended.fencing &&
          role === 'Primary' &&
          connections.some(({ peer }) => fenced.has(peer)) &&
          connections.every(({ peer, connectionState }) => !fenced.has(peer) || rejoining.has(peer) || connectionState === 'StandAlone')),
    )
  })

  test('turns DRBD’s quorum off only if every missing voter is fenced, and never resumes without quorum', () => {
    law(
      (command, { resource: { connections, volumes }, fenced }) =>
        (command.kind !== 'quorum-off' ||
          connections.every(({ peer, connectionState }) => connectionState === 'Connected' || fenced.has(peer))) &&
        ((command.kind !== 'resume-io' && command.kind !== 'unlock') || volumes.every(({ hasQuorum }) => hasQuorum)),
    )
  })

  test('never unlocks or resumes on data that was not UpToDate before the cut', () => {
    law(
      (command, { resource: { volumes }, memory }) =>
        (command.kind !== 'resume-io' && command.kind !== 'unlock') ||
        (volumes.every(({ isClient, diskState }) => isClient || diskState === 'UpToDate') &&
          (volumes.every(({ isClient }) => isClient) || [...memory.values()].every(isTrusted))),
    )
  })

  test('never unlocks or resumes unless every lost peer stated freeze mode or has another proof', () => {
    law(
      (command, { resource: { connections }, fenced, rejoining, statedFreezeMode, provedStopped }) =>
        (command.kind !== 'resume-io' && command.kind !== 'unlock') ||
        connections.every(({ peer }) => !fenced.has(peer) || rejoining.has(peer) || statedFreezeMode.has(peer) || provedStopped.has(peer)),
    )
  })

  test('never connects before the loser is confirmed, or to a fenced peer that is not returning', () => {
    law(
      (command, { confirmedSecondary, fenced, rejoining, touched, returning }) =>
        command.kind !== 'connect' ||
        (confirmedSecondary.has(command.peer) &&
          (touched.has(command.peer) || returning.has(command.peer)) &&
          (!fenced.has(command.peer) || rejoining.has(command.peer))),
    )
  })

  test('never lets a loser thaw anything', () => {
    fc.assert(
      fc.property(resource, nodes, nodes, (drawn, rejoining, cutOff) => {
        const step = planLoser(loserView(drawn, rejoining, cutOff, rejoining))
        if (step.kind !== 'run') return
        expect(step.command.kind === 'disconnect-force' || (step.command.kind === 'connect' && drawn.role === 'Secondary')).toBe(true)
      }),
    )
  })

  test('thaws after a lost tie-breaker only if every replica is connected and none is skipped', () => {
    fc.assert(
      fc.property(view, ({ resource: drawn, shown, memory }) => {
        const step = planThawWithoutTieBreaker(drawn, shown, memory)
        if (step === undefined) return
        expect(drawn.suspended.fencing && drawn.role === 'Primary').toBe(true)
        for (const one of drawn.connections) {
          const isClient = one.volumes.every(({ isPeerClient }) => isPeerClient)
          const isSkipped = one.volumes.some(({ peerDiskState }) => peerDiskState === 'Outdated')
          expect(isClient || (one.connectionState === 'Connected' && !isSkipped)).toBe(true)
        }
      }),
      { numRuns: 5000 },
    )
    expect(optionsOf(undefined, frozenPrimary.connections[0] as Connection)).toBeUndefined()
  })
})
