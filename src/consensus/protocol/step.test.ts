/** Operator requests besides a fence: suspending all fencing, and maintenance (docs/protocol/operator.md). */
import { describe, expect, it } from 'vitest'
import { agent, ballot, fencing, first, heartbeat, sent } from '../../../test/support/protocol-states.ts'
import { suspects } from './contact.ts'
import { forcedEpoch } from './forced.ts'
import { type NodeId, nodeId } from './ids.ts'
import { memberOf, type Membership, nextEpoch, withMaintenance, withStanding } from './membership.ts'
import type { Effect, Input } from './state.ts'
import { vetoOf } from './veto.ts'

const LATER = 10_000
const [a2, b1] = [nodeId('a2'), nodeId('b1')]
const suspended = nextEpoch(first, { fencingPausedBy: 'ada', cause: { kind: 'pause-fencing', by: 'ada' } })
const inMaintenance = (...nodes: readonly NodeId[]): Membership =>
  nextEpoch(first, { members: withMaintenance(first, nodes, true), cause: { kind: 'maintenance', nodes, isOn: true, by: 'ada' } })

/** An agent that has listened to silence, with a permit and an installed epoch. */
function able(node: string, membership: Membership, speaking: readonly string[] = []) {
  const made = agent(node, { durable: { membership } })
  made.state.epoch.carriedUntilMs = LATER + 60_000
  for (let nowMs = 100; nowMs <= LATER; nowMs += 100) {
    made.give({ kind: 'tick' }, nowMs)
    for (const from of speaking) made.hear(from, heartbeat(membership, nowMs), nowMs)
  }
  made.state.epoch.isInstalled = true
  return made
}
const proposals = (effects: readonly Effect[]): readonly Membership[] =>
  sent(effects, 'prepare').flatMap((message) => (message.kind === 'prepare' ? [message.proposal] : []))
function after(made: ReturnType<typeof able>, input: Input, forMs = 3_000, speaking: readonly string[] = []): readonly Membership[] {
  const effects = [...made.give(input, LATER)]
  const { membership } = made.state.durable
  for (let nowMs = LATER + 100; nowMs <= LATER + forMs; nowMs += 100) {
    effects.push(...made.give({ kind: 'tick' }, nowMs))
    for (const from of speaking) if (membership) made.hear(from, heartbeat(membership, nowMs), nowMs)
  }
  return proposals(effects)
}
const vetoOn = (membership: Membership, proposal: Membership): unknown => {
  const made = able('a2', membership)
  const [refusal] = sent(made.hear('a1', { kind: 'prepare', ballot: ballot(5), proposal, isFinishing: false }, LATER), 'refusal')
  return refusal?.kind === 'refusal' && refusal.reason.code === 'veto' ? refusal.reason.text : undefined
}

describe('fencing', () => {
  it('is suspended and resumed by an epoch that names the operator', () => {
    const peers = ['a2', 'b1', 'b2']
    const [pause] = after(able('a1', first, peers), { kind: 'suspend-fencing', isSuspended: true, by: 'ada' }, 3_000, peers)
    expect(pause).toMatchObject({ fencingPausedBy: 'ada', cause: { kind: 'pause-fencing', by: 'ada' } })
    const [resume] = after(able('a1', suspended, peers), { kind: 'suspend-fencing', isSuspended: false, by: 'bob' }, 3_000, peers)
    expect(resume).toMatchObject({ fencingPausedBy: null, cause: { kind: 'resume-fencing', by: 'bob' } })
    expect(after(able('a1', suspended, peers), { kind: 'suspend-fencing', isSuspended: true, by: 'ada' }, 3_000, peers)).toEqual([])
  })

  it('is vetoed while suspended, with the operator’s name, unless the epoch is forced', () => {
    expect(vetoOn(suspended, fencing(suspended, 'b1', 'b2'))).toBe('fencing is suspended by ada: roomfence resume')
    expect(vetoOn(suspended, forcedEpoch(suspended, [b1, nodeId('b2')], 'ada'))).toBeUndefined()
    expect(vetoOn(first, fencing(first, 'b1', 'b2'))).toBeUndefined()
  })
})

describe('a node in maintenance', () => {
  it('kills its workloads, consents to its fence, and does not return before the maintenance ends', () => {
    const made = able('b1', inMaintenance(b1), ['a1', 'a2', 'b2'])
    expect(made.state.process.containment.target).toBe('kill')
    made.give({ kind: 'contained', level: 'kill', isVerified: true }, LATER)
    expect(made.state.durable.killedEpoch).toBe(2)
    const membership = inMaintenance(b1)
    const fenced = fencing(membership, 'b1')
    const back = nextEpoch(fenced, { members: withStanding(fenced, [b1], 'observing'), cause: { kind: 'unfence', nodes: [b1], by: 'ada' } })
    const voter = able('a1', fenced, ['a2', 'b2'])
    voter.hear('b1', heartbeat(fenced, 1, { killedEpoch: 2 }), LATER)
    expect(vetoOf(voter.state, fenced, back, LATER)).toBe('b1 is in maintenance: roomfence end-maintenance --node b1')
  })

  it('enters and leaves maintenance by an epoch each', () => {
    const peers = ['a2', 'b1', 'b2']
    const [on] = after(able('a1', first, peers), { kind: 'maintenance', nodes: [b1], isOn: true, by: 'ada' }, 3_000, peers)
    expect(on).toMatchObject({ cause: { kind: 'maintenance', nodes: [b1], isOn: true, by: 'ada' } })
    expect(on && memberOf(on, b1)).toMatchObject({ isInMaintenance: true })
    const membership = inMaintenance(b1)
    const [off] = after(able('a1', membership, peers), { kind: 'maintenance', nodes: [b1], isOn: false, by: 'ada' }, 3_000, peers)
    expect(off && memberOf(off, b1)).toMatchObject({ isInMaintenance: false })
  })

  it('is suspected as usual if it goes silent before it consents', () => {
    const alone = able('a1', inMaintenance(b1), ['a2'])
    expect(suspects(alone.state, inMaintenance(b1), LATER)).toEqual({ nodes: ['b1', 'b2'], rooms: ['b'] })
  })

  it('cannot be the last voter', () => {
    const everyone = first.members.map(({ node }) => node)
    const withoutWitness: Membership = { ...first, witness: null }
    for (const now of [withoutWitness, first])
      expect(
        vetoOn(
          now,
          nextEpoch(now, {
            members: withMaintenance(now, everyone, true),
            cause: { kind: 'maintenance', nodes: everyone, isOn: true, by: 'ada' },
          }),
        ),
      ).toBe('nobody would be left to vote')
  })

  it('needs a request that has not expired', () => {
    const made = able('a1', first, ['a2', 'b1', 'b2'])
    made.state.requests.maintenance.set(a2, { isOn: true, by: 'ada', requestedAtMs: LATER - 60_000 })
    expect(after(made, { kind: 'tick' }, 3_000, ['a2', 'b1', 'b2'])).toEqual([])
  })
})
