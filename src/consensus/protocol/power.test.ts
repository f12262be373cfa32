/** When survivors have a BMC switch a fenced node off, what its answers prove, and that nobody lets a node back that may still be switched off. */
import { describe, expect, it } from 'vitest'
import { ackedBy, agent, ballot, fenceOf, fencing, first, heartbeat, sent, unfencing } from '../../../test/support/protocol-states.ts'
import { nodeId } from './ids.ts'
import type { Message, PowerOrder } from './messages.ts'
import { openOrder } from './power-orders.ts'
import { nodeProof } from './proof.ts'
import type { Durable } from './state.ts'

const b1 = nodeId('b1')
const fence = fencing(first, 'b1')
const LONG_MS = 60_000

const order = (by: string, change: Partial<PowerOrder> = {}): PowerOrder => ({
  node: b1,
  fence: fence.epoch,
  by: nodeId(by),
  number: 1,
  isOver: false,
  ...change,
})
const power = (orders: readonly PowerOrder[], isOff = false): Message => ({
  kind: 'power',
  orders,
  off: isOff ? [{ node: b1, fence: fence.epoch }] : [],
})

/** After the fence of b1, which is installed, with the BMC of b1 in the configuration. */
function survivor(node = 'a1', durable: Partial<Durable> = {}, isDryRun = false, startedAtMs = -20_000) {
  const made = agent(node, { durable: { membership: fence, installedEpoch: fence.epoch, ...durable }, isDryRun, nowMs: startedAtMs })
  const others = ['a1', 'a2', 'b2'].filter((name) => name !== node)
  for (const from of others) made.hear(from, heartbeat(fence), 900)
  ackedBy(made, others, 1_000)
  made.give({ kind: 'bmcs', nodes: [b1] }, 1_000)
  made.state.process.awakeSinceMs = -Infinity
  return made
}
const see = (made: ReturnType<typeof agent>, isOff: boolean, sentAtMs: number, atMs: number) =>
  made.give({ kind: 'power-seen', node: b1, isOff, isOn: !isOff, sentAtMs }, atMs)
const proves = (made: ReturnType<typeof agent>, atMs: number): boolean => {
  const proof = nodeProof(made.state, b1, atMs)
  return proof.isProved && proof.kind === 'power'
}

describe('the power proof', () => {
  it('holds after two Off answers to requests sent after the fence was installed', () => {
    const made = survivor()
    const { installedAtMs } = made.state.epoch
    expect(made.state.epoch.isInstalled).toBe(true)
    see(made, true, installedAtMs, installedAtMs + 100)
    see(made, true, installedAtMs + 2_200, installedAtMs + 2_300)
    expect(proves(made, installedAtMs + 2_300)).toBe(false)
    expect(proves(made, installedAtMs + 2_300 + made.state.timings.ioResidueMs)).toBe(true)
  })

  it('ignores a request that was sent before the fence was installed', () => {
    const made = survivor()
    const { installedAtMs } = made.state.epoch
    for (const lateMs of [100, 3_000, 9_000]) see(made, true, installedAtMs - 1, installedAtMs + lateMs)
    expect(proves(made, LONG_MS)).toBe(false)
  })

  it('needs a gap between the two answers, because a rebooting node is briefly off', () => {
    const made = survivor()
    const { installedAtMs } = made.state.epoch
    see(made, true, installedAtMs, installedAtMs + 3_000)
    see(made, true, installedAtMs + 100, installedAtMs + 3_100)
    see(made, true, installedAtMs + 4_900, installedAtMs + 5_000)
    expect(proves(made, LONG_MS)).toBe(false)
  })

  it('starts over if the BMC reports another state in between', () => {
    const made = survivor()
    const { installedAtMs } = made.state.epoch
    see(made, true, installedAtMs, installedAtMs + 100)
    see(made, false, installedAtMs + 1_000, installedAtMs + 1_100)
    see(made, true, installedAtMs + 3_000, installedAtMs + 3_100)
    expect(proves(made, LONG_MS)).toBe(false)
  })

  it('does not hold while the node is heard, whichever agent saw it off', () => {
    const made = survivor()
    const { installedAtMs } = made.state.epoch
    for (let passedMs = 0; passedMs <= 10_000; passedMs += 1_000) {
      made.hear('b1', heartbeat(first), installedAtMs + passedMs)
      see(made, true, installedAtMs + passedMs, installedAtMs + passedMs + 100)
    }
    made.hear('a2', power([], true), installedAtMs + 10_500)
    expect(proves(made, LONG_MS)).toBe(false)
    made.hear('a2', power([], true), installedAtMs + 12_000)
    expect(proves(made, LONG_MS)).toBe(false)
  })

  it('ignores a BMC that reported a live node as Off until it reports On, even across a restart', () => {
    const before = agent('a1')
    see(before, true, 0, 100)
    before.hear('b1', heartbeat(first), 1_000)
    see(before, true, 2_000, 2_100)
    const made = survivor('a1', { distrustedBmcs: before.state.durable.distrustedBmcs })
    made.give({ kind: 'power-seen', node: b1, isOff: false, isOn: false, sentAtMs: 1_000 }, 1_000)
    for (const atMs of [2_000, 5_000, 8_000]) see(made, true, atMs, atMs)
    expect(proves(made, LONG_MS)).toBe(false)
    see(made, false, 9_000, 9_000)
    for (const atMs of [10_000, 13_000]) see(made, true, atMs, atMs)
    expect(proves(made, LONG_MS)).toBe(true)
  })

  it('accepts another agent’s reading only for the same fence', () => {
    const made = survivor()
    made.hear('a2', { kind: 'power', orders: [], off: [{ node: b1, fence: first.epoch }] }, 2_000)
    expect(proves(made, LONG_MS)).toBe(false)
    made.hear('a2', power([], true), 2_000)
    expect(proves(made, 2_000)).toBe(true)
  })
})

