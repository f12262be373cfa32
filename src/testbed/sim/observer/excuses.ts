/** The accepted reasons for a stalled VM on a healthy node. Each holds only while the agents report it. */
import { isWaitingForRooms } from '../../../protocol/cold-start.ts'
import { lacksVotes, waitingFences } from '../../../protocol/fence-proposal.ts'
import type { NodeId } from '../../../protocol/ids.ts'
import { nodeProof } from '../../../protocol/proof.ts'
import { hasMajority, hasPermit, isInQuarantine } from '../../../protocol/running.ts'
import type { State } from '../../../protocol/state.ts'
import { memberOf } from '../../../protocol/membership.ts'
import { isWitnessUntaught } from '../../../protocol/witness-view.ts'
import { readClock } from '../world/clock.ts'
import { placementSeenBy } from '../world/links.ts'
import type { SimNode, World } from '../world/world.ts'
import { isUndecidable } from './lost.ts'
import { hasExited, isAgentless, isRestarting } from '../../../protocol/agentless.ts'

interface OwnExcuse {
  readonly name: string
  /** @param state what the agent of the VM's node knows and says. */
  readonly holds: (world: World, state: State) => boolean
}

interface Excuse {
  readonly name: string
  /** @param peer a node that has something of the volume. @param blockedBy what keeps a replica. */
  readonly holds: (world: World, state: State, peer: SimNode, blockedBy: string | undefined) => boolean
}

const mayRun = (world: World, { state, clock }: SimNode): boolean =>
  state !== undefined && hasPermit(state, readClock(clock, world.timeline.nowMs))

const isFenced = ({ durable }: State, { name }: SimNode): boolean =>
  durable.membership !== undefined && memberOf(durable.membership, name)?.standing === 'fenced'

/** The nodes whose fence waits for an operator, according to `status`. */
const waiting = (state: State): readonly NodeId[] => {
  const { membership } = state.durable
  return membership ? waitingFences(state, membership, state.process.lastTickMs).flatMap(({ nodes }) => nodes) : []
}

/** One agent's report is enough, because others may hear fewer nodes. */
const isWaitedFor = (world: World, { name }: SimNode): boolean =>
  world.nodes.some((node) => node.state !== undefined && mayRun(world, node) && waiting(node.state).includes(name))

/** Reasons that concern the VM's own node. */
const ownExcuses: readonly OwnExcuse[] = [
  { name: 'dry run', holds: (_, { brakes }) => brakes.isDryRun },
  {
    name: 'its node booted, and a room that may go on by itself waits for an operator',
    holds: (_, state) => isWaitingForRooms(state, state.process.lastTickMs) && waiting(state).length > 0,
  },
  {
    name: 'the witness missed an epoch, and too few nodes are back to write it there',
    holds: (_, state) => isWitnessUntaught(state),
  },
  { name: 'a value that nobody can choose or rule out waits for an operator', holds: (world) => isUndecidable(world) },
  {
    name: 'an epoch that was begun waits for who may know of it, or for an operator',
    holds: (_, state) =>
      hasMajority(state, state.process.lastTickMs) && lacksVotes(state, state.process.lastTickMs) && waiting(state).length > 0,
  },
]

/** Reasons that concern a peer. */
const excuses: readonly Excuse[] = [
  {
    name: 'fencing is suspended',
    holds: (_, state, peer) => typeof state.durable.membership?.fencingPausedBy === 'string' && !isFenced(state, peer),
  },
  {
    name: 'a fence waits for an operator',
    holds: (world, _, peer) => isWaitedFor(world, peer),
  },
  {
    name: 'an agent is restarting, and is waited for',
    holds: (_, state, { name }) => isRestarting(state, name, state.process.lastTickMs),
  },
  {
    name: 'its peer is alive without an agent, and an alert says so',
    holds: (world, _, { name }) => world.nodes.some(({ state }) => state && isAgentless(state, name, state.process.lastTickMs)),
  },
  {
    name: 'its agent has exited, and its Lease cannot be read',
    holds: (world, _, { name }) =>
      world.nodes.some((node) => {
        const contact = node.state?.process.contacts.get(name)
        return contact !== undefined && hasExited(contact) && placementSeenBy(world, node) === undefined
      }),
  },
  {
    name: 'only an operator can say that its peer has stopped',
    holds: (_, state, peer) => {
      if (!isFenced(state, peer)) return false
      const proof = nodeProof(state, peer.name, state.process.lastTickMs)
      return !proof.isProved && proof.readyAtMs === undefined
    },
  },
  { name: 'its replica may lack writes, and an operator decides', holds: (_, __, ___, blockedBy) => blockedBy !== undefined },
  { name: 'the storage path is cut', holds: (world, _, peer) => mayRun(world, peer) },
  {
    name: 'the storage path is cut, and its peer waits for the API server',
    holds: (world, _, peer) => peer.state !== undefined && isInQuarantine(peer.state) && placementSeenBy(world, peer) === undefined,
  },
]

export const ownExcuse = (world: World, state: State): string | undefined => ownExcuses.find(({ holds }) => holds(world, state))?.name

export const excuseFor = (world: World, state: State, peer: SimNode, blockedBy: string | undefined): string | undefined =>
  excuses.find(({ holds }) => holds(world, state, peer, blockedBy))?.name
