import { describe, expect, it } from 'vitest'
import { ackedBy, agent, type Agent, ballot, fencing, first, heartbeat, sent } from '../../../test/support/protocol-states.ts'
import { agreesTo } from './consent.ts'
import { nodeId } from './ids.ts'
import { consentedNodes, memberOf, type Membership, nextEpoch, withStanding } from './membership.ts'
import { nodeProof } from './proof.ts'
import { hasPermit, mayCloseWatchdog, mayPet, mayPetUntilMs, mayRunUntilMs } from './running.ts'
import { isOut } from './state.ts'
import { statementOf } from './step.ts'
import { vetoOf } from './veto.ts'

const b1 = nodeId('b1')

const fenceOfB1 = (consented: readonly string[], now: Membership = first): Membership =>
  nextEpoch(now, {
    members: withStanding(now, [b1], 'fenced'),
    consented: consented.map(nodeId),
    cause: { kind: 'fence', nodes: [b1], by: nodeId('a1'), reason: 'b1 stopped in order' },
  })

/** b1 with a permit, when its host begins to stop. */
function stopping(): Agent {
  const made = agent('b1')
  ackedBy(made, ['a1', 'a2', 'b2'], 500)
  made.give({ kind: 'watchdog', timeoutMs: 5_000 }, 550)
  made.give({ kind: 'leaving', isHostStopping: true }, 600)
  return made
}

const killed = { kind: 'contained', level: 'kill', isVerified: true } as const

describe('a node whose host shuts down', () => {
  it('kills its workloads while it has a permit, and consents when the kill is verified', () => {
    const made = stopping()
    expect(made.state.process.containment.target).toBe('kill')
    expect([hasPermit(made.state, 3_000), mayPet(made.state, 3_000)]).toEqual([true, true])
    // The thread that pets must not starve the watchdog while a slow kill is under way.
    expect(mayPetUntilMs(made.state, 3_000, -Infinity)).toBe(mayRunUntilMs(made.state))
    made.give({ kind: 'tick' }, 3_000)
    expect(made.effects.filter(({ kind }) => kind === 'reboot')).toEqual([])
    expect(statementOf(made.state, 3_100)).toMatchObject({ killedEpoch: -1, isRestarting: false, watchdogMs: 5_000 })
    made.give(killed, 3_100)
    expect(statementOf(made.state, 3_100)).toMatchObject({ killedEpoch: 1, isLeaving: true, watchdogMs: 5_000 })
    expect([hasPermit(made.state, 3_100), mayPet(made.state, 3_100)]).toEqual([false, true])
    expect(mayPetUntilMs(made.state, 3_100, 3_050)).toBe(3_050 + made.state.timings.killMs)
  })

  it('gets no permit in that epoch after it consents, even with acks or after a restart', () => {
    const made = agent('b1', { durable: { killedEpoch: 1 } })
    ackedBy(made, ['a1', 'a2', 'b2'], 500)
    expect([hasPermit(made.state, 500), made.state.process.containment.target]).toEqual([false, 'kill'])
    expect(made.effects).toContainEqual(
      expect.objectContaining({ code: 'own-fence', text: expect.stringContaining('waits to hear of it') }),
    )
    made.give(
      {
        kind: 'message',
        from: nodeId('a1'),
        incarnation: made.state.self.incarnation,
        message: { kind: 'learn', membership: nextEpoch(first, { cause: { kind: 'no-op' } }) },
      },
      600,
    )
    ackedBy(made, ['a1', 'a2', 'b2'], 1_200)
    expect([hasPermit(made.state, 1_200), made.state.process.containment.target]).toEqual([true, 'none'])
  })

  it('accepts its own fence only for the epoch of its kill, and only if the fence records its consent', () => {
    const made = stopping()
    const accepts = (membership: Membership): boolean =>
      sent(made.hear('a1', { kind: 'accept', ballot: ballot(5), membership }, 3_200), 'accepted').length > 0
    expect(accepts(fenceOfB1(['b1']))).toBe(false)
    made.give(killed, 3_100)
    expect(accepts(fenceOfB1([]))).toBe(false)
    expect(accepts(fenceOfB1(['b1']))).toBe(true)
  })

  it('closes its watchdog after its consent if all other voters leave too', () => {
    const made = stopping()
    for (const node of ['a1', 'a2', 'b2']) made.hear(node, heartbeat(first, 1, { isLeaving: true }), 1_100)
    ackedBy(made, ['a1', 'a2', 'b2'], 1_200)
    expect(mayCloseWatchdog(made.state)).toBe(false)
    made.give(killed, 1_300)
    expect(mayCloseWatchdog(made.state)).toBe(false)
    ackedBy(made, ['a1', 'a2', 'b2'], 1_900)
    expect([mayCloseWatchdog(made.state), isOut(made.state)]).toEqual([true, false])
    made.hear('a1', { kind: 'learn', membership: fenceOfB1(['b1']) }, 2_000)
    expect(isOut(made.state)).toBe(true)
  })
})

