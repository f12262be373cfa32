/**
 * Models the datastore as a log on two nodes, with the rules of src/datastore/takeover.ts and random faults. An instance that acknowledges
 * a write must have all earlier acknowledged writes.
 */
import type { Action, InstanceReading } from '../../src/datastore/instance.ts'
import type * as statements from '../../src/datastore/other-statement.ts'
import type * as own from '../../src/datastore/own-statement.ts'
import type * as rules from '../../src/datastore/takeover.ts'
import type { DatastoreStatement } from '../../src/evidence/datastore-statement.ts'
import { nodeId } from '../../src/protocol/ids.ts'
import { memberOf, nextEpoch, withStanding } from '../../src/protocol/membership.ts'
import { type AgentState, first, type InstanceState, newPlace, type Place, randomOf } from './places.ts'

export type Rules = Pick<typeof rules, 'takeoverStep' | 'newMemory' | 'isNewest'> &
  Pick<typeof own, 'lockedSince' | 'datastoreStatement'> &
  Pick<typeof statements, 'noteSent' | 'isWithdrawn'>

interface Later {
  readonly at: number
  readonly run: () => void
}

export interface Outcome {
  readonly violation: string | undefined
  readonly story: readonly string[]
  /** How often each action was done, so that a sweep shows that it has run them. */
  readonly done: Readonly<Partial<Record<Action | 'acknowledged' | 'approved' | 'left' | 'asked', number>>>
}

const SECONDS = 400
const MS = 1_000
const ENTRY_BYTES = 100
const SETTLED_SECONDS = 5
const PERMIT_SECONDS = 5
const QUARANTINE_SECONDS = 12

export class World {
  private readonly random: () => number
  private readonly places: readonly [Place, Place]
  private membership = first()
  private now = 0
  private isLinked = true
  private cutAt = -Infinity
  private chosenAt = 0
  /** The node that wins a link cut. */
  private favoured = 'a1'
  private readonly later: Later[] = []
  private readonly acknowledged = new Set<number>()
  private writes = 0
  private violation: string | undefined
  private readonly done: Partial<Record<Action | 'acknowledged' | 'approved' | 'left' | 'asked', number>> = {}

  private readonly rules: Rules
  /** The events, printed on a failure. */
  private readonly story: string[] = []

  private readonly isSynchronous: boolean

  constructor(seed: number, rules: Rules) {
    this.isSynchronous = seed % 4 > 0
    this.rules = rules
    this.random = randomOf(seed)
    const make = (name: string, role: 'primary' | 'standby'): Place => newPlace(name, role, this.membership, rules.newMemory(0))
    this.places = [make('a1', 'primary'), make('b1', 'standby')]
  }

  run(): Outcome {
    for (; this.now < SECONDS && this.violation === undefined; this.now++) {
      this.happen()
      for (const one of this.later.filter(({ at }) => at === this.now)) one.run()
      for (const place of this.places) {
        const writes = Math.floor(this.random() * 3)
        for (let count = 0; count < writes; count++) this.write(place)
      }
      this.replicate()
      for (const place of this.places) this.look(place)
    }
    return { violation: this.violation, done: this.done, story: this.story }
  }

  private readonly maybe = (share: number): boolean => this.random() < share
  private readonly other = ({ name }: Place): Place => (this.places[0].name === name ? this.places[1] : this.places[0])
  private readonly isFenced = ({ name }: Place, membership = this.membership): boolean =>
    memberOf(membership, nodeId(name))?.standing === 'fenced'
  private readonly count = (what: keyof Outcome['done']): void => void (this.done[what] = (this.done[what] ?? 0) + 1)
  private readonly soon = (run: () => void, most: number): void =>
    void this.later.push({ at: this.now + 1 + Math.floor(this.random() * most), run })

  private readonly tellStory = (text: string): void => void this.story.push(`${this.now}: ${text}`)

  private happen(): void {
    if (this.isLinked ? this.maybe(0.02) : this.maybe(0.05)) {
      this.isLinked = !this.isLinked
      this.cutAt = this.isLinked ? this.cutAt : this.now
      this.favoured = this.maybe(0.5) ? 'a1' : 'b1'
      this.tellStory(this.isLinked ? 'link' : `cut, for ${this.favoured}`)
    }
    for (const place of this.places) {
      this.fail(place)
      if (this.maybe(0.3)) this.fence(place)
      if (this.maybe(0.05)) this.unfence(place)
      if (this.maybe(0.05)) this.rebuild(place)
      if (this.maybe(0.05)) this.approve(place)
      if (this.maybe(0.02)) this.askRelease(place)
      if (this.isLinked && place.agent.isUp) place.agent.membership = this.membership
    }
  }

