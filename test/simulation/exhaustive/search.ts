/**
 * Tries every sequence of events up to a given length on the small model. It covers forced epochs, returning votes, teaching the witness and the automatic
 * return. After each event the cluster either settles, or is interrupted by the next event when the first node accepts or learns an epoch.
 */
import { lacksVotes } from '../../../src/consensus/protocol/fence-proposal.ts'
import { isForced } from '../../../src/consensus/protocol/forced.ts'
import { digestOf, memberOf, type Membership } from '../../../src/consensus/protocol/membership.ts'
import { hasPermit } from '../../../src/consensus/protocol/running.ts'
import type { State } from '../../../src/consensus/protocol/state.ts'
import { createModel, deliverAll, type Model, type ModelNode, nextInputs, setPower } from './model.ts'
import { permitWait } from '../../../src/consensus/protocol/permit-wait.ts'

interface Position extends Model {
  readonly history: string[]
  /** The digest of each epoch that a node has learned. */
  readonly chosen: Map<number, string>
  /** The room that an operator has confirmed dead. One confirmation is made, true or false. */
  named: string | undefined
}

const SETTLE_TICKS = 24
const HEAL_TICKS = 150
const STOPS = ['settled', 'accepted', 'learned'] as const

const inPlace = ({ nodes }: Model, place: string): readonly ModelNode[] => nodes.filter(({ state }) => state.self.node.startsWith(place))
const permitted = ({ nodes, nowMs }: Model): readonly State[] =>
  nodes.filter(({ isOn, state }) => isOn && hasPermit(state, nowMs)).map(({ state }) => state)

function confirm(at: Position, dead: string): boolean {
  const asked = at.nodes.find(({ isOn, state }) => isOn && state.self.room !== dead && lacksVotes(state, at.nowMs))
  if (!asked || at.named !== undefined) return false
  at.named = dead
  const nodes = inPlace(at, dead).map(({ state }) => state.self.node)
  deliverAll(at, [[asked.state.self.node, { kind: 'confirm-dead', nodes, by: 'operator', isRecovery: true }]], () => false)
  return true
}

function togglePower(at: Position, place: string): boolean {
  const isOn = inPlace(at, place).every((node) => !node.isOn)
  for (const node of inPlace(at, place)) setPower(at, node, isOn)
  return true
}

function toggleLinks({ cuts }: Position, links: readonly string[]): boolean {
  for (const link of links) if (!cuts.delete(link)) cuts.add(link)
  return true
}

/** Each returns whether it is possible now. */
type Events = Readonly<Record<string, (at: Position) => boolean>>

const roomEvents: Events = {
  'power a': (at) => togglePower(at, 'a'),
  'power b': (at) => togglePower(at, 'b'),
  'power b2': (at) => togglePower(at, 'b2'),
  link: (at) => toggleLinks(at, ['ab']),
  'confirm a': (at) => confirm(at, 'a'),
  'confirm b': (at) => confirm(at, 'b'),
}

const witnessEvents: Events = {
  'isolate b': (at) => toggleLinks(at, ['ab', 'bw']),
  witness: (at) => toggleLinks(at, ['aw', 'bw']),
  // A register that is lost during a choice is a case for an operator (docs/limits.md).
  'empty witness': ({ witness }) => !witness.isEmpty && witness.register.accepted === null && (witness.isEmpty = true),
}

function assertThat(isTrue: boolean, { history }: Position, what: string): void {
  if (!isTrue) throw new Error(`${history.join('; ')}: ${what}`)
}

function checkEpoch(at: Position, before: Membership, next: Membership): void {
  assertThat((at.chosen.get(next.epoch) ?? digestOf(next)) === digestOf(next), at, `epoch ${next.epoch} was chosen twice`)
  if (at.chosen.has(next.epoch)) return
  at.chosen.set(next.epoch, digestOf(next))
  for (const { self, durable } of at.nodes.map(({ state }) => state)) {
    const was = memberOf(before, self.node)
    const isBack = was?.standing === 'fenced' && memberOf(next, self.node)?.standing !== 'fenced'
    assertThat(!isBack || durable.killedEpoch >= was.lastFence, at, `${self.node} returns without a kill`)
  }
  const voters = ({ members }: Membership): number => members.filter(({ room, standing }) => room === 'b' && standing === 'voting').length
  assertThat(isForced(next) || voters(before) > 0 || voters(next) !== 1, at, 'one of two nodes gets the vote of its room')
}

