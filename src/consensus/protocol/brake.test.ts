/** What holds back a fence although nodes are silent (docs/protocol/choosing.md). */
import { describe, expect, it } from 'vitest'
import { agent, ballot, fencing, heartbeat, lifeOf, sent } from '../../../test/support/protocol-states.ts'
import { forcedEpoch, isDecidedBy } from './forced.ts'
import { clusterId, nodeId, room } from './ids.ts'
import { confirmationIn, genesis, nextEpoch } from './membership.ts'
import { nodeProof } from './proof.ts'
import type { Effect } from './state.ts'
import { vetoOf } from './veto.ts'

const names = ['a1', 'a2', 'b1', 'b2', 'b3', 'b4', 'b5']
const wide = genesis(
  clusterId('test'),
  names.map((name) => ({ node: nodeId(name), room: room(name.slice(0, 1)), incarnation: lifeOf(nodeId(name)), addresses: [] })),
  room('a'),
  undefined,
)
const LATER = 30_000

/** An agent that has heard only `speaking` for longer than a single node is waited for. */
function listening(node: string, speaking: readonly string[], membership = wide) {
  const made = agent(node, { durable: { membership } })
  const notes: Effect[] = []
  made.state.epoch.carriedUntilMs = Infinity
  for (let nowMs = 100; nowMs <= LATER; nowMs += 100) {
    if (nowMs === LATER - 1_000) made.state.epoch.isInstalled = true
    notes.push(...made.give({ kind: 'tick' }, nowMs))
    for (const from of speaking) made.hear(from, heartbeat(membership, nowMs), nowMs)
  }
  return { made, notes }
}
const proposed = (effects: readonly Effect[]) =>
  sent(effects, 'prepare').flatMap((one) =>
    one.kind === 'prepare' && one.proposal.cause.kind === 'fence' ? [one.proposal.cause.nodes] : [],
  )
const logged = (effects: readonly Effect[]) =>
  effects.flatMap((effect) => (effect.kind === 'note' && effect.code === 'veto' ? [effect.text] : []))
const vetoOn = (silent: readonly string[], proposal: ReturnType<typeof fencing>): unknown => {
  const { made } = listening(
    'a2',
    names.filter((name) => name !== 'a2' && !silent.includes(name)),
  )
  const [refusal] = sent(made.hear('a1', { kind: 'prepare', ballot: ballot(50), proposal, isFinishing: false }, LATER), 'refusal')
  return refusal?.kind === 'refusal' && refusal.reason.code === 'veto' ? refusal.reason.text : undefined
}

describe('single nodes of a live room', () => {
  it('are fenced only up to the room’s maximum share', () => {
    expect(vetoOn(['b1', 'b2'], fencing(wide, 'b1', 'b2'))).toBeUndefined()
    expect(vetoOn(['b1', 'b2', 'b3'], fencing(wide, 'b1', 'b2', 'b3'))).toBe(
      '3 of 5 nodes of room b, which lives, would be fenced one by one, and failover.maxFencedShareOfRoom is 0.5; if they are off: roomfence confirm-dead --node b1,b2,b3 --by NAME',
    )
  })

  it('are not proposed beyond that share, and the reason is logged', () => {
    const { notes } = listening('a1', ['a2', 'b4', 'b5'])
    expect(proposed(notes)).toContainEqual(['b1', 'b2'])
    expect(logged(notes)).toContain(
      'b3 silent, but more than the share of 0.5 of a room that lives would be fenced one by one (failover.maxFencedShareOfRoom); if they are off: roomfence confirm-dead --node b3 --by NAME',
    )
  })

  it('do not delay the fence of a whole room or a forced fence', () => {
    expect(vetoOn(['b1', 'b2', 'b3', 'b4', 'b5'], fencing(wide, 'b1', 'b2', 'b3', 'b4', 'b5'))).toBeUndefined()
    expect(vetoOn(['b1', 'b2', 'b3'], forcedEpoch(wide, ['b1', 'b2', 'b3'].map(nodeId), 'ada'))).toBeUndefined()
  })
})

