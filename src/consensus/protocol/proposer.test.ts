import { describe, expect, it } from 'vitest'
import { agent, ballot, fenceOf, fencing, first, heartbeat, lifeOf } from '../../../test/support/protocol-states.ts'
import { clusterId, nodeId, room } from './ids.ts'
import { digestOf, genesis, memberOf, type Membership } from './membership.ts'
import type { Accepted, Message, Register, WitnessMemory, WitnessRequest } from './messages.ts'
import { nodeProof } from './proof.ts'
import type { Effect } from './state.ts'
import { defaultTimings, silentAfterMs } from './timings.ts'

const isFence = (membership: Membership): boolean => memberOf(membership, nodeId('b1'))?.standing === 'fenced'

/** a1 with its room in contact, and a register that nobody else writes; room b has been silent from the start. */
function proposing(accepted?: Accepted, members: Membership = first, roomMates: readonly string[] = ['a2']) {
  const made = agent('a1', { durable: { membership: members } })
  const register: { now: Register; isAnswering: boolean; isSlow: boolean; memory?: WitnessMemory } = {
    now: { incarnation: 'w0', version: 7, membership: members, accepted: accepted ?? null },
    isAnswering: true,
    isSlow: false,
  }
  const network = { preparesToLose: 0 }
  let sequence = 0
  const swaps: Extract<WitnessRequest, { kind: 'swap' }>[] = []
  const accepts: { readonly message: Extract<Message, { kind: 'accept' }>; readonly registered: Membership | undefined }[] = []
  const ask = (request: WitnessRequest, nowMs: number): void => {
    const { id } = request
    if (request.kind === 'read') {
      const { now, memory } = register
      const answer = { kind: 'register', id, register: now, isCounted: true, ...(memory && { memory }) } as const
      return take(made.give({ kind: 'witness', answer }, nowMs), nowMs)
    }
    swaps.push(request)
    register.now = { ...request.register, version: request.expectedVersion + 1 }
    if (register.isSlow) return
    take(made.give({ kind: 'witness', answer: { kind: 'swapped', id, version: register.now.version } }, nowMs), nowMs)
  }
  const take = (effects: readonly Effect[], nowMs: number): void => {
    for (const effect of effects) {
      if (effect.kind === 'witness' && register.isAnswering) ask(effect.request, nowMs)
      if (effect.kind !== 'send') continue
      const { to, message } = effect
      if (message.kind === 'accept' && to === 'a2') accepts.push({ message, registered: register.now.accepted?.membership })
      // To itself at once, as the shell does; a2 answers as a voter that objects to nothing.
      if (to === 'a1') take(made.give({ kind: 'message', from: to, incarnation: lifeOf(to), message }, nowMs), nowMs)
      if (to === 'a2' && message.kind === 'prepare' && network.preparesToLose-- > 0) continue
      if (roomMates.includes(to) && message.kind === 'prepare' && made.state.durable.membership === members)
        take(made.hear(to, { kind: 'promise', ballot: message.ballot, epoch: message.proposal.epoch, accepted: null }, nowMs), nowMs)
      if (roomMates.includes(to) && message.kind === 'accept')
        take(made.hear(to, { kind: 'accepted', ballot: message.ballot, epoch: message.membership.epoch }, nowMs), nowMs)
    }
  }
  const run = (fromMs: number, toMs: number): void => {
    for (let nowMs = fromMs; nowMs <= toMs; nowMs += 100) {
      const now = made.state.durable.membership ?? members
      for (const mate of nowMs % 500 === 0 ? roomMates : []) {
        take(made.hear(mate, heartbeat(now, (sequence += 1)), nowMs), nowMs)
        take(made.hear(mate, { kind: 'ack', sequence: made.state.process.sequence, epoch: now.epoch, digest: digestOf(now) }, nowMs), nowMs)
      }
      take(made.give({ kind: 'tick' }, nowMs), nowMs)
    }
  }
  return { made, register, network, swaps, accepts, run, take }
}

