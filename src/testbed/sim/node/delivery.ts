/** Delivers messages between agents and to the witness over the simulated network. */
import type { Message, WitnessAnswer, WitnessRequest } from '../../../consensus/protocol/messages.ts'
import { isBareSign } from '../../../consensus/protocol/slow-saves.ts'
import type { AgentMessage } from '../../../consensus/wire/transport.ts'
import { noteRegister } from '../observer/epochs.ts'
import { knowsAddress } from '../world/addresses.ts'
import { answerRequest } from '../world/witness.ts'
import type { SimNode, World } from '../world/world.ts'
import { inVersionOf } from './array-guard.ts'
import { isDeaf, localMs, whenAwake } from './process.ts'
import { believedTwin, feedTwin, isTaken } from './twin.ts'

const SETUP_DELAY_MS = 1

export function deliver(world: World, from: SimNode, to: string, given: AgentMessage): void {
  if (given.kind === 'confirmations') return deliverReport(world, from, to, given)
  const message = inVersionOf(from, given as Message)
  const receiver = world.nodeByName.get(to)
  if (!receiver) return
  const { incarnation, name, life: senderLife } = from
  const isStatement = message.kind === 'heartbeat' || message.kind === 'consent'
  if (isStatement) from.sentCount += 1
  const order = from.sentCount
  // A packet is valid for only one process of the receiver (docs/develop/wire-format.md, "Replay").
  const receiverLife = receiver.life
  if (receiver === from) {
    const { life } = from
    world.timeline.in(0, () => {
      if (from.life === life) world.feed(from, { kind: 'message', from: name, incarnation, message })
    })
    return
  }
  const twin = world.twins.size > 0 ? believedTwin(world, from, to) : undefined
  if (twin)
    return world.network.travel(from.index, twin.site, message.kind, () =>
      feedTwin(world, twin, { kind: 'message', from: name, incarnation, message }),
    )
  if (!knowsAddress(from, receiver)) return
  if (message.kind === 'setup' || isBareSign(message)) return deliverAside(world, from, receiver, message)
  world.network.travel(from.index, receiver.index, message.kind, () => {
    const latest = receiver.heardOf.get(from.index)
    const isOvertaken = latest !== undefined && (senderLife < latest.life || (senderLife === latest.life && order < latest.order))
    if (!receiver.state || receiver.life !== receiverLife || isDeaf(world, receiver) || (isStatement && isOvertaken)) return
    if (receiver.overrunUntilMs > world.timeline.nowMs) {
      receiver.hasDropped = true
      return
    }
    // A peer at an unknown address can only introduce itself.
    if (message.kind === 'join') receiver.introduced.set(from.index, from.address)
    if (!knowsAddress(receiver, from)) return
    if (world.believed.size + world.twins.size > 0 && !isTaken(world, receiver, from, String(senderLife))) return
    if (isStatement) receiver.heardOf.set(from.index, { life: senderLife, order })
    const { agent } = receiver
    whenAwake(world, receiver, () => agent?.receive({ from: name, incarnation, life: '', path: 'node', atMs: 0, message }))
  })
}

/** Delivers a message that is not the protocol's own. */
export function deliverReport(world: World, from: SimNode, to: string, message: AgentMessage): void {
  const { incarnation, name, life } = from
  const receiver = world.nodeByName.get(to)
  if (!receiver || !knowsAddress(from, receiver) || (world.twins.size > 0 && believedTwin(world, from, to))) return
  const receiverLife = receiver.life
  const arrive = (): void => {
    const isOvertaken = (receiver.heardOf.get(from.index)?.life ?? 0) > life
    if (!receiver.state || receiver.life !== receiverLife || isDeaf(world, receiver) || isOvertaken || !knowsAddress(receiver, from)) return
    if (world.believed.size + world.twins.size > 0 && !isTaken(world, receiver, from, String(life))) return
    whenAwake(world, receiver, () => {
      const received = { from: name, incarnation, life: String(life), atMs: localMs(world, receiver), path: 'node', message }
      if (receiver.life === receiverLife) receiver.agent?.receive(received)
    })
  }
  world.network.travel(from.index, receiver.index, 'heartbeat', arrive, world.storageRandom)
}

/** Uses no random draw and no backlog slot, so that kept schedules replay unchanged. */
function deliverAside(world: World, from: SimNode, receiver: SimNode, message: Message): void {
  let path = 0
  while (path < world.options.paths && !world.network.passes(from.index, receiver.index, path)) path += 1
  if (path === world.options.paths) return
  const { life } = receiver
  const { incarnation, name } = from
  world.timeline.in(SETUP_DELAY_MS, () => {
    const isAwake = receiver.stoppedUntilMs <= world.timeline.nowMs && receiver.backlog.length === 0
    if (receiver.life === life && isAwake && !isDeaf(world, receiver) && knowsAddress(receiver, from))
      world.feed(receiver, { kind: 'message', from: name, incarnation, message })
  })
}

export function askWitness(world: World, node: SimNode, request: WitnessRequest, onAnswer: (answer: WitnessAnswer) => void): void {
  const { life } = node
  const { network, witness, witnessSite } = world
  const serve = (): void => {
    if (!witness.isUp) return
    const before = witness.register
    const answer = answerRequest(witness, node.name, request, world.timeline.nowMs)
    if (answer.kind === 'swapped') {
      noteRegister(world, before)
      world.strike('swapped', node)
    }
    const send = (): void =>
      network.travel(witnessSite, node.index, 'answer', () => {
        if (node.life === life && !isDeaf(world, node)) onAnswer(answer)
      })
    if (witness.isSlow) world.timeline.in(world.random.between(100, 2_500), send)
    else send()
  }
  network.travel(node.index, witnessSite, request.kind, () => {
    if (request.kind === 'swap' && witness.saveMs > 0 && request.expectedVersion === witness.register.version)
      world.timeline.in(witness.saveMs, serve)
    else serve()
  })
  world.timeline.in(world.options.timings.witnessReadMs, () => {
    if (node.life === life) onAnswer({ kind: 'failed', id: request.id, reason: 'no answer' })
  })
}
