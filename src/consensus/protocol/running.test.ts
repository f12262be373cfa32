import { describe, expect, it } from 'vitest'
import { agent, type Agent, type AgentOptions, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { incarnation } from './ids.ts'
import { digestOf, type Membership, nextEpoch } from './membership.ts'
import { hasPermit, mayCloseWatchdog, mayPet, mayPetUntilMs, mayRunUntilMs, waitsForApiAlone } from './running.ts'
import type { Effect } from './state.ts'
import { defaultTimings, quarantineMs } from './timings.ts'

const fenced = fencing(first, 'b1', 'b2')

/** Everybody acks the last heartbeat, over and over, until then. */
function acked(made: Agent, fromMs: number, toMs: number, by: readonly string[] = ['a1', 'a2', 'b1', 'b2']): void {
  for (let nowMs = fromMs; nowMs <= toMs; nowMs += 100) {
    made.give({ kind: 'tick' }, nowMs)
    const membership: Membership = made.state.durable.membership ?? first
    for (const from of by)
      if (from !== made.state.self.node)
        made.hear(
          from,
          { kind: 'ack', sequence: made.state.process.sequence, epoch: membership.epoch, digest: digestOf(membership) },
          nowMs,
        )
  }
}
function ticking(made: Agent, fromMs: number, toMs: number): readonly Effect[] {
  const effects: Effect[] = []
  for (let nowMs = fromMs; nowMs <= toMs; nowMs += 100) effects.push(...made.give({ kind: 'tick' }, nowMs))
  return effects
}
const contained = (effects: readonly Effect[]) => effects.flatMap((effect) => (effect.kind === 'contain' ? [effect.level] : []))
const another = (membership: Membership, life: string): Membership => ({
  ...membership,
  members: membership.members.map((member) => (member.node === life ? { ...member, incarnation: incarnation('before') } : member)),
})
const running = (options: AgentOptions = {}): Agent => {
  const made = agent('b1', options)
  acked(made, 100, 4_000)
  return made
}

describe('a node', () => {
  it('runs until permitMs after it sent a heartbeat that a majority acked, and then pauses', () => {
    const made = running()
    const untilMs = mayRunUntilMs(made.state)
    expect(untilMs).toBeGreaterThan(4_000)
    expect(untilMs).toBeLessThanOrEqual(4_000 + made.state.timings.permitMs)
    expect(contained(ticking(made, 4_100, untilMs - 1))).toEqual([])
    expect(contained(ticking(made, untilMs, untilMs + 200))).toEqual(['pause'])
  })

  it('does not pet between the end of its permit and a verified pause, and resumes afterwards', () => {
    const made = running()
    const untilMs = mayRunUntilMs(made.state)
    expect(mayPet(made.state, untilMs - 1)).toBe(true)
    expect(mayPet(made.state, untilMs)).toBe(false)
    ticking(made, untilMs, untilMs)
    expect(mayPet(made.state, untilMs + 100)).toBe(false)
    made.give({ kind: 'contained', level: 'pause', isVerified: true }, untilMs + 200)
    expect(mayPet(made.state, untilMs + 200)).toBe(true)
    made.give({ kind: 'contained', level: 'pause', isVerified: false }, untilMs + 300)
    expect(mayPet(made.state, untilMs + 300)).toBe(false)
  })

  it('lets the petting thread run until the permit ends, or for killMs after a verified containment', () => {
    const made = running()
    const { permitMs, killMs } = made.state.timings
    const untilMs = mayRunUntilMs(made.state)
    expect(mayPetUntilMs(made.state, 4_000, -Infinity)).toBe(untilMs)
    expect(mayPetUntilMs(made.state, untilMs, 4_000)).toBe(-Infinity)
    ticking(made, untilMs, untilMs)
    expect(mayPetUntilMs(made.state, untilMs + 100, 4_000)).toBe(-Infinity)
    made.give({ kind: 'contained', level: 'pause', isVerified: true }, untilMs + 200)
    expect(mayPetUntilMs(made.state, untilMs + 300, untilMs + 200)).toBe(untilMs + 200 + killMs)
    const alone = running()
    alone.state.epoch.carriedUntilMs = Infinity
    expect(mayPetUntilMs(alone.state, 4_000, -Infinity)).toBe(4_000 + permitMs)
  })

  it('is reset if its pause is not verified within killMs', () => {
    const made = running()
    const untilMs = mayRunUntilMs(made.state)
    const early = ticking(made, untilMs, untilMs + made.state.timings.killMs)
    expect(early.some(({ kind }) => kind === 'reboot')).toBe(false)
    const late = ticking(made, untilMs + made.state.timings.killMs + 100, untilMs + made.state.timings.killMs + 200)
    expect(late.some(({ kind }) => kind === 'reboot')).toBe(true)
  })

  it('gets more time for its pause after a stall, but is still reset if it stalls repeatedly', () => {
    const made = running()
    const { killMs, lateMs } = made.state.timings
    const untilMs = mayRunUntilMs(made.state)
    ticking(made, untilMs, untilMs)
    const awakeMs = untilMs + killMs + lateMs
    const isReset = (out: ReturnType<typeof ticking>): boolean => out.some(({ kind }) => kind === 'reboot')
    expect(isReset(ticking(made, awakeMs, awakeMs + killMs - lateMs))).toBe(false)
    expect(isReset(ticking(made, awakeMs + killMs - lateMs + 100, awakeMs + killMs))).toBe(true)
    const late = running()
    ticking(late, untilMs, untilMs)
    const resets = [2, 4, 6, 8].map((times) => isReset(late.give({ kind: 'tick' }, untilMs + times * 0.95 * lateMs)))
    expect(resets).toContain(true)
  })

  it('has killMs to verify a pause again, and is then reset', () => {
    const made = running()
    const { killMs } = made.state.timings
    const untilMs = mayRunUntilMs(made.state)
    ticking(made, untilMs, untilMs)
    made.give({ kind: 'contained', level: 'pause', isVerified: true }, untilMs + 200)
    const lostAtMs = untilMs + 3 * killMs
    const isReset = (out: ReturnType<typeof ticking>): boolean => out.some(({ kind }) => kind === 'reboot')
    expect(isReset(made.give({ kind: 'contained', level: 'pause', isVerified: false }, lostAtMs))).toBe(false)
    made.give({ kind: 'contained', level: 'pause', isVerified: false }, lostAtMs + killMs - 100)
    expect(isReset(ticking(made, lostAtMs + 100, lostAtMs + killMs))).toBe(false)
    expect(isReset(ticking(made, lostAtMs + killMs + 100, lostAtMs + killMs + 200))).toBe(true)
  })

  it('contains its workloads if it sees two memberships with the same number', () => {
    const made = running()
    made.hear('a1', heartbeat(fencing(first, 'a2'), 9), 4_050)
    expect(made.state.epoch.hasConflict).toBe(false)
    made.hear('a1', { kind: 'learn', membership: { ...first, preferredRoom: made.state.self.room } }, 4_060)
    expect(made.state.epoch.hasConflict).toBe(true)
    expect(contained(ticking(made, 4_100, 4_200))).toEqual(['pause'])
  })
})

describe('a fenced node', () => {
  it('kills its workloads when it learns its fence, even with acks, and reports the verified kill', () => {
    const made = running()
    expect(contained(made.hear('a1', { kind: 'learn', membership: fenced }, 4_050))).toEqual(['kill'])
    expect(hasPermit(made.state, 4_050)).toBe(false)
    made.give({ kind: 'contained', level: 'kill', isVerified: false }, 4_100)
    expect(made.state.durable.killedEpoch).toBe(-1)
    made.give({ kind: 'contained', level: 'kill', isVerified: true }, 4_200)
    expect(made.state.durable.killedEpoch).toBe(fenced.epoch)
  })

  it('kills its workloads before it runs again if it missed both its fence and its un-fence', () => {
    const made = running()
    expect(contained(made.hear('a1', { kind: 'learn', membership: unfencing(fenced, 'b1', 'b2') }, 4_050))).toEqual(['kill'])
    acked(made, 4_100, 4_500, ['a1', 'a2'])
    expect(hasPermit(made.state, 4_500)).toBe(false)
    made.give({ kind: 'contained', level: 'kill', isVerified: true }, 4_600)
    acked(made, 4_700, 50_000, ['a1', 'a2'])
    expect(hasPermit(made.state, 50_000)).toBe(true)
  })
})

describe('an un-fenced node', () => {
  const back = unfencing(fenced, 'b1', 'b2')
  const waitMs = quarantineMs(defaultTimings)
  const killed = (options: AgentOptions = {}): Agent => {
    const made = agent('b1', { durable: { membership: fenced, killedEpoch: fenced.epoch }, ...options })
    made.give({ kind: 'contained', level: 'kill', isVerified: true }, 50)
    made.hear('a1', { kind: 'learn', membership: back }, 100)
    return made
  }

  it('stays in quarantine until every uninformed agent has lost its permit', () => {
    const made = killed()
    acked(made, 200, waitMs + 100, ['a1', 'a2'])
    expect([hasPermit(made.state, waitMs + 100), made.state.process.containment.target]).toEqual([false, 'pause'])
    expect(waitsForApiAlone(made.state, waitMs + 100)).toBe(false)
    acked(made, waitMs + 200, waitMs + 500, ['a1', 'a2'])
    expect([hasPermit(made.state, waitMs + 500), made.state.process.containment.target]).toEqual([true, 'none'])
    expect(made.state.durable.freedEpoch).toBe(fenced.epoch)
  })

  it('then stays paused until the API server confirms that its pods are still bound to it', () => {
    const made = killed()
    made.isCutFromApi = true
    made.give({ kind: 'bound', lastFence: fenced.epoch }, 150)
    acked(made, 200, waitMs + 3_000, ['a1', 'a2'])
    expect([hasPermit(made.state, waitMs + 3_000), made.state.process.containment.target]).toEqual([false, 'pause'])
    const asked = made.effects.filter(({ kind }) => kind === 'check-bound')
    expect(asked.length).toBeGreaterThan(1)
    expect(waitsForApiAlone(made.state, waitMs + 3_000)).toBe(true)
    expect(waitsForApiAlone(made.state, waitMs + 30_000)).toBe(false)
    made.give({ kind: 'bound', lastFence: fenced.epoch - 1 }, waitMs + 3_000)
    expect(made.state.process.containment.target).toBe('pause')
    made.give({ kind: 'bound', lastFence: fenced.epoch }, waitMs + 3_000)
    expect([hasPermit(made.state, waitMs + 3_000), made.state.process.containment.target]).toEqual([true, 'none'])
  })

  it('counts the quarantine from its first majority of acks', () => {
    const made = killed()
    ticking(made, 200, 10_000)
    acked(made, 10_100, waitMs + 10_000, ['a1', 'a2'])
    expect(hasPermit(made.state, waitMs + 10_000)).toBe(false)
    acked(made, waitMs + 10_100, waitMs + 10_400, ['a1', 'a2'])
    expect(hasPermit(made.state, waitMs + 10_400)).toBe(true)
  })

  it('stays paused and restarts the quarantine if its agent restarts', () => {
    const made = agent('b1', { durable: { membership: back, killedEpoch: fenced.epoch } })
    acked(made, 100, waitMs, ['a1', 'a2'])
    expect([hasPermit(made.state, waitMs), made.state.process.containment.target]).toEqual([false, 'pause'])
    const over = agent('b1', { durable: { membership: back, killedEpoch: fenced.epoch, freedEpoch: fenced.epoch } })
    acked(over, 100, 1_000, ['a1', 'a2'])
    expect(hasPermit(over.state, 1_000)).toBe(true)
  })

  it('waits again after the next fence', () => {
    const made = killed()
    acked(made, 200, waitMs + 500, ['a1', 'a2'])
    const second = fencing(back, 'b1')
    made.hear('a1', { kind: 'learn', membership: second }, waitMs + 600)
    made.give({ kind: 'contained', level: 'kill', isVerified: true }, waitMs + 700)
    made.hear('a1', { kind: 'learn', membership: unfencing(second, 'b1') }, waitMs + 800)
    acked(made, waitMs + 900, 2 * waitMs + 700, ['a1', 'a2'])
    expect(hasPermit(made.state, 2 * waitMs + 700)).toBe(false)
    acked(made, 2 * waitMs + 800, 2 * waitMs + 1_200, ['a1', 'a2'])
    expect(hasPermit(made.state, 2 * waitMs + 1_200)).toBe(true)
  })
})

describe('a starting agent', () => {
  it('asks for a permit before it pauses running workloads, and does not pet meanwhile', () => {
    const made = agent('b1')
    const { restartGraceMs } = made.state.timings
    expect(contained(ticking(made, 100, restartGraceMs - 100))).toEqual([])
    expect(mayPet(made.state, restartGraceMs - 100)).toBe(false)
    expect(contained(ticking(made, restartGraceMs, restartGraceMs + 100))).toEqual(['pause'])
  })

  it('counts its grace period from its own genesis, however late that comes', () => {
    const made = agent('b1', { isDiskEmpty: true })
    const { restartGraceMs } = made.state.timings
    ticking(made, 100, 10 * restartGraceMs)
    const learned = made.give({ kind: 'genesis', membership: first }, 10 * restartGraceMs)
    expect(contained([...learned, ...ticking(made, 10 * restartGraceMs + 100, 11 * restartGraceMs - 100)])).toEqual([])
    expect(contained(ticking(made, 11 * restartGraceMs, 11 * restartGraceMs + 100))).toEqual(['pause'])
  })

  it.each([
    ['a later epoch', nextEpoch(first, { cause: { kind: 'no-op' } })],
    ['the genesis of an earlier state directory', another(first, 'b1')],
    ['a genesis that omits it', { ...first, members: first.members.filter(({ node }) => node !== 'b1') }],
  ])('with an empty disk pauses at once if it learns %s', (_, membership) => {
    const made = agent('b1', { isDiskEmpty: true })
    expect(contained(made.hear('a1', { kind: 'learn', membership }, 100))).toEqual(['pause'])
  })

  it('stays paused after an un-fence during its grace period, until it has a permit', () => {
    const made = agent('b1', { durable: { membership: fenced } })
    ticking(made, 100, 200)
    made.give({ kind: 'contained', level: 'kill', isVerified: true }, 300)
    const effects = made.hear('a1', { kind: 'learn', membership: unfencing(fenced, 'b1', 'b2') }, 400)
    expect(contained([...effects, ...ticking(made, 500, 600)])).toEqual(['pause'])
  })

  it('listens for detectMs after a boot before it runs workloads, even with all acks', () => {
    const made = agent('b1', { boot: 'boot2' })
    const { detectMs } = made.state.timings
    acked(made, 100, detectMs - 100)
    expect(made.state.process.containment.target).toBe('pause')
    acked(made, detectMs, detectMs + 200)
    expect(made.state.process.containment.target).toBe('none')
  })
})

it('a watchdog may be closed only after a majority has acked its withdrawal', () => {
  const made = running()
  const before = made.state.process.sequence
  made.give({ kind: 'leaving', isHostStopping: false }, 4_100)
  const ack = (from: string, sequence: number) =>
    made.hear(from, { kind: 'ack', sequence, epoch: first.epoch, digest: digestOf(first) }, 4_150)
  for (const from of ['a1', 'a2', 'b2']) ack(from, before)
  expect(mayCloseWatchdog(made.state)).toBe(false)
  ack('a1', made.state.process.sequence)
  ack('a2', made.state.process.sequence)
  expect(mayCloseWatchdog(made.state)).toBe(false)
  // With its own vote: the witness acks no withdrawal, and without either there would be none in two rooms of two.
  ack('b2', made.state.process.sequence)
  expect(mayCloseWatchdog(made.state)).toBe(true)
})