describe('a proposer that needs the witness', () => {
  it('sends no accept before its value is in the register', () => {
    const { accepts, swaps, run } = proposing()
    run(100, 6_000)
    expect(swaps.map((swap) => swap.kind === 'swap' && swap.register.accepted && isFence(swap.register.accepted.membership))[0]).toBe(true)
    expect(accepts.length).toBeGreaterThan(0)
    for (const { message, registered } of accepts) expect(registered).toBe(message.membership)
  })

  it('repeats a lost prepare in the same attempt if the witness hears the other room', () => {
    const { register, network, swaps, run } = proposing()
    const acks = first.members.map(({ node, incarnation }) => ({ node, incarnation, epoch: first.epoch, agoMs: 0 }))
    register.memory = { acks, startedAgoMs: 60_000 }
    network.preparesToLose = 2
    run(100, 6_000)
    expect(network.preparesToLose).toBeLessThan(0)
    expect(swaps[0]?.register.accepted?.ballot).toEqual(ballot(1))
  })

  it('adopts a register value with a lower ballot', () => {
    const other = fencing(first, 'b1')
    const { accepts, run } = proposing({ ballot: ballot(0, 'a2'), membership: other })
    run(100, 6_000)
    expect(accepts[0]?.message.membership).toBe(other)
  })

  it('leaves a register value with a higher ballot unchanged, and retries with a higher round', () => {
    const other = fencing(first, 'b1')
    const { made, register, swaps, run } = proposing({ ballot: ballot(9, 'a2'), membership: other })
    for (let nowMs = 100; swaps.length === 0 && nowMs < 20_000; nowMs += 100) {
      run(nowMs, nowMs)
      expect(made.state.durable.round > 9 || register.now.accepted?.ballot.round === 9).toBe(true)
    }
    const [swap] = swaps
    expect(swap?.register.accepted).toMatchObject({ membership: other })
    expect(swap?.register.accepted?.ballot.round).toBeGreaterThan(9)
  })

  it('finishes without an API server, even if a rival interrupts each attempt after a second', () => {
    const { made, swaps, run, take } = proposing()
    made.give({ kind: 'api', isReachable: false }, 100)
    for (let nowMs = 100; swaps.length === 0 && nowMs < 30_000; nowMs += 100) {
      run(nowMs, nowMs)
      const { attempt } = made.state.epoch
      if (!attempt || nowMs - attempt.startedAtMs < 1_000) continue
      const reason = { code: 'ballot', promised: ballot(attempt.ballot.round + 1, 'a2') } as const
      take(made.hear('a2', { kind: 'refusal', ballot: attempt.ballot, epoch: attempt.proposal.epoch, reason }, nowMs), nowMs)
    }
    expect(swaps.length).toBeGreaterThan(0)
  })
})

describe('a proposer in the room that is not preferred', () => {
  const members: Membership = { ...first, preferredRoom: room('b') }
  /** When its fence is chosen, where the witness says at each read how long ago it acked b1, of the other room. */
  const chosenAtMs = (ackedAgoMs: number, startedAgoMs = 60_000): number => {
    const { made, register, run } = proposing(undefined, members)
    const acks = [{ node: nodeId('b1'), incarnation: lifeOf(nodeId('b1')), epoch: first.epoch, agoMs: ackedAgoMs }]
    register.memory = { acks, startedAgoMs }
    let nowMs = 100
    for (; made.state.durable.membership === members && nowMs < 9_000; nowMs += 100) run(nowMs, nowMs)
    return nowMs
  }

  it('asks the witness later, unless the witness hears no node of the preferred room', () => {
    expect(chosenAtMs(900) - chosenAtMs(2_500)).toBe(defaultTimings.arbitrationDelayMs)
  })

  it('still waits if the witness has just started', () => {
    expect(chosenAtMs(60_000, 900)).toBe(chosenAtMs(900))
  })
})

describe('a proposer that has read the register', () => {
  it('asks voters to accept the swapped value, and ignores promises that arrive after the swap', () => {
    const { made, register, swaps, accepts, run, take } = proposing()
    register.isSlow = true
    let nowMs = 100
    for (; swaps.length === 0 && nowMs < 9_000; nowMs += 100) run(nowMs, nowMs)
    const [swap] = swaps
    if (!swap?.register.accepted) throw new Error('nothing was swapped')
    const { ballot: mine, membership } = swap.register.accepted
    const late = { ballot: ballot(0, 'b2'), membership: fencing(first, 'b1') }
    take(made.hear('b2', { kind: 'promise', ballot: mine, epoch: membership.epoch, accepted: late }, nowMs), nowMs)
    take(made.give({ kind: 'witness', answer: { kind: 'swapped', id: swap.id, version: register.now.version } }, nowMs), nowMs)
    expect(accepts.map(({ message }) => message.membership)).toEqual([membership])
  })

  it('does not swap a register value again if it needs accepts from the nodes that it fences', () => {
    const wide = genesis(
      clusterId('test'),
      ['a1', 'a2', 'a3', 'b1', 'b2']
        .map(nodeId)
        .map((node) => ({ node, room: room(node.slice(0, 1)), incarnation: lifeOf(node), addresses: [] })),
      room('a'),
      'w0',
    )
    const { swaps, run } = proposing({ ballot: ballot(0, 'a2'), membership: fencing(wide, 'a2', 'a3') }, wide, ['a2', 'a3'])
    run(100, 6_000)
    expect(swaps).toEqual([])
  })

  it('does not swap after an answer that is older than the last known version', () => {
    const { made, register, swaps, run, take } = proposing()
    let nowMs = 100
    // It has its permit by then, and proposes a moment later.
    for (; nowMs < 2_800; nowMs += 100) run(nowMs, nowMs)
    register.isAnswering = false
    for (; made.state.epoch.attempt?.phase !== 'witness-read' && nowMs < 9_000; nowMs += 100) run(nowMs, nowMs)
    const { attempt } = made.state.epoch
    if (!attempt) throw new Error('nothing is proposed')
    take(made.hear('a2', heartbeat(first, 99, { witnessVersion: 8 }), nowMs), nowMs)
    const answer = { kind: 'register', id: attempt.witnessRequestId, register: register.now, isCounted: true } as const
    register.isAnswering = true
    take(made.give({ kind: 'witness', answer }, nowMs), nowMs)
    expect([swaps, made.state.epoch.attempt]).toEqual([[], undefined])
  })

  it('counts the witness’s door from the swap of the chosen fence, without another read', () => {
    const { made, register, swaps, run } = proposing()
    let nowMs = 100
    for (; made.state.durable.membership === first && nowMs < 9_000; nowMs += 100) run(nowMs, nowMs)
    register.isAnswering = false
    expect(swaps.length).toBeGreaterThan(0)
    expect(fenceOf(made.state, nodeId('b1')).witnessDoorAtMs).toBeLessThanOrEqual(nowMs)
    const statement = { node: nodeId('b1'), ackedAgoMs: 9_000, installedAgoMs: 9_000, watchdogMs: 5_000, isOfFormerVotes: false }
    const epoch = made.state.durable.membership?.epoch ?? first.epoch
    for (const from of ['a1', 'a2']) made.hear(from, { kind: 'doors', epoch, doors: [statement] }, nowMs)
    expect(nodeProof(made.state, nodeId('b1'), nowMs + silentAfterMs(made.state.timings, 5_000) + 1).isProved).toBe(true)
  })
})

