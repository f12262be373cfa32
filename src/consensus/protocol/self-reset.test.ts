import { describe, expect, it } from 'vitest'
import { ackedBy, type Agent, type AgentOptions, agent, fencing, first, sent } from '../../../test/support/protocol-states.ts'
import { incarnation } from './ids.ts'
import type { WorkloadFacts } from './process.ts'
import { hasPermit, mayCloseWatchdog, mayPetUntilMs } from './running.ts'
import type { Effect } from './state.ts'
import { statementOf } from './step.ts'

const peers = ['a1', 'a2', 'b2']
const current = { ...first, format: 3 }

function nodeWith(facts: Partial<WorkloadFacts>, options: AgentOptions): Agent {
  const made = agent('b1', options)
  made.give({ kind: 'workloads', facts: { ...made.state.process.workloads, ...facts } }, 0)
  return made
}

function withVolumes(membership = current): Agent {
  const made = nodeWith({ hasOpenVolumes: true }, { durable: { membership } })
  made.give({ kind: 'watchdog', timeoutMs: 5_000 }, 0)
  ackedBy(made, peers, 0)
  return made
}

/** Runs for a minute without acks and without a verified containment. */
function runAlone(made: Agent, isUnmounting = true, fromMs = 100) {
  let lastPetMs: number | undefined
  let resetMs: number | undefined
  for (let atMs = fromMs; atMs < 60_000; atMs += 100) {
    made.give({ kind: 'tick' }, atMs)
    made.give({ kind: 'contained', level: made.state.process.containment.target, isVerified: false, isUnmounting }, atMs)
    if (mayPetUntilMs(made.state, atMs, atMs) > atMs) lastPetMs = atMs
    if (made.effects.splice(0).some(({ kind }) => kind === 'reboot')) resetMs ??= atMs
  }
  return { lastPetMs, resetMs }
}

const withoutGrace = { lastPetMs: 4_900, resetMs: 7_100 }

describe('a node with open volumes', () => {
  it('pets its watchdog for the grace period after its permit, then resets itself', () => {
    expect(runAlone(withVolumes())).toEqual({ lastPetMs: 24_800, resetMs: 24_900 })
  })

  it('has the same grace period after its fence, and reports no kill', () => {
    const made = withVolumes()
    made.hear('a1', { kind: 'learn', membership: fencing(current, 'b1') }, 50)
    expect(runAlone(made).resetMs).toBe(20_000)
    expect(statementOf(made.state, 60_000).killedEpoch).toBe(-1)
  })

  it('has no grace period before format 3', () => {
    expect(runAlone(withVolumes({ ...first, format: 2 }))).toEqual(withoutGrace)
  })

  it('has no grace period if containment fails for another reason', () => {
    expect(runAlone(withVolumes(), false)).toEqual({ lastPetMs: 4_900, resetMs: 10_000 })
  })

  it('has no grace period when only earlier heartbeats were acked', () => {
    const made = agent('b1', { durable: { membership: current } })
    made.give({ kind: 'watchdog', timeoutMs: 5_000 }, 0)
    ackedBy(made, peers, 0)
    made.give({ kind: 'workloads', facts: { ...made.state.process.workloads, hasOpenVolumes: true } }, 10)
    ackedBy(made, peers, 20)
    expect(runAlone(made)).toEqual(withoutGrace)
  })

  it('gets time for its first permit after a boot, but does not pet', () => {
    expect(runAlone(nodeWith({ hasOpenVolumes: true }, { boot: 'boot2' }))).toEqual({ lastPetMs: undefined, resetMs: 20_000 })
  })

  it('gives no consent and keeps its watchdog when its host shuts down before the unmount', () => {
    const made = withVolumes()
    made.give({ kind: 'leaving', isHostStopping: true }, 100)
    made.give({ kind: 'contained', level: 'kill', isVerified: false, isUnmounting: true }, 200)
    ackedBy(made, peers, 1_000)
    expect(statementOf(made.state, 1_000)).toMatchObject({ killedEpoch: -1, watchdogMs: 5_000 })
    expect(mayCloseWatchdog(made.state)).toBe(false)
  })

  it('has neither permit nor grace period after a suspend, whatever acks were queued', () => {
    const made = withVolumes()
    made.give({ kind: 'woke' }, 100)
    ackedBy(made, peers, 100)
    expect(hasPermit(made.state, 100)).toBe(false)
    expect(runAlone(made)).toEqual({ lastPetMs: undefined, resetMs: 2_200 })
  })
})