describe('a node that consented while another voter stays', () => {
  it('keeps its watchdog armed until it learns its fence', () => {
    const made = stopping()
    made.hear('a1', heartbeat(first), 1_200)
    made.give(killed, 1_300)
    ackedBy(made, ['a1', 'a2', 'b2'], 1_900)
    expect([statementOf(made.state, 1_900).watchdogMs, mayCloseWatchdog(made.state)]).toEqual([5_000, false])
    made.hear('a1', { kind: 'learn', membership: fenceOfB1(['b1']) }, 2_000)
    made.give({ kind: 'tick' }, 2_100)
    expect(mayCloseWatchdog(made.state)).toBe(true)
  })
})

describe('the peers of a node that consents', () => {
  const listening = (): Agent => {
    const made = agent('a1', { durable: { installedEpoch: 0 }, nowMs: 9_000 })
    ackedBy(made, ['a2', 'b1', 'b2'], 9_600)
    made.give({ kind: 'storage', connected: [b1], isInSync: true }, 10_000)
    return made
  }

  it('propose its fence at once, despite signs of life, suspended fencing and brakes', () => {
    const made = listening()
    made.hear('b1', heartbeat(first, 1, { killedEpoch: 1, isLeaving: true }), 10_050)
    made.give({ kind: 'tick' }, 10_100)
    const [prepare] = sent(made.effects, 'prepare')
    expect(prepare).toMatchObject({ proposal: { epoch: 1, cause: { kind: 'fence', nodes: ['b1'], reason: 'b1 stopped in order' } } })
    const suspended = nextEpoch(first, { fencingPausedBy: 'ada', cause: { kind: 'pause-fencing', by: 'ada' } })
    expect(vetoOf(made.state, suspended, fenceOfB1(['b1'], suspended), 10_100)).toBeUndefined()
    expect(vetoOf(made.state, suspended, fenceOfB1([], suspended), 10_100)).toMatch(/suspended by ada/)
  })

  it('find its proof in the epoch, even if they never heard it', () => {
    const fence = fenceOfB1(['b1'])
    const made = agent('a1', { durable: { membership: fence } })
    expect([...consentedNodes(fence)]).toEqual(['b1'])
    expect(nodeProof(made.state, b1, 10)).toMatchObject({ isProved: true, kind: 'killed' })
    // Fenced anew, it is another fence.
    const back = nextEpoch(fence, { members: withStanding(fence, [b1], 'observing'), cause: { kind: 'unfence', nodes: [b1], by: 'ada' } })
    expect(nodeProof(agent('a1', { durable: { membership: fenceOfB1([], back) } }).state, b1, 10).isProved).toBe(false)
  })

  it('choose a no-op epoch if it cancels its shutdown', () => {
    const made = listening()
    made.hear('b1', heartbeat(first, 1, { killedEpoch: 1 }), 10_050)
    made.give({ kind: 'tick' }, 10_100)
    const [prepare] = sent(made.effects, 'prepare')
    expect(prepare).toMatchObject({ proposal: { epoch: 1, cause: { kind: 'no-op' } } })
    expect(prepare?.kind === 'prepare' && memberOf(prepare.proposal, b1)?.standing).toBe('voting')
  })

  it('choose a no-op epoch for a node that has tainted itself for the next epoch, and was never fenced', () => {
    const causeFor = (epoch: number) => {
      const made = listening()
      made.give({ kind: 'tainted', epoch }, 10_050)
      made.give({ kind: 'tick' }, 10_100)
      const [prepare] = sent(made.effects, 'prepare')
      return prepare?.kind === 'prepare' ? prepare.proposal.cause.kind : undefined
    }
    expect([0, 1, 2].map(causeFor)).toEqual([undefined, 'no-op', undefined])
  })
})

it('a node agrees to its own fence only after a kill for that epoch', () => {
  const { members, cause } = fencing(first, 'a1')
  const fence = nextEpoch(first, { members, cause, consented: [nodeId('a1')] })
  expect([0, 1].map((killedEpoch) => agreesTo(agent('a1', { durable: { killedEpoch } }).state, fence))).toEqual([false, true])
})

it('the time of a peer’s first consent lasts until the peer is no longer leaving', () => {
  const made = agent('a1')
  const sinceAfter = (statement: Parameters<typeof heartbeat>[2], atMs: number): number | undefined => {
    made.hear('b1', heartbeat(first, atMs, statement), atMs)
    return made.state.process.contacts.get(b1)?.consentedSinceMs
  }
  expect(sinceAfter({ isLeaving: true, killedEpoch: 0 }, 100)).toBe(Infinity)
  expect(sinceAfter({ isLeaving: true, killedEpoch: 1 }, 200)).toBe(200)
  expect(sinceAfter({ isLeaving: true, killedEpoch: 1 }, 300)).toBe(200)
  expect(sinceAfter({ isLeaving: false, killedEpoch: 1 }, 600)).toBe(Infinity)
})
