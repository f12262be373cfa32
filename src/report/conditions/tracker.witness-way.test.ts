import { expect, test } from 'vitest'
import { type Agent, agent, first, heartbeat } from '../../../test/support/protocol-states.ts'
import { createWitnessWay } from './tracker.ts'

/** a1 hears these, second by second, and the witness until then. */
function after(heard: readonly string[], witnessUntilMs: number, made: Agent = agent('a1')) {
  const way = createWitnessWay()
  for (const node of ['a2', 'b1', 'b2']) made.hear(node, heartbeat(first), 1_000)
  for (let atMs = 1_000; atMs <= 40_000; atMs += 1_000) {
    for (const node of heard) made.hear(node, heartbeat(first), atMs)
    made.state.process.witness.answeredAtMs = Math.min(atMs, witnessUntilMs)
    way.review(made.state, atMs)
  }
  return way.lostWith()
}

test('a room and the witness that fall silent together are named', () => {
  expect(after(['a2'], 1_000)).toMatchObject({ room: 'b' })
})

test.each([
  ['the witness goes on answering', ['a2'], Infinity],
  ['nobody is heard: this node is cut off itself', [], 1_000],
  ['the witness alone is away', ['a2', 'b1'], 1_000],
  ['the witness was away long before', ['a2'], -60_000],
])('nothing is said where %s', (_, heard, witnessUntilMs) => {
  expect(after(heard, witnessUntilMs)).toBeUndefined()
})
