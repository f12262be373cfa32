/** A second agent that runs on a copy of a node's state directory, without workloads, storage or API access. */
import { bootId } from '../../../consensus/protocol/ids.ts'
import type { Message, WitnessRequest } from '../../../consensus/protocol/messages.ts'
import { type Effect, type Input, start } from '../../../consensus/protocol/state.ts'
import { step } from '../../../consensus/protocol/step.ts'
import { MAX_TRANSIT_MS } from '../../../consensus/wire/copy-detector.ts'
import { noteLearned, noteRegister } from '../observer/epochs.ts'
import { addressesOf } from '../world/addresses.ts'
import { answerRequest } from '../world/witness.ts'
import type { SimNode, Twin, World } from '../world/world.ts'
import { localMs, noteWell } from './process.ts'

const ANSWER_MS = 1

export function startTwin(world: World, node: SimNode, host: SimNode, forMs: number): void {
  const { timeline, options } = world
  const { name, incarnation, disk, timings, newestFormat } = node
  if (!disk.synced) return
  const life = `twin ${timeline.nowMs}`
  const state = start({
    self: {
      node: name,
      room: node.room,
      incarnation,
      bootId: bootId(life),
      addresses: addressesOf(node),
    },
    formats: { least: 1, most: newestFormat },
    timings,
    brakes: options.brakes,
    durable: disk.synced,
    nowMs: timeline.nowMs,
    seed: 1,
  })
  const twin: Twin = { node, incarnation, life, site: host.index, state }
  world.twins.set(name, twin)
  node.wellSinceMs = Infinity
  world.note(`a copy of the state directory of ${name} runs beside ${host.name}`)
  const tick = (): void => {
    if (world.twins.get(name) !== twin) return
    feedTwin(world, twin, { kind: 'storage', connected: [], isInSync: true, mayDiverge: false })
    feedTwin(world, twin, { kind: 'tick' })
    timeline.in(options.tickMs, tick)
  }
  tick()
  timeline.in(forMs, () => endTwin(world, twin))
}

export function endTwin(world: World, twin: Twin): void {
  if (world.twins.get(twin.node.name) !== twin) return
  world.twins.delete(twin.node.name)
  noteWell(world, twin.node)
}

export function feedTwin(world: World, twin: Twin, input: Input): void {
  if (world.twins.get(twin.node.name) !== twin) return
  const { membership } = twin.state.durable
  const { effects } = step(twin.state, input, world.timeline.nowMs)
  const learned = twin.state.durable.membership
  if (learned && learned !== membership) noteLearned(world, twin.node, learned)
  for (const effect of effects) execute(world, twin, effect)
}

/** It has nothing to contain, and its disk never fails. */
function execute(world: World, twin: Twin, effect: Effect): void {
  const answer = (input: Input): void => world.timeline.in(ANSWER_MS, () => feedTwin(world, twin, input))
  if (effect.kind === 'persist') answer({ kind: 'persisted', version: effect.version })
  else if (effect.kind === 'contain') answer({ kind: 'contained', level: effect.level, isVerified: true })
  else if (effect.kind === 'witness') askWitness(world, twin, effect.request)
  else if (effect.kind === 'send') send(world, twin, effect.to, effect.message)
}

function send(world: World, twin: Twin, to: string, message: Message): void {
  const { node, incarnation, life, site } = twin
  const heard: Input = { kind: 'message', from: node.name, incarnation, message }
  if (to === node.name) return world.timeline.in(0, () => feedTwin(world, twin, heard))
  const receiver = world.nodeByName.get(to)
  if (!receiver) return
  world.network.travel(site, receiver.index, message.kind, () => {
    if (receiver.state && isTaken(world, receiver, node, life)) world.feed(receiver, heard)
  })
}

function askWitness(world: World, twin: Twin, request: WitnessRequest): void {
  const { network, witness, witnessSite, timeline } = world
  network.travel(twin.site, witnessSite, request.kind, () => {
    if (!witness.isUp) return
    const before = witness.register
    const answer = answerRequest(witness, twin.node.name, request, timeline.nowMs)
    if (answer.kind === 'swapped') noteRegister(world, before)
    network.travel(witnessSite, twin.site, 'answer', () => feedTwin(world, twin, { kind: 'witness', answer }))
  })
}

/** The copy that a node currently talks to instead of the original. */
export const believedTwin = (world: World, at: SimNode, name: string): Twin | undefined => {
  const twin = world.twins.get(name)
  return twin && world.believed.get(keyOf(at, twin.node))?.life === twin.life ? twin : undefined
}

const keyOf = (receiver: SimNode, sender: SimNode): string => `${receiver.index} ${receiver.life} ${sender.name}`

/** Like the shipped transport: the newer process is believed, and two concurrent ones are detected. */
export function isTaken(world: World, receiver: SimNode, sender: SimNode, life: string): boolean {
  const key = keyOf(receiver, sender)
  const { nowMs } = world.timeline
  const known = world.believed.get(key)
  if (known?.life === life) return true
  const sinceMs = known?.replaced.get(life)
  const isTwin = world.twins.get(sender.name)?.life === life
  // An ended process cannot complete the handshake. Real networks deliver its last packets within MAX_TRANSIT_MS.
  if (known && !isTwin && String(sender.life) !== life) return false
  if (sinceMs !== undefined) {
    if (sinceMs === Infinity) known?.replaced.set(life, nowMs)
    else if (nowMs - sinceMs >= MAX_TRANSIT_MS) world.feed(receiver, { kind: 'copied', node: sender.name, incarnation: sender.incarnation })
    return false
  }
  const heardAtMs = receiver.state?.process.contacts.get(sender.name)?.heardAtMs ?? -Infinity
  if (isTwin && localMs(world, receiver) - heardAtMs < MAX_TRANSIT_MS) return false
  const replaced = new Map(known?.replaced)
  if (known) replaced.set(known.life, Infinity)
  world.believed.set(key, { life, replaced })
  return true
}
