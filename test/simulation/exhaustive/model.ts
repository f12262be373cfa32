/**
 * A cluster that is small enough to search exhaustively: a1, b1, b2 and a witness, running the shipped `step`. Messages and saves take no time, and there is no
 * randomness. It is plain data, so that the search can copy it.
 */
import { SPOKEN } from '../../../src/consensus/protocol/formats.ts'
import { genesis } from '../../../src/consensus/protocol/membership.ts'
import { bootId, clusterId, incarnation, type NodeId, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import { type NodeReturn, reviewReturns } from '../../../src/consensus/protocol/rejoin.ts'
import { type Effect, type Input, newDurable, start, type State } from '../../../src/consensus/protocol/state.ts'
import { step } from '../../../src/consensus/protocol/step.ts'
import { hostileTimings, shippedBrakes } from '../../../src/testbed/sim/schedule/schedule.ts'
import { answerRequest, createWitness, type SimWitness } from '../../../src/testbed/sim/world/witness.ts'

export interface ModelNode {
  state: State
  isOn: boolean
  returns: readonly NodeReturn[]
}

export interface Model {
  nowMs: number
  readonly nodes: readonly ModelNode[]
  readonly witness: SimWitness
  /** Links that are down, each as its two ends in order: `ab`, `aw`, `bw`. */
  readonly cuts: Set<string>
}

const timings = {
  ...hostileTimings,
  heartbeatMs: 400,
  permitMs: 1_600,
  detectNodeMs: 1_600,
  witnessReturnMs: 800,
  apiCallMs: 100,
  bootGraceMs: 0,
}
const REJOIN = { nodes: 'automatic', rooms: 'automatic', rejoinAfterMs: 400 } as const

const boot = ({ self, durable }: Pick<State, 'self' | 'durable'>, nowMs: number): State =>
  start({
    self: { ...self, bootId: bootId(String(nowMs)) },
    timings,
    brakes: shippedBrakes,
    durable,
    nowMs,
    seed: Number.parseInt(self.node, 16),
  })

export function createModel(hasWitness: boolean): Model {
  const selves = ['a1', 'b1', 'b2'].map((name) => ({
    node: nodeId(name),
    room: room(name.slice(0, 1)),
    incarnation: incarnation(name),
    addresses: [],
  }))
  const membership = genesis(clusterId('model'), selves, room('a'), hasWitness ? 'w0' : undefined, { format: SPOKEN.most, times: timings })
  const durable = { ...newDurable(bootId('0')), membership }
  const nodes = selves.map((self) => ({ state: boot({ self: { ...self, bootId: durable.bootId }, durable }, 0), isOn: true, returns: [] }))
  return { nowMs: 0, nodes, witness: createWitness(membership), cuts: new Set() }
}

export function setPower({ nowMs }: Model, node: ModelNode, isOn: boolean): void {
  if (isOn && !node.isOn) Object.assign(node, { state: boot(node.state, nowMs), returns: [] })
  node.isOn = isOn
}

export type Delivery = readonly [to: NodeId, input: Input]

function answerTo(model: Model, { self }: State, effect: Effect): Delivery | undefined {
  const passes = (to: string): boolean => !model.cuts.has([self.room, to.slice(0, 1)].toSorted().join(''))
  if (effect.kind === 'persist') return [self.node, { kind: 'persisted', version: effect.version }]
  if (effect.kind === 'check-bound') return [self.node, { kind: 'bound', lastFence: effect.lastFence }]
  if (effect.kind === 'send' && passes(effect.to))
    return [effect.to, { kind: 'message', from: self.node, incarnation: self.incarnation, message: effect.message }]
  if (effect.kind !== 'witness') return undefined
  const failed = { kind: 'failed', id: effect.request.id, reason: 'cut' } as const
  return [
    self.node,
    { kind: 'witness', answer: passes('w') ? answerRequest(model.witness, self.node, effect.request, model.nowMs) : failed },
  ]
}

/**
 * Delivers the inputs and all that follows from them.
 *
 * @param isOver asked whenever a node has saved something. If it returns true, the messages under way are lost.
 * @returns whether that happened
 */
export function deliverAll(model: Model, queue: Delivery[], isOver: (state: State, before: State['durable']) => boolean): boolean {
  for (const [to, input] of queue) {
    const { state } = model.nodes.find((node) => node.isOn && node.state.self.node === to) ?? {}
    if (!state) continue
    const before = state.durable
    const { effects } = step(state, input, model.nowMs)
    if (state.durable !== before && isOver(state, before)) {
      for (const { state: one } of model.nodes)
        while (one.disk.persistedVersion < one.disk.version) step(one, { kind: 'persisted', version: one.disk.version }, model.nowMs)
      return true
    }
    for (const effect of effects) {
      const answer = answerTo(model, state, effect)
      if (answer) queue.push(answer)
    }
  }
  return false
}

/** Advances the clock by one heartbeat. @returns what the shells then give their agents */
export function nextInputs(model: Model): Delivery[] {
  model.nowMs += timings.heartbeatMs
  return model.nodes
    .filter(({ isOn }) => isOn)
    .flatMap((node) => {
      const { state } = node
      const { target, isVerified } = state.process.containment
      node.returns = reviewReturns(state, node.returns, REJOIN, model.nowMs)
      const due = node.returns.filter(({ waitsFor }) => waitsFor === undefined).map((one) => one.node)
      const inputs: Input[] = [{ kind: 'storage', connected: [], isInSync: true, mayDiverge: false }, { kind: 'tick' }]
      if (!isVerified) inputs.unshift({ kind: 'contained', level: target, isVerified: true })
      if (due.length > 0) inputs.push({ kind: 'unfence', nodes: due, by: 'roomfence' })
      return inputs.map((input): Delivery => [state.self.node, input])
    })
}