const rooms = (witness: string | undefined): Membership =>
  genesis(
    clusterId('test'),
    ['a1', 'a2', 'b1', 'c1'].map(nodeId).map((node) => ({ node, room: room(node.slice(0, 1)), incarnation: lifeOf(node), addresses: [] })),
    room('a'),
    witness,
  )

interface Others {
  /** What each of those who answer has accepted. */
  readonly voters: Readonly<Record<string, Accepted | null>>
  readonly register?: Accepted | null
}

/** a2 has accepted a fence of c1. Returns the causes that it then asks the others to accept. */
function acceptedCauses({ voters, register }: Others): readonly string[] {
  const now = rooms(register === undefined ? undefined : 'w0')
  const own: Accepted = { ballot: ballot(1, 'b1'), membership: fencing(now, 'c1') }
  const made = agent('a2', { durable: { membership: now, accepted: own, round: 1 } })
  const inRegister: Register = {
    incarnation: 'w0',
    version: 7,
    membership: now,
    accepted: register ? { ...register, membership: own.membership } : null,
  }
  const asked = new Set<string>()
  const witness = (request: WitnessRequest, nowMs: number): void => {
    const { id } = request
    const answer =
      request.kind === 'read'
        ? ({ kind: 'register', id, register: inRegister, isCounted: true } as const)
        : ({ kind: 'swapped', id, version: 8 } as const)
    take(made.give({ kind: 'witness', answer }, nowMs), nowMs)
  }
  const answer = (to: string, message: Message, nowMs: number): void => {
    if (message.kind === 'accept') asked.add(message.membership.cause.kind)
    const has = voters[to]
    if (message.kind !== 'prepare' || has === undefined) return
    const theirs = has && { ...has, membership: own.membership }
    take(made.hear(to, { kind: 'promise', ballot: message.ballot, epoch: message.proposal.epoch, accepted: theirs }, nowMs), nowMs)
  }
  const take = (effects: readonly Effect[], nowMs: number): void => {
    for (const effect of effects) {
      if (effect.kind === 'witness') witness(effect.request, nowMs)
      if (effect.kind !== 'send') continue
      if (effect.to === 'a2')
        take(made.give({ kind: 'message', from: effect.to, incarnation: lifeOf(effect.to), message: effect.message }, nowMs), nowMs)
      else answer(effect.to, effect.message, nowMs)
    }
  }
  for (let nowMs = 100; nowMs <= 20_000; nowMs += 100) {
    if (nowMs % 500 === 0) for (const from of Object.keys(voters)) take(made.hear(from, heartbeat(now, nowMs), nowMs), nowMs)
    take(made.give({ kind: 'tick' }, nowMs), nowMs)
  }
  return [...asked]
}

const other: Accepted = { ballot: ballot(1, 'b1'), membership: fencing(rooms(undefined), 'c1') }

describe('a value that the reachable voters cannot choose', () => {
  it('is replaced if enough of them accepted nothing', () => {
    expect(acceptedCauses({ voters: { a1: null, c1: null } })).toEqual(['no-op'])
  })

  it('is kept if the unreachable voters may have chosen it', () => {
    expect(acceptedCauses({ voters: { a1: null } })).toEqual([])
    expect(acceptedCauses({ voters: { a1: other, c1: null } })).toEqual([])
  })

  it('is replaced only after the witness reports no value, if its vote matters', () => {
    expect(acceptedCauses({ voters: { a1: null, c1: null }, register: null })).toEqual(['no-op'])
    expect(acceptedCauses({ voters: { a1: null, c1: null }, register: { ...other, ballot: ballot(0, 'b1') } })).toEqual([])
  })

  it('is finished if they can choose it after all', () => {
    expect(acceptedCauses({ voters: { a1: null, b1: null, c1: null } })).toEqual(['fence'])
  })
})
