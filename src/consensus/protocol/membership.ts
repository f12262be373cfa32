/** The membership: the one thing that is agreed, one epoch at a time (docs/protocol/membership.md). Pure. */
import type { ClusterId, Epoch, Incarnation, NodeId, Room } from './ids.ts'
import { agreedOf, type AgreedTimes } from './timings.ts'

/** Where an agent listens on one heartbeat path, such as the node network or the storage network. */
export interface Address {
  readonly path: string
  readonly host: string
  readonly port: number
}

/**
 * `voting` may run and counts in its room's vote; `observing` may run but has no vote (un-fenced or new, its replicas not yet in sync);
 * `fenced` must not run.
 */
export type Standing = 'voting' | 'observing' | 'fenced'

/** The node runs nothing and has no vote that its room relies on, so it may return in another room. */
export const isMovable = ({ standing, isInMaintenance }: Member): boolean => standing === 'fenced' && isInMaintenance

export const isSameAddresses = (some: readonly Address[], others: readonly Address[]): boolean =>
  some.length === others.length &&
  some.every(({ path, host, port }, index) => {
    const other = others[index]
    return other?.path === path && other.host === host && other.port === port
  })

export interface Member {
  readonly node: NodeId
  readonly room: Room
  readonly incarnation: Incarnation
  readonly addresses: readonly Address[]
  readonly standing: Standing
  /** The last epoch that fenced this node, or 0. It tells a node that missed that epoch to kill its workloads. */
  readonly lastFence: Epoch
  /** The node consents to its fence, and stays fenced until the maintenance ends. */
  readonly isInMaintenance: boolean
}

export interface WitnessSeat {
  /** Identifies the register. A register that was restored from a backup gets a new one. */
  readonly incarnation: string
  readonly isVoting: boolean
}

/** Identifies a voter: `node/incarnation` or `witness/incarnation`. */
export type VoterKey = string & { readonly __brand: 'VoterKey' }
/** Integer weights; rooms of up to five voters divide evenly. */
export type Votes = ReadonlyMap<VoterKey, number>

export type Cause =
  | { readonly kind: 'genesis' }
  | { readonly kind: 'fence'; readonly nodes: readonly NodeId[]; readonly by: NodeId; readonly reason: string }
  | { readonly kind: 'unfence'; readonly nodes: readonly NodeId[]; readonly by: string }
  | { readonly kind: 'votes-back'; readonly nodes: readonly NodeId[] }
  | { readonly kind: 'vote-shift'; readonly witness: 'in' | 'out' }
  | { readonly kind: 'join'; readonly nodes: readonly NodeId[] }
  | { readonly kind: 'no-op' }
  | { readonly kind: 'pause-fencing' | 'resume-fencing'; readonly by: string }
  | { readonly kind: 'maintenance'; readonly nodes: readonly NodeId[]; readonly isOn: boolean; readonly by: string }
  /** `overrules`: the forced epoch that this one answers, which declared live nodes dead. From format 3 on. */
  | { readonly kind: 'forced'; readonly nodes: readonly NodeId[]; readonly by: string; readonly overrules?: Epoch }
  | { readonly kind: 'format' | 'times'; readonly by: string }

/** The nodes that an operator confirmed dead for this fence. This is their proof, and it lifts the brakes for them. */
export interface Confirmation {
  readonly by: string
  readonly nodes: readonly NodeId[]
  /** A majority chose the fence. Absent for a forced epoch, where the confirmation replaced the votes. */
  readonly hasMajority?: true
}

export interface FenceVotes {
  readonly epoch: Epoch
  readonly votes: readonly (readonly [VoterKey, number])[]
  /** The nodes that killed their workloads for this epoch before it was chosen. This is their proof. */
  readonly consented?: readonly NodeId[]
  readonly confirmed?: Confirmation
  /** The longest timings that the fenced nodes may have used. Since format 2. */
  readonly times?: AgreedTimes
  /** The format in force when the fence was chosen. From format 3 on. */
  readonly format?: number
}