  private fail(place: Place): void {
    const { instance, agent } = place
    if (place.hasPower ? this.maybe(0.01) : this.maybe(0.05)) {
      place.hasPower = !place.hasPower
      this.tellStory(`${place.name} ${place.hasPower ? 'on' : 'off'}`)
      instance.isUp = place.hasPower && !place.isHeld
      this.setAgent(agent, place.hasPower)
      agent.isStarting = true
    }
    if (!place.hasPower) return
    if (agent.isUp ? this.maybe(0.02) : this.maybe(0.05)) this.setAgent(agent, !agent.isUp)
    if (instance.isUp ? this.maybe(0.01) : this.maybe(0.3)) instance.isUp = !instance.isUp && !place.isHeld
    if (!instance.isUp) {
      instance.waiting.clear()
      if (instance.isPaused) Object.assign(instance, { isClosed: false, isPaused: false })
    }
    // A manual change while no agent runs. After a cut it cannot be detected (docs/limits.md).
    const isUnseen = !agent.isUp && this.now - agent.seenAt > 12 && this.isLinked
    const isFollowed = instance.isUp && instance.role === 'primary' && this.other(place).instance.role === 'standby'
    if (isUnseen && isFollowed && !this.isFenced(place) && this.maybe(0.1)) {
      instance.isReleased = true
      this.tellStory(`${place.name} released by hand`)
    }
  }

  private setAgent(agent: AgentState, isUp: boolean): void {
    if (agent.isUp !== isUp) this.tellStory(`an agent ${isUp ? 'starts' : 'ends'}`)
    agent.isUp = isUp
    agent.isActing = false
    agent.lastAction = undefined
    agent.since = undefined
    agent.heard = undefined
    agent.sent.clear()
    agent.aliveAt = -Infinity
  }

  /** Fences an unheard node, if that is allowed. */
  private fence(place: Place): void {
    const rest = this.other(place)
    if (this.isFenced(place) || this.isFenced(rest) || !rest.hasPower || !rest.agent.isUp) return
    const isCut = !this.isLinked && this.favoured === rest.name && this.now - this.cutAt >= 3
    const hasConsented = this.isLinked && place.agent.isUp && this.maybe(0.02)
    const isSilent = this.isLinked && !place.agent.isUp && this.now - place.agent.seenAt >= (place.hasPower ? 20 : 3)
    if (!isCut && !isSilent && !hasConsented) return
    const nodes = [nodeId(place.name)]
    this.membership = nextEpoch(this.membership, {
      members: withStanding(this.membership, nodes, 'fenced'),
      ...(hasConsented && { consented: nodes }),
      cause: { kind: 'fence', nodes, by: nodeId(rest.name), reason: 'test' },
    })
    rest.agent.membership = this.membership
    this.chosenAt = this.now
    if (hasConsented) this.count('left')
    this.tellStory(`${hasConsented ? 'consented ' : ''}fence of ${place.name} in ${this.membership.epoch}`)
  }

  private unfence(place: Place): void {
    if (!this.isFenced(place) || !this.isLinked || !place.agent.isUp || !this.isFenced(place, place.agent.membership)) return
    const nodes = [nodeId(place.name)]
    this.membership = nextEpoch(this.membership, {
      members: withStanding(this.membership, nodes, 'voting'),
      cause: { kind: 'unfence', nodes, by: 'test' },
    })
    this.chosenAt = this.now
    place.unfencedAt = this.now
    this.tellStory(`un-fence of ${place.name}`)
  }

  /** An operator rebuilds the lost room's instance, as its status advises. */
  private rebuild(place: Place): void {
    const source = this.other(place)
    if (!this.isLinked || !place.hasPower || !source.instance.isUp || source.instance.role !== 'primary') return
    const isOld = place.instance.isClosed && place.agent.isUp && place.agent.isOld
    if (!(isOld || place.isHeld) || source.instance.isClosed) return
    const { log, isReleased } = source.instance
    Object.assign(place.instance, {
      isUp: true,
      role: 'standby',
      log: [...log],
      has: new Set(log),
      isReleased,
      isClosed: false,
      isPaused: false,
    })
    place.isHeld = false
    this.tellStory(`${place.name} made anew`)
  }

