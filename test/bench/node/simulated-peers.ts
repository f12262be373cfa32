/**
 * The other nodes of one agent, simulated: each has a socket and the key, acks what it hears, and says that it is well. No protocol is behind them until one
 * room is to be lost.
 */
import { readKey } from '../../../src/consensus/wire/keys.ts'
import { type AgentMessage, type Received, Transport } from '../../../src/consensus/wire/transport.ts'
import { digestOf, genesis, type GenesisNode, type Membership } from '../../../src/consensus/protocol/membership.ts'
import { bootId, clusterId, incarnation, type NodeId, nodeId, room } from '../../../src/consensus/protocol/ids.ts'
import type { Message } from '../../../src/consensus/protocol/messages.ts'
import { defaultTimings } from '../../../src/consensus/protocol/timings.ts'
import { startSurvivors, type Survivors, type SurvivorsOptions } from './simulated-survivors.ts'

const HOST = '127.0.0.1'

export interface SimulatedPeers {
  /** All of them and the agent. */
  readonly membership: Membership
  /** Between two heartbeats of the agent, since this was asked last. */
  maxSilenceMs(): number
  /** From now on those in the agent's room run the protocol itself, and so can vote. */
  beginVoting(): void
  /** The other room has lost its power. */
  loseRoom(): void
  /** It has power again. */
  bringBackRoom(): void
  /** As a survivor knows it. */
  presentMembership(): Membership
  /** Sends a peer's message to the agent. */
  send(from: NodeId, message: AgentMessage): void
  /** Hears what the agent sends to the peers. */
  onMessage(listener: (to: NodeId, message: AgentMessage) => void): void
  stop(): Promise<void>
}

export const roomOf = (index: number): string => (index % 2 === 0 ? 'room-a' : 'room-b')

interface Peer extends GenesisNode {
  readonly transport: Transport
}

/** @param names of the peers alone @param format the one that the cluster has agreed on, if not the first */
export async function simulatePeers(
  agent: GenesisNode,
  names: readonly string[],
  keyFile: string,
  format?: number,
): Promise<SimulatedPeers> {
  const key = readKey(keyFile)
  const keys = { current: () => key, accepted: () => [key] }
  const peers = await Promise.all(
    names.map(async (name, index): Promise<Peer> => {
      const own = { node: nodeId(name), incarnation: incarnation(`disk-of-${name}`) }
      const paths = [{ name: 'node', listenHost: HOST, listenPort: 0 }]
      const transport = await Transport.open({ ...own, paths, keys, clock: () => performance.now() })
      transport.setPeers([{ node: agent.node, addresses: agent.addresses }])
      return { ...own, room: room(roomOf(index + 1)), addresses: transport.addresses(), transport }
    }),
  )
  const members = peers.map(({ node, incarnation: disk, room: its, addresses }) => ({ node, incarnation: disk, room: its, addresses }))
  const agreed = format === undefined ? undefined : { format, times: defaultTimings }
  const membership = genesis(clusterId('bench'), [agent, ...members], agent.room, undefined, agreed)
  const [{ epoch }, digest] = [membership, digestOf(membership)]
  const statements = peers.map(({ node }) => ({
    bootId: bootId(`boot-of-${node}`),
    watchdogMs: 5_000,
    killedEpoch: -1,
    isInSync: true,
    witnessVersion: -1,
    isLeaving: false,
    isRestarting: false,
    isAcked: true,
    isApiReachable: true,
    isDryRun: false,
    isInformed: true,
  }))
  let heardAtMs: number | undefined
  let maxSilenceMs = 0
  const noteHeartbeat = (): void => {
    const nowMs = performance.now()
    maxSilenceMs = Math.max(maxSilenceMs, nowMs - (heardAtMs ?? nowMs))
    heardAtMs = nowMs
  }
  let survivors: Survivors | undefined
  let isRoomLost = false
  const listeners: Parameters<SimulatedPeers['onMessage']>[0][] = []
  const hasProtocol = ({ node }: Peer): boolean => survivors?.has(node) === true
  const hear = (index: number, peer: Peer, received: Received): void => {
    const { message } = received
    for (const listener of listeners) listener(peer.node, message)
    if (message.kind === 'heartbeat' && index === 0) noteHeartbeat()
    if (hasProtocol(peer)) survivors?.hear(peer.node, received)
    else if (message.kind === 'heartbeat' && !isRoomLost)
      peer.transport.send(agent.node, { kind: 'ack', sequence: message.sequence, epoch, digest })
  }
  for (const [index, peer] of peers.entries()) peer.transport.onMessage((received) => hear(index, peer, received))
  let sequence = 0
  const beat = setInterval(() => {
    sequence += 1
    for (const [index, peer] of peers.entries()) {
      const statement = statements[index]
      if (!statement || hasProtocol(peer) || isRoomLost) continue
      const heartbeat: Message = { kind: 'heartbeat', sequence, epoch, digest, statement }
      peer.transport.send(agent.node, heartbeat)
      survivors?.hearFromLost(peer, heartbeat)
    }
  }, defaultTimings.heartbeatMs)
  return {
    membership,
    maxSilenceMs: () => {
      const longestMs = maxSilenceMs
      maxSilenceMs = 0
      return longestMs
    },
    beginVoting: () => {
      const transportOf = new Map(peers.map(({ node, transport }) => [node, transport]))
      const nodes = peers.filter((peer) => peer.room === agent.room)
      const sendToAgent: SurvivorsOptions['sendToAgent'] = (from, message) => transportOf.get(from)?.send(agent.node, message)
      survivors = startSurvivors({ membership, nodes, sequence, sendToAgent })
    },
    loseRoom: () => {
      isRoomLost = true
      survivors?.loseOthers()
    },
    bringBackRoom: () => survivors?.bringBack(peers.filter((peer) => peer.room !== agent.room)),
    presentMembership: () => survivors?.membership() ?? membership,
    send: (from, message) => peers.find(({ node }) => node === from)?.transport.send(agent.node, message),
    onMessage: (listener) => void listeners.push(listener),
    stop: async () => {
      clearInterval(beat)
      survivors?.stop()
      await Promise.all(peers.map(({ transport }) => transport.stop()))
    },
  }
}