export interface Membership {
  readonly clusterId: ClusterId
  readonly epoch: Epoch
  /** Sorted by node name. */
  readonly members: readonly Member[]
  readonly witness: WitnessSeat | null
  readonly preferredRoom: Room
  /** The operator who suspended fencing, or null. While it is suspended, silence does not cause a fence. */
  readonly fencingPausedBy: string | null
  /** Votes of the epoch before: this epoch is installed when majorities of both have learned it. */
  readonly votesBefore: readonly (readonly [VoterKey, number])[]
  /** For each fence that still stands: the votes under which the fenced nodes had their permits. Proofs are counted in these votes. */
  readonly fenceVotes: readonly FenceVotes[]
  readonly cause: Cause
  /** The format that all use by agreement (formats.ts); absent: 1. */
  readonly format?: number
  /** The agreed timings, which override each node's configuration. Since format 2. */
  readonly times?: AgreedTimes
  /** The longest value of each timing that a node may still be using. */
  readonly proofTimes?: AgreedTimes
}

/** 6000 divides by 1..5; 60 is the hundredth that breaks an exact tie, and 6060 divides by 1..5 as well. */
const ROOM_WEIGHT = 6000
const TIE_BREAK = 60
/** A room's vote is shared by at most this many nodes: more of them would only make a majority harder to collect. */
const MAX_VOTERS_PER_ROOM = 5

export const nodeVoter = (node: NodeId, incarnation: Incarnation): VoterKey => `${node}/${incarnation}` as VoterKey
export const witnessVoter = (incarnation: string): VoterKey => `witness/${incarnation}` as VoterKey

export const isWitnessVoter = (voter: VoterKey): boolean => voter.startsWith('witness/')

/** Computes once for each object. Memberships are immutable, and every step reads them many times. */
export function memoize<Key extends object, Value>(compute: (key: Key) => Value): (key: Key) => Value {
  const cache = new WeakMap<Key, Value>()
  return (key) => {
    const known = cache.get(key)
    if (known !== undefined) return known
    const value = compute(key)
    cache.set(key, value)
    return value
  }
}

/** Weight of each voter: a function of the membership's content, so it is the same on every node. */
export const votesOf = memoize((membership: Membership): Votes => {
  const votersByRoom = new Map<Room, Member[]>()
  for (const member of membership.members) {
    if (member.standing !== 'voting') continue
    const voters = votersByRoom.get(member.room) ?? []
    if (voters.length < MAX_VOTERS_PER_ROOM) voters.push(member)
    votersByRoom.set(member.room, voters)
  }
  const rooms = [...votersByRoom.keys()].sort()
  const isEven = rooms.length % 2 === 0
  const hasWitness = membership.witness?.isVoting === true
  const favoured = hasWitness || !isEven ? undefined : rooms.includes(membership.preferredRoom) ? membership.preferredRoom : rooms[0]
  const votes = new Map<VoterKey, number>()
  for (const room of rooms) {
    const voters = votersByRoom.get(room) ?? []
    const weight = room === favoured ? ROOM_WEIGHT + TIE_BREAK : ROOM_WEIGHT
    for (const voter of voters) votes.set(nodeVoter(voter.node, voter.incarnation), weight / voters.length)
  }
  if (hasWitness && membership.witness)
    votes.set(witnessVoter(membership.witness.incarnation), isEven ? ROOM_WEIGHT + TIE_BREAK : TIE_BREAK)
  else if (!isEven) {
    const first = votes.keys().next().value
    if (first !== undefined) votes.set(first, (votes.get(first) ?? 0) + TIE_BREAK)
  }
  return votes
})

/** Converts votes from their stored form. */
export const weightsOf = memoize((votes: Membership['votesBefore']): Votes => new Map(votes))

export const votesBeforeOf = (membership: Membership): Votes => weightsOf(membership.votesBefore)

/** More than half of all weights, present or not: two majorities always share a voter. */
export function isMajority(votes: Votes, has: (voter: VoterKey) => boolean): boolean {
  let total = 0
  let present = 0
  for (const [voter, weight] of votes) {
    total += weight
    if (has(voter)) present += weight
  }
  return present * 2 > total
}

const membersByName = memoize(({ members }: Membership) => new Map(members.map((member) => [member.node, member])))

export const memberOf = (membership: Membership, node: NodeId): Member | undefined => membersByName(membership).get(node)

export const isSameVotes = (a: Votes, b: Votes): boolean => a.size === b.size && [...a].every(([voter, weight]) => b.get(voter) === weight)

