/** The coordinator's periodic survey of the cluster: whether each room's pods would fit into the other rooms, and what else its loss would meet. */
import { fencedNodes, type Membership } from '../../../consensus/protocol/membership.ts'
import type { Env } from '../../../domain/env.ts'
import { protectionOf } from '../../../domain/failover/outcome/protection.ts'
import type { Capacity } from '../../../domain/scheduling/capacity.ts'
import { mustRunOnce } from '../../../lib/kubernetes/pod.ts'
import { Poll } from '../../../lib/time/poll.ts'
import { type ClusterCount, countedAgainst } from '../../../report/conditions/agent-facts.ts'
import { clusterProblems, type Prediction, predictLoss, type Survey } from '../../../report/room-loss/survey.ts'
import { surveyOf } from './drill.ts'

interface CountSources {
  /** Whether this agent is the coordinator, reaches the API server, and runs no failover. */
  readonly isMine: () => boolean
  readonly forecast: (room: string, survey: Survey) => Promise<Prediction | undefined>
}

/** A new coordinator may have more urgent work first. */
const FIRST_AFTER_MS = 10_000
/** A count that finds a new kind of problem is repeated after this time. The pause doubles while that problem lasts. */
const FIRST_RECOUNT_MS = 10_000
const NAMED_IN_LOG = 20

export class CapacityCount {
  /** Undefined on other agents, and until the first count of this epoch. */
  result: ClusterCount | undefined
  readonly #env: Env
  readonly #sources: CountSources
  readonly #poll: Poll<[Membership]>
  /** By room, the pods without a place that were last logged. */
  readonly #logged = new Map<string, string>()
  #mineSinceMs: number | undefined
  #epoch: number | undefined
  #hadObstacles = false
  #recount: { readonly atMs: number; readonly pauseMs: number } | undefined

  constructor(env: Env, sources: CountSources) {
    this.#env = env
    this.#sources = sources
    const onError = (error: unknown): void => {
      if (env.signal.aborted) return
      env.metrics.capacityCounts.inc({ outcome: 'failed' })
      env.log.warn({ error }, 'cannot check the spare capacity; trying again later')
    }
    const everyMs = env.configuration.failover.capacityEveryMs
    this.#poll = new Poll(async (membership: Membership) => this.#count(membership), { nowMs: env.nowMs, everyMs, onError })
  }

  /** Called several times a second. It reads the cluster only when a count is due. */
  review(): void {
    const { state, nowMs, configuration } = this.#env
    const { membership } = state().durable
    const isMine = this.#sources.isMine()
    if (!isMine || membership?.epoch !== this.#epoch) {
      // Stale metrics are worse than none.
      if (this.#mineSinceMs !== undefined) this.#forget()
      this.#mineSinceMs = undefined
      this.#epoch = membership?.epoch
      this.#poll.makeDue()
    }
    if (!isMine || !membership) return
    this.#mineSinceMs ??= nowMs()
    if (this.#recount && nowMs() >= this.#recount.atMs) {
      this.#recount = { ...this.#recount, atMs: Infinity }
      this.#poll.makeDue()
    }
    if (nowMs() - this.#mineSinceMs >= Math.min(FIRST_AFTER_MS, configuration.failover.capacityEveryMs)) this.#poll.runIfDue(membership)
  }

  /** A count that was made during a resync, say, says that VMs would stay down. It is repeated when the agent's own obstacles end. */
  noteObstacles(hasObstacles: boolean): void {
    if (this.#hadObstacles && !hasObstacles) this.#poll.makeDue()
    this.#hadObstacles = hasObstacles
  }

  async #count(membership: Membership): Promise<void> {
    const { state, metrics, isoTime } = this.#env
    const survey = await surveyOf(this.#env, state())
    const running = membership.members.filter(({ standing }) => standing !== 'fenced')
    const rooms = Map.groupBy(running, ({ room }) => room)
    const predictions = []
    // The last room that runs is never fenced.
    for (const [room, members] of rooms.size < 2 ? [] : rooms) {
      const lost = new Set<string>(members.map(({ node }) => node))
      const prediction = await predictLoss(survey, lost, new Set(fencedNodes(membership)), async () => this.#sources.forecast(room, survey))
      predictions.push({ room, ...prediction, problems: clusterProblems(room, lost, survey, prediction) })
    }
    if (!this.#sources.isMine() || membership.epoch !== this.#epoch) return
    const before = this.result ? countedAgainst(this.result) : []
    this.#forget()
    const members = new Set<string>(membership.members.map(({ node }) => node))
    const unguarded = new Set(survey.pods.filter(mustRunOnce).flatMap(({ nodeName }) => (members.has(nodeName) ? [] : nodeName)))
    this.result = {
      epoch: membership.epoch,
      protection: protectionOf(new Map(predictions.map(({ room, vms }) => [room, vms])), isoTime()),
      problems: Object.fromEntries(predictions.map(({ room, problems }) => [room, problems])),
      unguarded: [...unguarded].sort(),
      spare: predictions.map(({ room, capacity: { moving, free } }) => ({ room, moving, free })),
    }
    this.#planRecount(before, countedAgainst(this.result))
    for (const node of unguarded) metrics.unguarded.set({ node }, 1)
    for (const { room, capacity } of predictions) this.#show(room, capacity)
    metrics.capacityCounts.inc({ outcome: 'ok' })
  }

  /** A count may catch a VM in the middle of a move, and must not stand against its room for the whole interval. */
  #planRecount(before: readonly string[], found: readonly string[]): void {
    const { nowMs, configuration } = this.#env
    const isNew = found.some((one) => !before.includes(one))
    const pauseMs = isNew ? FIRST_RECOUNT_MS : 2 * (this.#recount?.pauseMs ?? Infinity)
    this.#recount = found.length > 0 && pauseMs < configuration.failover.capacityEveryMs ? { atMs: nowMs() + pauseMs, pauseMs } : undefined
  }

  /** Sets the gauges, and logs each change of the pods without a place. */
  #show(room: string, { moving, free, unplaced }: Capacity): void {
    const { metrics, log } = this.#env
    metrics.capacityMovingCpu.set({ room }, moving.cpuMilli / 1_000)
    metrics.capacityMovingMemory.set({ room }, moving.memoryBytes)
    metrics.capacityMovingPods.set({ room }, moving.pods)
    metrics.capacityFreeCpu.set({ room }, free.cpuMilli / 1_000)
    metrics.capacityFreeMemory.set({ room }, free.memoryBytes)
    metrics.capacityUnplaced.set({ room }, unplaced.length)
    const names = unplaced.slice(0, NAMED_IN_LOG).join(', ')
    if (names === (this.#logged.get(room) ?? '')) return
    this.#logged.set(room, names)
    if (unplaced.length === 0) log.info({ room }, `no pod of ${room} is known to lack a place if it were lost`)
    else log.warn({ room, unplaced: unplaced.length, first: names }, `${unplaced.length} pods would find no node if ${room} were lost`)
  }

  #forget(): void {
    const { metrics } = this.#env
    const moving = [metrics.capacityMovingCpu, metrics.capacityMovingMemory, metrics.capacityMovingPods]
    for (const gauge of [...moving, metrics.capacityFreeCpu, metrics.capacityFreeMemory, metrics.capacityUnplaced, metrics.unguarded])
      gauge.reset()
    this.result = undefined
  }
}