  /** An operator confirms that the other node is off, and accepts the loss of missing writes. */
  private approve(place: Place): void {
    const lost = this.other(place)
    const fence = memberOf(place.agent.membership, nodeId(lost.name))
    if (lost.hasPower || !place.agent.isUp || fence?.standing !== 'fenced' || place.agent.kept.releasedFence === fence.lastFence) return
    place.agent.kept = { ...place.agent.kept, approvedFence: fence.lastFence }
    lost.isHeld = true
    for (const write of this.missingFrom(place.instance)) this.acknowledged.delete(write)
    this.count('approved')
    this.tellStory(`${place.name} approved`)
  }

  /** An operator allows or forbids writes without the other instance. */
  private askRelease({ name, agent, instance }: Place): void {
    if (!agent.isUp || instance.role !== 'primary') return
    const isOn = agent.kept.releaseAskedIn < 0
    agent.kept = { ...agent.kept, releaseAskedIn: isOn ? agent.membership.epoch : -1 }
    if (isOn) this.count('asked')
    this.tellStory(`${name} ${isOn ? 'is asked to release' : 'waits again'}`)
  }

  private readonly waits = ({ isReleased, lockedAt, lockTakes }: InstanceState): boolean =>
    this.isSynchronous && !isReleased && this.now >= lockedAt + lockTakes

  private write(place: Place): void {
    const { instance } = place
    if (!instance.isUp || instance.role !== 'primary' || instance.isClosed) return
    const write = ++this.writes
    instance.log.push(write)
    instance.has.add(write)
    if (!this.waits(instance)) this.acknowledge(place, write)
    // The client times out. The write remains, but is never acknowledged.
    else if (this.maybe(0.9)) instance.waiting.add(write)
  }

  private readonly missingFrom = ({ has }: InstanceState): readonly number[] => [...this.acknowledged].filter((write) => !has.has(write))

  private acknowledge({ name, instance }: Place, write: number): void {
    const missing = this.missingFrom(instance)
    if (missing.length > 0)
      this.violation ??= `second ${this.now}: ${name} acknowledges ${write} and lacks ${missing.slice(0, 5).join(', ')}`
    this.acknowledged.add(write)
    this.count('acknowledged')
  }

  private isFollowed(primary: Place): boolean {
    const { instance: standby } = this.other(primary)
    const { instance } = primary
    return (
      this.isLinked &&
      instance.isUp &&
      standby.isUp &&
      instance.role === 'primary' &&
      standby.role === 'standby' &&
      standby.log.length <= instance.log.length &&
      // What both begin with is the same up to where it parts.
      standby.log.at(-1) === instance.log[standby.log.length - 1]
    )
  }

  private replicate(): void {
    for (const place of this.places) {
      if (!this.isFollowed(place)) continue
      const { instance } = place
      const standby = this.other(place).instance
      for (const write of instance.log.slice(standby.log.length, standby.log.length + Math.floor(this.random() * 8))) {
        standby.log.push(write)
        standby.has.add(write)
      }
      if (!this.waits(instance)) instance.waiting.clear()
      for (const write of instance.waiting)
        if (standby.has.has(write)) {
          instance.waiting.delete(write)
          this.acknowledge(place, write)
        }
    }
  }

  private readingOf(place: Place): InstanceReading {
    const { instance } = place
    const isPrimary = instance.role === 'primary'
    const followedTo = isPrimary && this.isFollowed(place) ? this.other(place).instance.log.length * ENTRY_BYTES : undefined
    return {
      role: instance.role,
      position: instance.log.length * ENTRY_BYTES,
      followedTo,
      isFollowing: this.isFollowed(this.other(place)),
      isLocked: this.isSynchronous && followedTo !== undefined && !instance.isReleased && this.now >= instance.lockedAt + SETTLED_SECONDS,
      weakness: '',
      isWaiting: this.isSynchronous && !instance.isReleased,
      isReleased: instance.isReleased,
      isClosed: instance.isClosed,
      hasOldSessions: false,
      newestAgoMs: undefined,
      otherTools: [],
    }
  }

