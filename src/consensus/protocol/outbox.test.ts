import { describe, expect, it } from 'vitest'
import { agent } from '../../../test/support/protocol-states.ts'
import { type Epoch, nodeId } from './ids.ts'
import { changeDurable, contain, type Outbox, persisted, send } from './outbox.ts'

const want = (epoch: number) => ({ kind: 'want', epoch: epoch as Epoch }) as const
const b1 = nodeId('b1')

/** What was given out of a state whose disk is answered by hand. */
function writing() {
  const { state } = agent('a1')
  const out: Outbox = []
  const sent = () => out.flatMap((effect) => (effect.kind === 'send' && effect.message.kind === 'want' ? [effect.message.epoch] : []))
  return { state, out, sent }
}

describe('the outbox', () => {
  it('sends at once if no save is pending', () => {
    const { state, out, sent } = writing()
    send(state, out, b1, want(1))
    expect(sent()).toEqual([1])
  })

  it('holds messages until their state is saved, and keeps their order', () => {
    const { state, out, sent } = writing()
    changeDurable(state, out, { round: 1 })
    send(state, out, b1, want(1))
    changeDurable(state, out, { round: 2 })
    send(state, out, b1, want(2))
    expect(sent()).toEqual([])
    persisted(state, out, 1)
    expect(sent()).toEqual([1])
    persisted(state, out, 2)
    expect(sent()).toEqual([1, 2])
  })

  it('does not delay containment', () => {
    const { state, out } = writing()
    changeDurable(state, out, { round: 1 })
    contain(out, 'pause')
    expect(out.map(({ kind }) => kind)).toEqual(['persist', 'contain'])
  })

  it('saves a new object for each change, so that a running write is not modified', () => {
    const { state, out } = writing()
    changeDurable(state, out, { round: 1 })
    changeDurable(state, out, { round: 2 })
    expect(out.map((effect) => effect.kind === 'persist' && effect.durable.round)).toEqual([1, 2])
  })

  it('sends nothing and keeps a newer failure when an older write completes late', () => {
    const { state, out, sent } = writing()
    changeDurable(state, out, { round: 1 })
    changeDurable(state, out, { round: 2 })
    send(state, out, b1, want(2))
    state.disk.failure = 'no space left on device'
    persisted(state, out, 1)
    expect(sent()).toEqual([])
    expect(state.disk.failure).toBe('no space left on device')
  })

  it('sends held messages after a failed write is retried', () => {
    const made = agent('a1')
    made.isDiskStuck = true
    made.give({ kind: 'tick' }, 100)
    changeDurable(made.state, [], { round: 7 })
    send(made.state, [], b1, want(1))
    made.give({ kind: 'persist-failed', reason: 'no space left on device' }, 200)
    const second = made.give({ kind: 'tick' }, 300).find((effect) => effect.kind === 'persist')
    expect(second).toMatchObject({ durable: { round: 7 } })
    const sent = made.give({ kind: 'persisted', version: made.state.disk.version }, 400)
    expect(sent).toContainEqual({ kind: 'send', to: b1, message: want(1) })
  })
})
