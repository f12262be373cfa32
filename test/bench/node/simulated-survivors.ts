/**
 * The nodes of the surviving room, and those of the other one once they are back: the shipped protocol and loop for each, in one process. Their disks answer at
 * once, and what they say to each other arrives.
 */
import { Loop, TICK_MS } from '../../../src/app/agent/loop.ts'
import { bootId, type NodeId } from '../../../src/consensus/protocol/ids.ts'
import type { GenesisNode, Membership } from '../../../src/consensus/protocol/membership.ts'
import type { AskDoors, Message } from '../../../src/consensus/protocol/messages.ts'
import { type Effect, newDurable, start } from '../../../src/consensus/protocol/state.ts'
import { step } from '../../../src/consensus/protocol/step.ts'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { isStorageMessage, pagesOf } from '../../../src/consensus/wire/storage-report.ts'
import type { AgentMessage, Received } from '../../../src/consensus/wire/transport.ts'

export interface Survivors {
  hear(node: NodeId, received: Pick<Received, 'from' | 'incarnation' | 'message'>): void
  /** A node of the other room, which lives yet, says this to all. */
  hearFromLost(from: GenesisNode, message: Message): void
  /** Silences the other room. */
  loseOthers(): void
  /** They boot, with the disks that they had, and run the protocol as well. */
  bringBack(others: readonly GenesisNode[]): void
  has(node: NodeId): boolean
  /** As the first of them knows it. */
  membership(): Membership
  stop(): void
}

const ofOtherParts: ReadonlySet<string> = new Set(['confirmations', 'datastore'])
const isOfProtocol = (message: Received['message']): message is Message => !isStorageMessage(message) && !ofOtherParts.has(message.kind)

const WATCHDOG_MS = 5_000

export interface SurvivorsOptions {
  readonly membership: Membership
  readonly nodes: readonly GenesisNode[]
  /** The sequence number of the last heartbeat that was sent for them. */
  readonly sequence: number
  /** To the one node of this room that is a real agent. */
  readonly sendToAgent: (from: NodeId, message: AgentMessage) => void
}

export function startSurvivors({ membership, nodes, sequence, sendToAgent }: SurvivorsOptions): Survivors {
  const loops = new Map<NodeId, Loop>()
  const others = new Map(membership.members.filter(({ room }) => room !== nodes[0]?.room).map((member) => [member.node, member]))
  let areOthersAlive = true
  const asked = new Set<string>()
  /** Each asks all others until a majority has replied: too much for one process. Here it asks the agent, once. */
  const isLeftOut = (from: NodeId, to: NodeId, { epoch }: AskDoors): boolean => {
    const question = `${from} ${epoch}`
    if (loops.has(to) || asked.has(question)) return true
    asked.add(question)
    return false
  }
  const send = (from: GenesisNode, to: NodeId, message: Message): void => {
    const { node, incarnation } = from
    if (message.kind === 'ask-doors' && isLeftOut(node, to, message)) return
    const loop = loops.get(to)
    const other = others.get(to)
    if (loop) loop.feed({ kind: 'message', from: node, incarnation, message })
    else if (!other) sendToAgent(node, message)
    else if (areOthersAlive && message.kind === 'heartbeat') {
      const ack = { kind: 'ack', sequence: message.sequence, epoch: message.epoch, digest: message.digest } as const
      loops.get(node)?.feed({ kind: 'message', from: to, incarnation: other.incarnation, message: ack })
    }
  }
  const begin = (one: GenesisNode, boot: string): void => {
    loops.set(one.node, startNode({ membership, node: one, boot, sequence, send: (to, message) => send(one, to, message) }))
  }
  for (const one of nodes) begin(one, FIRST_BOOT)
  let reports = 0
  /** They have no volumes. */
  const report = setInterval(() => {
    reports += 1
    for (const [node, loop] of loops) {
      const { epoch } = loop.state().durable.membership ?? membership
      for (const page of pagesOf(epoch, reports, [])) sendToAgent(node, page)
    }
  }, defaultTimings.heartbeatMs)
  const tick = setInterval(() => {
    for (const loop of loops.values()) loop.feed({ kind: 'tick' })
  }, TICK_MS)
  return {
    hear: (node, { from, incarnation, message }) => {
      if (isOfProtocol(message)) loops.get(node)?.feed({ kind: 'message', from, incarnation, message })
    },
    hearFromLost: ({ node, incarnation }, message) => {
      for (const loop of loops.values()) loop.feed({ kind: 'message', from: node, incarnation, message })
    },
    loseOthers: () => {
      areOthersAlive = false
    },
    bringBack: (back) => {
      for (const one of back) {
        others.delete(one.node)
        begin(one, 'second')
      }
    },
    has: (node) => loops.has(node),
    membership: () => [...loops.values()][0]?.state().durable.membership ?? membership,
    stop: () => {
      clearInterval(tick)
      clearInterval(report)
    },
  }
}

const FIRST_BOOT = 'first'

interface SimulatedNode extends Pick<SurvivorsOptions, 'membership' | 'sequence'> {
  readonly node: GenesisNode
  readonly boot: string
  readonly send: (to: NodeId, message: Message) => void
}

function startNode({ membership, node, boot, sequence, send }: SimulatedNode): Loop {
  const first = start({
    self: { ...node, bootId: bootId(boot) },
    timings: defaultTimings,
    brakes: { isDryRun: false, maxFencedShareOfRoom: 0.5 },
    durable: { ...newDurable(bootId(FIRST_BOOT)), membership, installedEpoch: membership.epoch },
    nowMs: performance.now(),
    seed: sequence,
  })
  first.process.sequence = sequence
  const execute = (effect: Effect): void => {
    if (effect.kind === 'persist') loop.feed({ kind: 'persisted', version: effect.version })
    if (effect.kind === 'contain') loop.feed({ kind: 'contained', level: effect.level, isVerified: true })
    if (effect.kind === 'check-bound') loop.feed({ kind: 'bound', lastFence: effect.lastFence })
    if (effect.kind !== 'send') return
    if (effect.to !== node.node) send(effect.to, effect.message)
    else loop.feed({ kind: 'message', from: node.node, incarnation: node.incarnation, message: effect.message })
  }
  const loop = new Loop(first, {
    step: (state, input) => step(state, input, performance.now()),
    execute: (effects) => effects.forEach(execute),
  })
  loop.feed({ kind: 'watchdog', timeoutMs: WATCHDOG_MS })
  loop.feed({ kind: 'storage', connected: [], isInSync: true })
  return loop
}
