import { describe, expect, it } from 'vitest'
import { ackedBy, agent, type AgentOptions, fencing, first, heartbeat, unfencing } from '../../../test/support/protocol-states.ts'
import { permitWait } from './permit-wait.ts'

const NOW_MS = 1_000

/** What a1 says a second after its start, when nobody acked it. */
function waitOf(options: AgentOptions): ReturnType<typeof permitWait> {
  const made = agent('a1', options)
  made.give({ kind: 'tick' }, NOW_MS)
  return permitWait(made.state, NOW_MS)
}

describe('the reason for a missing permit', () => {
  it('is undefined with a permit and before genesis', () => {
    expect(waitOf({ isDiskEmpty: true })).toBeUndefined()
    const made = agent('a1')
    ackedBy(made, ['a2', 'b1', 'b2'], NOW_MS)
    expect(permitWait(made.state, NOW_MS)).toBeUndefined()
  })

  it('names the voters that do not ack, and the command to confirm them dead', () => {
    const made = agent('a1')
    ackedBy(made, ['a2'], NOW_MS)
    expect(permitWait(made.state, NOW_MS)).toMatchObject({
      reason: expect.stringMatching(/missing are b1, b2, the witness \(no answer\)$/),
      next: expect.stringContaining('roomfence confirm-dead --room b --by NAME'),
      isForOperator: true,
    })
    ackedBy(made, ['a2', 'b1'], NOW_MS)
    expect(permitWait(made.state, NOW_MS + 1)?.next ?? '').not.toContain('--room')
  })

  it('can be a fence, a pending kill or a quarantine', () => {
    const fence = fencing(first, 'a1')
    const returned = unfencing(fence, 'a1')
    expect(waitOf({ durable: { membership: fence } })?.next).toContain('roomfence unfence --node a1 --by NAME')
    expect(waitOf({ durable: { membership: returned } })?.reason).toContain('has not killed for that yet')
    expect(waitOf({ durable: { killedEpoch: 9 } })?.reason).toContain('consented')
    expect(waitOf({ durable: { membership: returned, killedEpoch: 1 } })?.reason).toContain('quarantine')
  })

  it('names a witness that missed an epoch, until enough nodes are present to update it', () => {
    const made = agent('a1', { durable: { membership: fencing(first, 'b1') } })
    made.give({ kind: 'tick' }, NOW_MS)
    made.state.process.witness.register = { incarnation: 'w0', version: 1, membership: first, accepted: null }
    expect(permitWait(made.state, NOW_MS)).toMatchObject({
      reason: expect.stringContaining('the witness, which is out of date'),
      next: expect.stringContaining('bring back one more node'),
    })
    made.hear('a2', heartbeat(fencing(first, 'b1')), NOW_MS)
    expect(permitWait(made.state, NOW_MS)?.reason).not.toContain('out of date')
  })
})
