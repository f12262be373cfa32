/** What a node does not do after its boot before it knows more of the others. All orders of boots: test/simulation/boot-orders.test.ts. */
import { describe, expect, it } from 'vitest'
import { agent, type Agent, first, heartbeat } from '../../../test/support/protocol-states.ts'
import { isWaitingForRooms, isInformed } from './cold-start.ts'
import { suspects } from './contact.ts'
import { waitingFences } from './fence-proposal.ts'
import { hasMajority, hasPermit } from './running.ts'
import { defaultTimings, maxFenceMs } from './timings.ts'

const GRACE_MS = defaultTimings.bootGraceMs

/** A node that booted at 0 and has a majority, and hears `speaking` every half second until `lastMs`. */
function booted(untilMs: number, speaking: Readonly<Record<string, number>> = {}, knows = false): Agent {
  const made = agent('a1', { boot: 'boot2' })
  made.state.epoch.carriedUntilMs = Infinity
  for (let nowMs = 500; nowMs <= untilMs; nowMs += 500) {
    for (const [from, lastMs] of Object.entries(speaking))
      if (nowMs <= lastMs) made.hear(from, heartbeat(first, nowMs, { isInformed: knows }), nowMs)
    made.give({ kind: 'tick' }, nowMs)
  }
  return made
}
const suspected = (made: Agent, nowMs: number) => suspects(made.state, first, nowMs)

describe('a peer that was not heard since this node booted', () => {
  it('is suspected only after the boot grace period', () => {
    const made = booted(GRACE_MS, { a2: Infinity })
    expect(suspected(made, GRACE_MS - 1)).toEqual({ nodes: [], rooms: [] })
    expect(suspected(made, GRACE_MS)).toEqual({ nodes: ['b1', 'b2'], rooms: ['b'] })
  })

  it('is suspected with its room after detectNodeMs if another node of that room was heard', () => {
    const made = booted(60_000, { a2: Infinity, b1: 30_000 })
    expect(suspected(made, 49_999)).toEqual({ nodes: [], rooms: [] })
    expect(suspected(made, 50_000)).toEqual({ nodes: ['b1', 'b2'], rooms: ['b'] })
  })

  it('is listed with the reason and the command', () => {
    const made = booted(60_000, { a2: Infinity, b1: Infinity })
    expect(waitingFences(made.state, first, 60_000)).toEqual([
      {
        nodes: ['b2'],
        sinceMs: 0,
        reason: 'a1 has not heard them since it booted, and they may be booting as well (timings.bootGraceMs)',
        next: 'if they are off: roomfence confirm-dead --node b2 --by NAME',
      },
    ])
  })
})

describe('the first permit of a boot', () => {
  it('waits for every voting room, and names the missing rooms', () => {
    const made = booted(30_000, { a2: Infinity })
    expect([hasMajority(made.state, 30_000), hasPermit(made.state, 30_000)]).toEqual([true, false])
    expect(waitingFences(made.state, first, 30_000)).toMatchObject([
      { nodes: ['b1', 'b2'], next: 'if they are off: roomfence confirm-dead --node b1,b2 --by NAME' },
    ])
    made.hear('b2', heartbeat(first), 30_100)
    expect(hasPermit(made.state, 30_100)).toBe(true)
  })

  it('stops waiting after the grace period plus a fence, or if a peer has heard the other rooms', () => {
    const made = booted(5_000, { a2: Infinity })
    expect(isWaitingForRooms(made.state, GRACE_MS)).toBe(true)
    expect(isWaitingForRooms(made.state, GRACE_MS + maxFenceMs(defaultTimings))).toBe(false)
    expect(isInformed(booted(5_000, { a2: Infinity }, true).state, 5_000)).toBe(true)
  })

  it('does not wait if no replica can diverge', () => {
    const made = booted(5_000, { a2: Infinity })
    made.give({ kind: 'storage', connected: [], isInSync: true, mayDiverge: false }, 5_100)
    expect(hasPermit(made.state, 5_100)).toBe(true)
  })
})