describe('a node whose VMs need no timed proof', () => {
  const latest = { ...first, format: 4 }
  const want = (made: Agent, longGraceMs: number | undefined, atMs: number): void =>
    void made.give({ kind: 'workloads', facts: { ...made.state.process.workloads, longGraceMs } }, atMs)

  function withLongGrace(membership = latest): Agent {
    const made = withVolumes(membership)
    want(made, 40_000, 500)
    ackedBy(made, peers, 500)
    return made
  }

  it('has the long grace period, from format 4 on', () => {
    expect(runAlone(withLongGrace(), true, 600).resetMs).toBe(45_400)
    expect(runAlone(withLongGrace(current), true, 600).resetMs).toBe(25_400)
  })

  it('keeps the short period until a majority has acked the long one', () => {
    const made = withVolumes(latest)
    want(made, 40_000, 50)
    expect(runAlone(made).resetMs).toBe(24_900)
  })

  it('returns to the short period as soon as it states it', () => {
    const made = withLongGrace()
    want(made, undefined, 550)
    expect(runAlone(made, true, 600).resetMs).toBe(25_400)
  })

  it('does not state a shorter period after it has lost its permit', () => {
    const made = withLongGrace()
    made.give({ kind: 'tick' }, 30_000)
    want(made, undefined, 30_000)
    made.give({ kind: 'tick' }, 30_100)
    expect(statementOf(made.state, 30_100).graceMs).toBe(40_000)
  })

  it('uses the short period when it knows that it is fenced', () => {
    const made = withLongGrace()
    made.hear('a1', { kind: 'learn', membership: fencing(latest, 'b1') }, 550)
    expect(runAlone(made, true, 600).resetMs).toBe(20_500)
  })
})

it.each([
  ['kill', fencing(first, 'b1')],
  ['consent', first],
])('a %s of an earlier boot is stated only after it was verified again', (_, membership) => {
  const made = agent('b1', { boot: 'boot2', durable: { membership, killedEpoch: 1 } })
  expect(sent(made.give({ kind: 'tick' }, 100), 'heartbeat')[0]).toMatchObject({ statement: { killedEpoch: -1 } })
  made.give({ kind: 'contained', level: 'kill', isVerified: true }, 200)
  expect(statementOf(made.state, 200).killedEpoch).toBe(1)
})

function withWatchdog(timeoutMs: number | undefined): Agent {
  const made = agent('b1', { durable: { membership: current } })
  made.give({ kind: 'watchdog', timeoutMs }, 0)
  ackedBy(made, peers, 0)
  return made
}

describe('a late pause', () => {
  it('is left to the stated watchdog, which is not petted meanwhile', () => {
    expect(runAlone(withWatchdog(30_000), false)).toEqual({ lastPetMs: 4_900, resetMs: 35_000 })
  })

  it('resets a node without a watchdog after killMs', () => {
    expect(runAlone(withWatchdog(undefined), false).resetMs).toBe(7_100)
  })

  it('resets a node that has withdrawn its watchdog after killMs', () => {
    const made = withWatchdog(30_000)
    made.give({ kind: 'leaving', isHostStopping: false }, 0)
    expect(runAlone(made, false).resetMs).toBe(7_100)
  })
})

describe('a slow kill', () => {
  function killWhilePaused(pausedUntilMs: number) {
    const made = withWatchdog(5_000)
    made.hear('a1', { kind: 'learn', membership: fencing(current, 'b1') }, 0)
    let lastPetMs = 0
    for (let atMs = 100; atMs < 60_000; atMs += 100) {
      if (made.give({ kind: 'tick' }, atMs).some(({ kind }) => kind === 'reboot')) return { lastPetMs, resetMs: atMs }
      if (atMs <= pausedUntilMs) made.give({ kind: 'contained', level: 'pause', isVerified: true }, atMs)
      if (mayPetUntilMs(made.state, atMs, Math.min(atMs, pausedUntilMs)) > atMs) lastPetMs = atMs
      expect(statementOf(made.state, atMs).killedEpoch).toBe(-1)
    }
    return undefined
  }

  it.each([
    ['has 30 s while the pods are paused', Infinity, { lastPetMs: 29_900, resetMs: 30_000 }],
    ['ends in a reset once the pause is no longer confirmed', 10_000, { lastPetMs: 11_900, resetMs: 14_000 }],
    ['has only killMs if the pods are not paused', -Infinity, { lastPetMs: 0, resetMs: 2_100 }],
  ])('%s, and is not reported as done', (_, pausedUntilMs, outcome) => {
    expect(killWhilePaused(pausedUntilMs)).toEqual(outcome)
  })
})