  /** One cycle of an agent: read, remember, report, decide, and act after a delay. */
  private look(place: Place): void {
    const { agent, instance } = place
    const lost = this.other(place)
    if (!agent.isUp) return
    agent.seenAt = this.now
    if (this.isLinked && lost.agent.isUp) agent.aliveAt = this.now
    if (!instance.isUp) {
      agent.since = undefined
      return
    }
    const reading = this.readingOf(place)
    if (reading.isFollowing) agent.aliveAt = this.now
    const { membership, kept, lastAction } = agent
    const pair = { membership, kept, self: nodeId(place.name), other: nodeId(lost.name), lastAction }
    agent.since = this.rules.lockedSince(agent.since, reading, pair)
    agent.sequence += 1
    const { sequence, heard } = agent
    const statement = this.rules.datastoreStatement(reading, agent.since, { ...pair, sequence, isSecuring: false, heard })
    this.rules.noteSent(agent.sent, statement, this.now * MS)
    this.say(lost.agent, statement)
    if (this.hasPermit(place)) agent.isStarting = false
    if (this.hasPermit(place) && this.rules.isNewest(this.factsOf(place, reading))) agent.kept = { ...kept, newestEpoch: membership.epoch }
    for (let steps = 0; steps < 3; steps++) if (!this.decide(place, reading)) return
  }

  private say(to: AgentState, statement: DatastoreStatement): void {
    if (!this.isLinked || this.maybe(0.1)) return
    this.soon(() => {
      if (to.isUp && (to.heard?.statement.sequence ?? 0) < statement.sequence) to.heard = { statement, atMs: this.now * MS }
    }, 2)
  }

  private factsOf(place: Place, reading: InstanceReading): rules.TakeoverFacts {
    const { agent, name } = place
    const lost = this.other(place)
    return {
      membership: agent.membership,
      self: nodeId(name),
      other: nodeId(lost.name),
      reading,
      heard: agent.heard,
      otherAliveAtMs: agent.aliveAt * MS,
      isOtherOff: !lost.hasPower && lost.isHeld,
      isContained: !this.hasPermit(place),
      isStarting: agent.isStarting,
      lastAction: agent.lastAction,
      kept: agent.kept,
      mayGiveUpMs: 0,
      answeredAtMs: -Infinity,
      isWithdrawn: this.rules.isWithdrawn(agent.sent, agent.heard),
      otherStopsAtMs: Infinity,
      nowMs: this.now * MS,
    }
  }

  /** @returns whether to decide once more at once */
  private decide(place: Place, reading: InstanceReading): boolean {
    const { agent } = place
    const decidedOn = agent.membership
    const { releaseAskedIn } = agent.kept
    const step = this.rules.takeoverStep(this.factsOf(place, reading))
    agent.isOld = step.kind === 'wait' && step.next.startsWith('rebuild it')
    if (step.kind === 'settled') agent.kept = { ...agent.kept, settledFence: step.fence }
    if (step.kind === 'released') agent.kept = { ...agent.kept, releasedFence: step.fence }
    if (step.kind === 'act' && !agent.isActing) {
      agent.isActing = true
      this.soon(() => {
        agent.isActing = false
        // The shipped agent says nothing while it acts.
        const isStillAsked = agent.kept.releaseAskedIn === releaseAskedIn
        if (agent.isUp && agent.membership === decidedOn && isStillAsked && (!step.isPermitNeeded || this.hasPermit(place)))
          this.tell(place, step.action)
      }, 2)
    }
    return step.kind === 'settled'
  }

  /** A majority acks in the newest epoch alone, and what it acked before lasts for a while. */
  private hasPermit(place: Place): boolean {
    const { epoch } = place.agent.membership
    if (epoch < this.membership.epoch - 1 || (epoch < this.membership.epoch && this.now - this.chosenAt >= PERMIT_SECONDS)) return false
    if (this.now - place.unfencedAt < QUARANTINE_SECONDS) return false
    if (this.isFenced(place, place.agent.membership)) return false
    return this.isLinked || this.favoured === place.name || this.now - this.cutAt < PERMIT_SECONDS
  }

  private tell(place: Place, action: Action): void {
    const { instance } = place
    if (!instance.isUp) return
    this.count(action)
    place.agent.lastAction = action
    this.tellStory(`${place.name} ${action}, log ${instance.log.length}`)
    if (action === 'promote') instance.role = 'primary'
    if (action === 'pause' || action === 'close' || action === 'open')
      Object.assign(instance, { isClosed: action !== 'open', isPaused: action === 'pause' })
    if (instance.isClosed) instance.waiting.clear()
    if (action === 'lock') Object.assign(instance, { isReleased: false, lockedAt: this.now, lockTakes: Math.floor(this.random() * 4) })
    if (action !== 'release') return
    instance.isReleased = true
    for (const write of instance.waiting) this.acknowledge(place, write)
    instance.waiting.clear()
  }
}