/**
 * A room regains its vote only with more than half of its members, not counting those in maintenance. A single node would carry the whole
 * room's vote, and its next failure would stop the other room.
 */
export function maySpeakForRoom(members: readonly Member[], room: Room, voters: number): boolean {
  return 2 * voters > members.filter((member) => member.room === room && !member.isInMaintenance).length
}

/** Rooms that have unfenced nodes but no voter. Meanwhile, the loss of another room needs an operator. */
export function roomsWithoutVote({ members }: Membership): readonly Room[] {
  const has = (room: Room, standing: Standing): boolean =>
    members.some((member) => member.room === room && member.standing === standing && !member.isInMaintenance)
  return [...new Set(members.map(({ room }) => room))].filter((room) => has(room, 'observing') && !has(room, 'voting'))
}

/** The operator's confirmation for the fence of this epoch. Undefined if there is none, or if the fence has ended. */
export const confirmationIn = (membership: Membership, epoch: number): Confirmation | undefined =>
  membership.fenceVotes.find((fence) => fence.epoch === epoch)?.confirmed

/** The record of the node's last fence. Undefined once no node of that fence is fenced any more. */
export function lastFenceOf(membership: Membership, node: NodeId): FenceVotes | undefined {
  const lastFence = memberOf(membership, node)?.lastFence
  return membership.fenceVotes.find(({ epoch }) => epoch === lastFence)
}

export const fencedNodes = memoize(({ members }: Membership): readonly NodeId[] =>
  members.filter((member) => member.standing === 'fenced').map((member) => member.node),
)

/** The fenced nodes that consented to their fence. */
export const consentedNodes = memoize((membership: Membership): ReadonlySet<NodeId> => {
  const consented = new Set<NodeId>()
  for (const fence of membership.fenceVotes)
    for (const node of fence.consented ?? []) if (memberOf(membership, node)?.lastFence === fence.epoch) consented.add(node)
  return consented
})

/** Nodes that `next` fences and `now` does not. */
export function newlyFenced(now: Membership, next: Membership): readonly NodeId[] {
  return next.members
    .filter((member) => member.standing === 'fenced' && memberOf(now, member.node)?.standing !== 'fenced')
    .map((member) => member.node)
}

/** Tells two memberships of the same number apart. Not a security measure: messages are authenticated. 53 bits, hexadecimal. */
export const digestOf = memoize((membership: Membership): string => {
  const text = JSON.stringify(canonical(membership))
  let high = 0xdeadbeef
  let low = 0x41c6ce57
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    high = Math.imul(high ^ code, 2654435761)
    low = Math.imul(low ^ code, 1597334677)
  }
  high = Math.imul(high ^ (high >>> 16), 2246822507) ^ Math.imul(low ^ (low >>> 13), 3266489909)
  low = Math.imul(low ^ (low >>> 16), 2246822507) ^ Math.imul(high ^ (high >>> 13), 3266489909)
  return (4294967296 * (2097151 & low) + (high >>> 0)).toString(16).padStart(14, '0')
})

/**
 * The membership with its fields in a fixed order, for hashing, storing and sending. Newer fields follow older ones and unknown fields keep
 * their place, so all versions compute the same digest.
 */
function canonical(membership: Membership): Membership {
  const {
    clusterId,
    epoch,
    witness,
    preferredRoom,
    fencingPausedBy,
    votesBefore,
    fenceVotes,
    cause,
    format,
    times,
    proofTimes,
    members: given,
    ...more
  } = membership
  const members = [...given]
    .sort((a, b) => (a.node < b.node ? -1 : a.node > b.node ? 1 : 0))
    .map(({ node, room, incarnation, addresses, standing, lastFence, isInMaintenance, ...rest }) => ({
      node,
      room,
      incarnation,
      addresses: addresses.map(({ path, host, port, ...other }) => ({ path, host, port, ...other })),
      standing,
      lastFence,
      isInMaintenance,
      ...rest,
    }))
  return {
    clusterId,
    epoch,
    members,
    witness: witness && seatInOrder(witness),
    preferredRoom,
    fencingPausedBy,
    votesBefore,
    fenceVotes,
    cause,
    ...(format !== undefined && { format }),
    ...(times && { times }),
    ...(proofTimes && { proofTimes }),
    ...more,
  }
}