describe('the agent of a fenced node', () => {
  const fence = fencing(current, 'b1')

  /** @param hearing the voters that its heartbeats still reach */
  function mayCloseAtExit(facts: Partial<WorkloadFacts>, hearing = peers, isVerified = true): boolean {
    const made = nodeWith(facts, { durable: { membership: fence, killedEpoch: 1 } })
    const voters = peers.map((node) => agent(node, { durable: { membership: fence } }))
    const exchange = (effects: readonly Effect[], isHeard: (node: string) => boolean, atMs: number): void => {
      for (const effect of effects) {
        const voter = voters.find(({ state }) => effect.kind === 'send' && state.self.node === effect.to)
        if (!voter || effect.kind !== 'send' || (effect.message.kind === 'heartbeat' && !isHeard(effect.to))) continue
        for (const answer of sent(voter.hear('b1', effect.message, atMs), 'doors')) made.hear(effect.to, answer, atMs)
      }
    }
    made.give({ kind: 'watchdog', timeoutMs: 5_000 }, 0)
    exchange(made.give({ kind: 'tick' }, 0), () => true, 0)
    made.give({ kind: 'contained', level: 'kill', isVerified }, 10)
    exchange(made.give({ kind: 'leaving', isHostStopping: false }, 100), (node) => hearing.includes(node), 100)
    return mayCloseWatchdog(made.state)
  }

  it('closes its watchdog if nothing is left that could run', () => {
    expect(mayCloseAtExit({ isEmpty: true })).toBe(true)
  })

  it('leaves it armed while a workload is left, a volume is open, or the kill is not verified', () => {
    expect(mayCloseAtExit({ isEmpty: false })).toBe(false)
    expect(mayCloseAtExit({ isEmpty: true, hasOpenVolumes: true })).toBe(false)
    expect(mayCloseAtExit({ isEmpty: true }, peers, false)).toBe(false)
  })

  it('leaves it armed unless a majority has heard the withdrawal', () => {
    expect(mayCloseAtExit({ isEmpty: true }, ['a1'])).toBe(false)
  })
})

it('a booting node has 20 s to verify its containment', () => {
  expect(runAlone(nodeWith({}, { boot: 'boot2' }), false).resetMs).toBe(20_000)
})

it('a booting node still leaves a late pause to its watchdog', () => {
  const made = nodeWith({}, { boot: 'boot2' })
  made.give({ kind: 'watchdog', timeoutMs: 30_000 }, 0)
  expect(runAlone(made, false).resetMs).toBe(30_000)
})

describe('a slow check on a fenced node', () => {
  const restarted = (facts: Partial<WorkloadFacts>, killedEpoch = 1): Agent =>
    nodeWith(facts, { durable: { membership: fencing(current, 'b1'), killedEpoch } })

  it('has 20 s without petting after an agent starts whose predecessor had killed', () => {
    expect(runAlone(restarted({}), false)).toEqual({ lastPetMs: undefined, resetMs: 20_000 })
    expect(runAlone(restarted({}, -1), false).resetMs).toBe(2_200)
  })

  it.each([
    [{ isEmpty: true }, 50_000],
    [{}, 32_100],
    [{ isEmpty: true, hasOpenVolumes: true }, 32_100],
  ])('later has 20 s only if the node is empty: %o', (facts, resetMs) => {
    const made = restarted(facts)
    made.give({ kind: 'tick' }, 0)
    made.give({ kind: 'contained', level: 'kill', isVerified: true }, 0)
    expect(runAlone(made, false, 30_000).resetMs).toBe(resetMs)
  })
})

describe('a blind node', () => {
  const rebooted = ({ state: { durable } }: Agent): Agent => nodeWith({ isBlind: true }, { boot: 'boot3', durable })

  it('resets itself after a reboot behind a link cut, because peers may hold its earlier watchdog statement', () => {
    const made = rebooted(withVolumes())
    ackedBy(made, ['b2'], 0)
    expect(runAlone(made, false).resetMs).toBe(5_000)
  })

  it('stays up once a majority has acked that it has no watchdog, also in later boots', () => {
    const made = nodeWith({ isBlind: true }, { boot: 'boot2' })
    ackedBy(made, peers, 0)
    expect(runAlone(made, false).resetMs).toBeUndefined()
    expect(runAlone(rebooted(made), false).resetMs).toBeUndefined()
    expect(statementOf(made.state, 60_000)).toMatchObject({ watchdogMs: undefined, killedEpoch: -1 })
  })

  it.each([
    ['stays up if it never stated a watchdog', first, undefined],
    [
      'resets itself if an earlier incarnation may have stated one',
      { ...first, members: first.members.map((one) => ({ ...one, incarnation: incarnation('old') })) },
      5_000,
    ],
  ])('%s', (_, membership, resetMs) => {
    const made = nodeWith({ isBlind: true }, { isDiskEmpty: true })
    made.give({ kind: 'genesis', membership }, 0)
    made.give({ kind: 'tick' }, 0)
    expect(runAlone(rebooted(made), false).resetMs).toBe(resetMs)
  })

  it('stays up while its workloads are held, and states no kill', () => {
    const made = nodeWith(
      { isBlind: true, areHeld: true },
      { boot: 'boot2', durable: { membership: fencing(first, 'b1'), killedEpoch: 1 } },
    )
    expect(runAlone(made, false).resetMs).toBeUndefined()
    expect(statementOf(made.state, 60_000).killedEpoch).toBe(-1)
  })

  it('saves the end of its withdrawal before it states a watchdog again', () => {
    const made = agent('b1', { durable: { isWatchdogWithdrawn: true } })
    made.isDiskStuck = true
    made.give({ kind: 'watchdog', timeoutMs: 5_000 }, 0)
    expect(sent(made.give({ kind: 'tick' }, 0), 'heartbeat')).toEqual([])
    expect(made.state.durable.isWatchdogWithdrawn).toBe(false)
  })
})
