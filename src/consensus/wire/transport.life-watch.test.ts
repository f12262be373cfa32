/** All orders in which one agent, or two with one state directory, can start anew: two are always found, and one never is taken for two. */
import { expect, test } from 'vitest'
import { incarnation, nodeId } from '../protocol/ids.ts'
import type { Nonce } from './packet.ts'
import { judge, NEW_SESSION, type Session } from './session.ts'
import { CopyDetector, MAX_TRANSIT_MS } from './copy-detector.ts'

const OWN = 'ffffffffffffffff' as Nonce
const SECOND_MS = 1_000

/** The receiving end: what it is sent, and whether it has found two agents. */
function receiver() {
  const copies = new CopyDetector()
  let session: Session = NEW_SESSION
  let hasFoundTwo = false
  return {
    hasFoundTwo: () => hasFoundTwo,
    take: (life: number, counter: number, atMs: number): void => {
      const packet = {
        sender: nodeId('b1'),
        senderNonce: life.toString(16).padStart(16, '0') as Nonce,
        receiverNonce: OWN,
        counter,
        incarnation: incarnation('b1-1'),
      }
      hasFoundTwo = copies.isOneOfTwo(packet, atMs) || hasFoundTwo
      const verdict = judge(session, packet, OWN)
      if (verdict.kind === 'taken') session = verdict.session
    },
  }
}

/** All ways to choose one of `choices` so many times. */
function* sequences(choices: number, length: number): Generator<readonly number[]> {
  for (let number = 0; number < choices ** length; number++)
    yield Array.from({ length }, (_, place) => Math.floor(number / choices ** place) % choices)
}

test('an agent that restarts repeatedly is not taken for a copy, even if its packets are two seconds late', () => {
  for (const choices of sequences(6, 6)) {
    const { take, hasFoundTwo } = receiver()
    const packets: { readonly life: number; readonly counter: number; readonly atMs: number }[] = []
    let [life, counter] = [1, 0]
    for (const [second, choice] of choices.entries()) {
      if (choice >= 3) [life, counter] = [life + 1, 0]
      counter += 1
      packets.push({ life, counter, atMs: (second + (choice % 3)) * SECOND_MS })
    }
    for (const one of packets.toSorted((a, b) => a.atMs - b.atMs)) take(one.life, one.counter, one.atMs)
    expect(hasFoundTwo(), choices.join()).toBe(false)
  }
})

test('two agents of one node are detected once neither has restarted for a while', () => {
  const quiet = Array.from({ length: MAX_TRANSIT_MS / SECOND_MS + 2 }, () => 0)
  for (const choices of sequences(3, 6)) {
    const { take, hasFoundTwo } = receiver()
    const agents = [
      { life: 1, counter: 0 },
      { life: 101, counter: 0 },
    ]
    for (const [second, choice] of [...choices, ...quiet].entries())
      for (const [index, agent] of agents.entries()) {
        if (choice === index + 1) Object.assign(agent, { life: agent.life + 1, counter: 0 })
        agent.counter += 1
        take(agent.life, agent.counter, second * SECOND_MS)
      }
    expect(hasFoundTwo(), choices.join()).toBe(true)
  }
})

test('replayed packets of an ended process are not taken for a copy', () => {
  const { take, hasFoundTwo } = receiver()
  for (let counter = 1; counter <= 9; counter++) take(1, counter, counter)
  take(2, 1, 100)
  for (let counter = 1; counter <= 9; counter++) take(1, counter, counter * SECOND_MS)
  expect(hasFoundTwo()).toBe(false)
})