const seatInOrder = ({ incarnation, isVoting, ...more }: WitnessSeat): WitnessSeat => ({ incarnation, isVoting, ...more })

/** What the next epoch changes. Everything else stays. */
export interface Change {
  readonly members?: readonly Member[]
  readonly witness?: WitnessSeat | null
  readonly fencingPausedBy?: string | null
  /** The newly fenced nodes that consented. */
  readonly consented?: readonly NodeId[]
  /** Those of the nodes that it fences whose death an operator confirmed. */
  readonly confirmed?: Confirmation | undefined
  readonly format?: number
  readonly times?: AgreedTimes
  readonly proofTimes?: AgreedTimes
  readonly cause: Cause
}

/** The epoch after `now`, with `change` made. */
export function nextEpoch(now: Membership, change: Change, epoch = (now.epoch + 1) as Epoch): Membership {
  const { cause, confirmed } = change
  const members = change.members ?? now.members
  const votesBefore = [...votesOf(now)]
  const { consented = [] } = change
  const fence: FenceVotes = {
    epoch,
    votes: votesBefore,
    ...(confirmed && { confirmed }),
    ...(consented.length > 0 && { consented }),
    ...(now.proofTimes && { times: now.proofTimes }),
    ...(now.format !== undefined && now.format >= 3 && { format: now.format }),
  }
  const fenceEpochs = new Set(members.filter((member) => member.standing === 'fenced').map((member) => member.lastFence))
  const fenceVotes = now.fenceVotes.filter((one) => fenceEpochs.has(one.epoch))
  return canonical({
    ...now,
    epoch,
    members,
    witness: change.witness === undefined ? now.witness : change.witness,
    fencingPausedBy: change.fencingPausedBy === undefined ? now.fencingPausedBy : change.fencingPausedBy,
    votesBefore,
    fenceVotes: fenceEpochs.has(epoch) ? [...fenceVotes, fence] : fenceVotes,
    cause,
    ...(change.format !== undefined && { format: change.format }),
    ...(change.times && { times: change.times }),
    ...(change.proofTimes && { proofTimes: change.proofTimes }),
  })
}

/** `now` with `nodes` in another standing. A fence also notes its epoch in `lastFence`. */
export function withStanding(now: Membership, nodes: readonly NodeId[], standing: Standing): readonly Member[] {
  const changed = new Set(nodes)
  const epoch = (now.epoch + 1) as Epoch
  return now.members.map((member) =>
    changed.has(member.node) ? { ...member, standing, lastFence: standing === 'fenced' ? epoch : member.lastFence } : member,
  )
}

/** `now` with `nodes` in maintenance, or out of it. */
export const withMaintenance = (now: Membership, nodes: readonly NodeId[], isOn: boolean): readonly Member[] =>
  now.members.map((member) => (nodes.includes(member.node) ? { ...member, isInMaintenance: isOn } : member))

// Epoch 0, which nobody votes for (docs/protocol/membership.md, "Genesis"). Pure.

export interface GenesisNode {
  readonly node: NodeId
  readonly room: Room
  readonly incarnation: Incarnation
  readonly addresses: readonly Address[]
}

/** Epoch 0, which `roomfence init` creates once. Every node votes. Without `agreed`, the result has format 1. */
export function genesis(
  clusterId: ClusterId,
  nodes: readonly GenesisNode[],
  preferredRoom: Room,
  witnessIncarnation: string | undefined,
  agreed?: { readonly format: number; readonly times: AgreedTimes },
): Membership {
  const bare: Membership = {
    clusterId,
    epoch: 0 as Epoch,
    members: nodes.map(({ node, room, incarnation, addresses }) => ({
      node,
      room,
      incarnation,
      addresses,
      standing: 'voting',
      lastFence: 0 as Epoch,
      isInMaintenance: false,
    })),
    witness: witnessIncarnation === undefined ? null : { incarnation: witnessIncarnation, isVoting: true },
    preferredRoom,
    fencingPausedBy: null,
    votesBefore: [],
    fenceVotes: [],
    cause: { kind: 'genesis' },
    ...(agreed && { format: agreed.format, times: agreedOf(agreed.times), proofTimes: agreedOf(agreed.times) }),
  }
  const sorted = canonical(bare)
  return canonical({ ...sorted, votesBefore: [...votesOf(sorted)] })
}