/** @returns whether it reached that stop */
function run(at: Position, stop: (typeof STOPS)[number], ticks: number): boolean {
  const isOver = ({ durable }: State, before: State['durable']): boolean => {
    const hasLearned = durable.membership !== before.membership
    if (hasLearned && before.membership && durable.membership) checkEpoch(at, before.membership, durable.membership)
    return hasLearned ? stop === 'learned' : stop === 'accepted' && durable.accepted !== before.accepted
  }
  for (let tick = 0; tick < ticks; tick++) {
    if (deliverAll(at, nextInputs(at), isOver)) return true
    for (const { state } of at.nodes) assertThat(!state.process.broken, at, `invariant: ${state.process.broken?.text}`)
  }
  return stop === 'settled'
}

function checkSettled(at: Position): void {
  const running = permitted(at)
  // Nothing can reach a room that was named dead and runs behind a cut.
  if (at.named !== undefined && at.cuts.has('ab')) return
  for (const { self, durable } of running) {
    const later = at.nodes.filter(({ state }) => (state.durable.membership?.epoch ?? 0) > (durable.membership?.epoch ?? 0))
    const knowing = later.filter(({ isOn, state }) => (isOn || at.named === undefined) && state.epoch.fences.has(self.node))
    assertThat(knowing.length === 0, at, `${self.node} is fenced and has a permit`)
  }
}

function summaryOf(state: State, nowMs: number): string {
  const { self, durable, epoch, process } = state
  return `${self.node} is ${epoch.own?.standing} in epoch ${durable.membership?.epoch}; ${permitWait(state, nowMs)?.reason ?? 'permit'}; last veto: ${process.lastVeto}`
}

/** With everything repaired, all votes must return by themselves. */
function checkHealing(at: Position): void {
  at.history.push('repair')
  at.cuts.clear()
  for (const node of at.nodes) setPower(at, node, true)
  const isWhole = ({ durable: { membership } }: State): boolean =>
    membership?.members.every(({ standing }) => standing === 'voting') === true &&
    (!membership.witness ||
      (membership.witness.isVoting && !at.witness.isEmpty && at.witness.register.incarnation === membership.witness.incarnation))
  for (let tick = 0; permitted(at).filter(isWhole).length < at.nodes.length; tick++) {
    if (tick === HEAL_TICKS)
      assertThat(false, at, `the cluster does not become whole:\n${at.nodes.map(({ state }) => summaryOf(state, at.nowMs)).join('\n')}`)
    run(at, 'settled', 1)
  }
}

/** Positions that agree in this differ only in their clocks and ballots, and one of them is searched. */
const keyOf = ({ nodes, cuts, witness: { register, isEmpty }, named, nowMs }: Position): string =>
  JSON.stringify([
    [...cuts].toSorted(),
    [named, isEmpty, register.incarnation, register.membership.epoch, register.accepted?.membership.cause],
    nodes.map(({ isOn, state, state: { durable } }) => [
      isOn && [hasPermit(state, nowMs), state.process.isFreshBoot],
      [durable.membership && digestOf(durable.membership), durable.accepted?.membership.cause, durable.killedEpoch, durable.installedEpoch],
    ]),
  ])

/**
 * @returns how many positions it checked
 * @throws with the shortest sequence of events that breaks a property
 */
export function searchAll(hasWitness: boolean, depth: number): number {
  const first: Position = { ...createModel(hasWitness), history: [], chosen: new Map(), named: undefined }
  run(first, 'settled', SETTLE_TICKS)
  const moves = Object.entries({ ...roomEvents, ...(hasWitness && witnessEvents) }).flatMap(([name, event]) =>
    STOPS.map((stop) => ({ name, event, stop })),
  )
  const seen = new Set([keyOf(first)])
  const queue = [first]
  for (let from = queue.shift(); from; from = queue.shift())
    for (const { name, event, stop } of moves) {
      const at = structuredClone(from)
      at.history.push(`${name} until ${stop}`)
      if (!event(at) || !run(at, stop, SETTLE_TICKS)) continue
      if (stop === 'settled') checkSettled(at)
      if (seen.has(keyOf(at))) continue
      seen.add(keyOf(at))
      if (at.history.length < depth) queue.push(structuredClone(at))
      checkHealing(at)
    }
  return seen.size
}