describe('an operator’s confirmation of a dead node', () => {
  const afterTwo = fencing(wide, 'b1', 'b2')
  const survivors = ['a2', 'b4', 'b5']
  const confirming = (membership: typeof wide, speaking: readonly string[], nodes: readonly string[]) => {
    const { made } = listening('a1', speaking, membership)
    const effects = [...made.give({ kind: 'confirm-dead', nodes: nodes.map(nodeId), by: 'ada' }, LATER)]
    for (let nowMs = LATER; nowMs <= LATER + 9_000; nowMs += 100) {
      effects.push(...made.give({ kind: 'tick' }, nowMs))
      for (const from of speaking) made.hear(from, heartbeat(membership, nowMs), nowMs)
    }
    return { made, prepared: sent(effects, 'prepare').flatMap((one) => (one.kind === 'prepare' ? [one.proposal] : [])) }
  }

  it('lifts the brake for that node in an ordinary epoch, and serves as its proof', () => {
    expect(proposed(listening('a1', survivors, afterTwo).notes)).toEqual([])
    const [proposal] = confirming(afterTwo, survivors, ['b3']).prepared
    expect(proposal).toMatchObject({ epoch: 2, cause: { kind: 'fence', nodes: ['b3'], reason: 'b3 dead, as ada confirmed' } })
    if (!proposal) return
    const voter = listening('a2', ['a1', 'b4', 'b5'], afterTwo).made
    expect(vetoOf(voter.state, afterTwo, proposal, LATER)).toBeUndefined()
    expect(vetoOf(voter.state, afterTwo, fencing(afterTwo, 'b3'), LATER)).toMatch(/would be fenced one by one/)
    const restarted = agent('a2', { durable: { membership: proposal } })
    for (let nowMs = 100; nowMs <= 4_000; nowMs += 100) restarted.give({ kind: 'tick' }, nowMs)
    expect(nodeProof(restarted.state, nodeId('b3'), 4_000)).toMatchObject({ kind: 'human', text: 'ada confirmed b3 dead' })
    expect(nodeProof(restarted.state, nodeId('b1'), 4_000)).toMatchObject({ isProved: false })
  })

  it('applies while fencing is suspended', () => {
    const now = nextEpoch(wide, { fencingPausedBy: 'bob', cause: { kind: 'pause-fencing', by: 'bob' } })
    const others = names.filter((name) => name !== 'a1' && name !== 'b1')
    expect(proposed(listening('a1', others, now).notes)).toEqual([])
    const [proposal] = confirming(now, others, ['b1']).prepared
    expect(proposal?.cause).toMatchObject({ kind: 'fence', nodes: ['b1'] })
    const voter = listening('a2', ['a1', ...others.filter((name) => name !== 'a2')], now).made
    expect(proposal && vetoOf(voter.state, now, proposal, LATER)).toBeUndefined()
  })

  it('fences none of its nodes if one of them is alive', () => {
    expect(confirming(afterTwo, survivors, ['b3', 'b4']).prepared).toEqual([])
  })

  it('does not delay the other nodes if the whole room is lost', () => {
    const proposal = confirming(wide, ['a2'], ['b1']).prepared.at(-1)
    expect(proposal).toMatchObject({ cause: { nodes: ['b1', 'b2', 'b3', 'b4', 'b5'] } })
    expect(proposal && confirmationIn(proposal, proposal.epoch)).toEqual({ by: 'ada', nodes: ['b1'], hasMajority: true })
  })
})

describe('the fence of a whole room', () => {
  const ofRoomB = ['b1', 'b2', 'b3', 'b4', 'b5']

  it('is limited only by votes, whatever the room’s size', () => {
    expect(vetoOn(ofRoomB, fencing(wide, ...ofRoomB))).toBeUndefined()
  })

  it('never includes the last voting room', () => {
    expect(vetoOn(['a1', ...ofRoomB], fencing(wide, ...names))).toBe(
      'a2 is alive and agrees to its own fence only once it has killed for it',
    )
    expect(isDecidedBy(wide, fencing(wide, ...ofRoomB), (voter) => voter.startsWith('b'))).toBe(false)
  })

  it('is not proposed for an API server outage while the nodes are heard', () => {
    const others = names.filter((name) => name !== 'a1')
    const { made } = listening('a1', others)
    const effects = [...made.give({ kind: 'api', isReachable: false }, LATER)]
    for (let nowMs = LATER; nowMs <= LATER + 5_000; nowMs += 100) {
      effects.push(...made.give({ kind: 'tick' }, nowMs))
      for (const from of others) made.hear(from, heartbeat(wide, nowMs, { isApiReachable: false }), nowMs)
    }
    expect(proposed(effects)).toEqual([])
    expect(logged(effects)).toEqual([])
  })
})