describe('a power-off order', () => {
  const orders = (made: ReturnType<typeof agent>) => made.effects.filter(({ kind }) => kind === 'switch-off')

  it('is sent once, after a majority knows of it', () => {
    const made = survivor()
    made.give({ kind: 'tick' }, 1_100)
    expect(made.state.durable.powerOrders).toEqual([order('a1')])
    expect(sent(made.effects, 'power')).toContainEqual(power([order('a1')]))
    expect(orders(made)).toEqual([])
    made.hear('a2', power([order('a1')]), 1_200)
    made.give({ kind: 'tick' }, 1_200)
    expect(orders(made)).toEqual([])
    made.hear('b2', power([order('a1')]), 1_300)
    for (const atMs of [1_300, 1_400]) made.give({ kind: 'tick' }, atMs)
    expect(orders(made)).toEqual([{ kind: 'switch-off', node: b1, number: 1 }])
  })

  it('is issued by the coordinator and one backup, but not without a configured BMC or in dry run', () => {
    const made = ['a1', 'a2', 'b2'].map((node) => survivor(node))
    const [without, dry] = [survivor(), survivor('a1', {}, true)]
    without.give({ kind: 'bmcs', nodes: [] }, 1_050)
    const all = [...made, without, dry]
    for (const one of all) one.give({ kind: 'tick' }, 1_100)
    expect(all.map(({ state }) => state.durable.powerOrders.length)).toEqual([1, 1, 0, 0, 0])
  })

  it('blocks the node’s un-fence on every voter that knows of it, until it ends', () => {
    const made = survivor('b2')
    made.hear('a1', power([order('a1')]), 1_100)
    const back = unfencing(fence, 'b1')
    expect(openOrder(made.state, back)).toMatch('a1 asked the BMC of b1 to switch it off')
    const refused = made.hear('a2', { kind: 'accept', ballot: ballot(5, 'a2'), membership: back }, 1_200)
    expect(sent(refused, 'refusal')).toHaveLength(1)
    made.hear('a1', power([order('a1', { isOver: true })]), 1_300)
    expect(openOrder(made.state, back)).toBeUndefined()
  })

  it('is not recorded by a voter that has accepted the un-fence', () => {
    const back = unfencing(fence, 'b1')
    const made = survivor('b2', { accepted: { ballot: ballot(5, 'a2'), membership: back } })
    made.hear('a1', power([order('a1')]), 1_100)
    expect(made.state.durable.powerOrders).toEqual([])
  })

  it('survives a restart, and applies before the configuration is read', () => {
    const made = agent('a2', { durable: { membership: fence, powerOrders: [order('a1')] } })
    expect(openOrder(made.state, unfencing(fence, 'b1'))).toBeDefined()
    made.give({ kind: 'bmcs', nodes: [] }, 0)
    expect(openOrder(made.state, unfencing(fence, 'b1'))).toBeUndefined()
  })

  it('of a lost agent ends when a sufficiently late query finds the BMC idle', () => {
    const made = survivor('a1', { powerOrders: [order('a2')] })
    made.give({ kind: 'power-clear', node: b1, sentAtMs: 1_000 }, 1_100)
    expect(made.state.durable.powerOrders).toContainEqual(order('a2'))
    made.give({ kind: 'power-clear', node: b1, sentAtMs: LONG_MS }, LONG_MS)
    expect(made.state.durable.powerOrders).toContainEqual(order('a2', { isOver: true }))
  })

  it('is sent within one permit period or not at all', () => {
    const made = survivor()
    made.give({ kind: 'tick' }, 1_100)
    const lateMs = 1_200 + made.state.timings.permitMs
    for (let atMs = 1_600; atMs <= lateMs; atMs += 500) ackedBy(made, ['a2', 'b2'], atMs)
    for (const from of ['a2', 'b2']) made.hear(from, power([order('a1')]), lateMs)
    made.give({ kind: 'tick' }, lateMs)
    expect(orders(made)).toEqual([])
    expect(made.state.durable.powerOrders).toEqual([order('a1', { isOver: true })])
  })

  it('is not ended by a late answer to an order of an earlier fence', () => {
    const made = survivor()
    made.give({ kind: 'tick' }, 1_100)
    const second = fencing(unfencing(fence, 'b1'), 'b1')
    made.hear('a2', { kind: 'learn', membership: second }, 1_200)
    for (const from of ['a2', 'b2']) made.hear(from, heartbeat(second), 1_300)
    ackedBy(made, ['a2', 'b2'], 1_800)
    made.give({ kind: 'tick' }, 1_900)
    const open = () => made.state.durable.powerOrders.filter((one) => one.fence === second.epoch && !one.isOver)
    expect(open()).toHaveLength(1)
    made.give({ kind: 'power-ordered', node: b1, number: 1 }, 2_000)
    expect(open()).toHaveLength(1)
  })

  it('is not issued before the agent has listened for detectMs', () => {
    const made = survivor()
    made.state.process.awakeSinceMs = 0
    made.give({ kind: 'tick' }, 1_100)
    expect(made.state.durable.powerOrders).toEqual([])
    for (let atMs = 1_600; atMs <= 3_600; atMs += 500) ackedBy(made, ['a2', 'b2'], atMs)
    expect(made.state.durable.powerOrders).toEqual([order('a1')])
  })

  it('is not issued in the first seconds after the agent starts', () => {
    const made = survivor('a1', {}, false, 0)
    const ticks = (untilMs: number) => {
      for (let atMs = made.state.process.lastTickMs + 500; atMs <= untilMs; atMs += 500) ackedBy(made, ['a2', 'b2'], atMs)
    }
    ticks(6_000)
    expect(made.state.durable.powerOrders).toEqual([])
    ticks(12_000)
    expect(made.state.durable.powerOrders).toEqual([order('a1')])
  })

  it('is discarded when its fence ends', () => {
    const made = survivor('a2', { powerOrders: [order('a1', { isOver: true })] })
    made.hear('a1', { kind: 'learn', membership: unfencing(fence, 'b1') }, 1_100)
    expect(made.state.durable.powerOrders).toEqual([])
  })
})

it('a node keeps its power proof after it is switched on again', () => {
  const made = survivor()
  made.hear('a2', power([], true), 2_000)
  see(made, false, 3_000, 3_100)
  expect(proves(made, LONG_MS)).toBe(true)
  expect(fenceOf(made.state, b1).offSeenAtMs).toBeUndefined()
})
