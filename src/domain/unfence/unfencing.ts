/** Runs un-fences on the coordinator. Adapter shell. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { fencedNodes, memberOf } from '../../consensus/protocol/membership.ts'
import type { StorageEntry } from '../../consensus/wire/storage-report.ts'
import { leaseView, paths } from '../../lib/kubernetes/resources.ts'
import { Poll } from '../../lib/time/poll.ts'
import type { Env } from '../env.ts'
import { fenceId } from '../failover/fence/names.ts'
import { isAnyClosed } from '../failover/fence/network-fence.ts'
import { NODE_LEASE_NAMESPACE } from '../failover/plan/leases.ts'
import { agentReport } from './checks.ts'
import { FRESH_MS } from './facts.ts'
import { Leftovers } from './leftovers.ts'
import { type ChosenEpoch, unfence, type UnfenceInput, type UnfenceResult } from './unfence.ts'

export interface UnfencingPorts {
  /** A peer's last storage report. */
  readonly reported: (node: NodeId) => readonly StorageEntry[] | undefined
  /** Powers nodes on before their un-fence, if configured. */
  readonly powerOn?: (nodes: readonly NodeId[]) => Promise<void>
}

type UnfenceCall = Required<Pick<UnfenceInput, 'lastFence' | 'nodes' | 'isForced' | 'by' | 'isRequested'>>

const CHOOSE_TIMEOUT_MS = 20_000
const RETRY_MS = 2_000
const AUTOMATIC = 'roomfence'
/** The protocol forgets a request after `detectMs`, so it is repeated this often within that time. */
const REQUESTS_PER_DETECTION = 3

export class Unfencing {
  readonly #env: Env
  readonly #ports: UnfencingPorts
  readonly #leftovers: Leftovers
  readonly #renewals: Renewals
  readonly #underWay = new Set<NodeId>()
  /** Aborted when an un-fence is learned. */
  readonly #waits = new Set<AbortController>()
  /** The last logged outcome, by the names of the nodes. */
  readonly #logged = new Map<string, string>()

  constructor(env: Env, ports: UnfencingPorts) {
    this.#env = env
    this.#ports = ports
    this.#leftovers = new Leftovers(env, (node) => this.isUnderWay(node))
    this.#renewals = new Renewals(env)
  }

  isUnderWay(node: NodeId): boolean {
    return this.#underWay.has(node)
  }

  /** Un-fences the nodes of one fence at an operator's request. */
  async start(lastFence: number, nodes: readonly NodeId[], isForced: boolean, by: string): Promise<void> {
    await this.#whileUnderWay(nodes, async () => {
      await this.#ports.powerOn?.(nodes)
      const result = await this.#attempt({ lastFence, nodes, isForced, by, isRequested: true })
      const isBackingOff = result?.outcome === 'rejected' && result.checks.every(({ check }) => check === 'flapping')
      if (result?.outcome !== 'unfenced') await this.#env.sleep((isBackingOff ? 5 : 1) * RETRY_MS, this.#env.signal)
    })
  }

  /** There is no pause afterwards, so an operator's request waits for one check at most. @returns undefined after an error */
  startAutomatically(lastFence: number, node: NodeId): Promise<UnfenceResult | undefined> {
    return this.#whileUnderWay([node], () =>
      this.#attempt({ lastFence, nodes: [node], isForced: false, by: AUTOMATIC, isRequested: false }),
    )
  }

  /** Call it when an un-fence is learned, or when the API server returns and may have been rolled back. */
  expectLeftovers(): void {
    for (const wait of this.#waits) wait.abort()
    this.#leftovers.expect()
  }

  review(isCoordinator: boolean): void {
    const { state, nowMs } = this.#env
    const { membership } = state().durable
    this.#leftovers.review(isCoordinator)
    if (isCoordinator && membership)
      this.#renewals.review(fencedNodes(membership).filter((node) => agentReport(state(), () => undefined, node, nowMs())))
  }

  async #whileUnderWay<Result>(nodes: readonly NodeId[], work: () => Promise<Result>): Promise<Result> {
    for (const node of nodes) this.#underWay.add(node)
    try {
      return await work()
    } finally {
      for (const node of nodes) this.#underWay.delete(node)
      this.#leftovers.expect()
    }
  }

  async #attempt(call: UnfenceCall): Promise<UnfenceResult | undefined> {
    const { client, configuration, state, nowMs, signal, log } = this.#env
    const { lastFence, nodes, by } = call
    const fence = fenceId(lastFence)
    const input: UnfenceInput = {
      ...call,
      client,
      clock: this.#env,
      agentReport: (node) => agentReport(state(), (peer) => this.#ports.reported(peer), node, nowMs()),
      renewedBefore: (node) => this.#renewals.before(node),
      chooseEpoch: () => this.#chooseEpoch(nodes, by),
      backoff: configuration.failover,
      isClosingStorage: isAnyClosed(configuration.networkFence.classes),
      events: this.#env.events,
      onProgress: (event) => log.info({ fence, ...event, atMs: nowMs() }, `un-fence of ${nodes.join(', ')}: ${event.kind}`),
    }
    try {
      const result = await unfence(input, signal)
      const checks = result.outcome === 'rejected' ? result.checks.map(({ check }) => check) : []
      this.#logOnce(nodes, [lastFence, result.outcome, ...checks].join(' '), { fence, result }, result.outcome)
      return result
    } catch (error) {
      this.#logOnce(nodes, 'failed', { error }, 'it failed and will be retried')
      return undefined
    }
  }

  async #chooseEpoch(nodes: readonly NodeId[], by: string): Promise<ChosenEpoch> {
    const { state, feed, nowMs, sleep, signal, configuration } = this.#env
    const deadlineMs = nowMs() + CHOOSE_TIMEOUT_MS
    const earlierVeto = state().process.lastVeto
    const retryMs = configuration.timings.detectMs / REQUESTS_PER_DETECTION
    while (nowMs() < deadlineMs && !signal.aborted) {
      const { membership } = state().durable
      if (membership && nodes.every((node) => memberOf(membership, node)?.standing !== 'fenced'))
        return { isChosen: true, epoch: membership.epoch, clusterId: membership.clusterId }
      const learned = new AbortController()
      this.#waits.add(learned)
      feed({ kind: 'unfence', nodes, by })
      await sleep(Math.min(retryMs, deadlineMs - nowMs()), AbortSignal.any([learned.signal, signal]))
      this.#waits.delete(learned)
    }
    const { lastVeto } = state().process
    // An earlier veto may concern another proposal.
    return { isChosen: false, reason: lastVeto !== undefined && lastVeto !== earlierVeto ? lastVeto : 'no majority agreed in time' }
  }

  /** A rejected request is checked every few seconds, but logged only once. */
  #logOnce(nodes: readonly NodeId[], outcome: string, fields: object, text: string): void {
    const names = nodes.join(', ')
    if (this.#logged.get(names) !== outcome) this.#env.log.warn(fields, `un-fence of ${names}: ${text}`)
    this.#logged.set(names, outcome)
  }
}

/** Slightly longer than the kubelet's renewal interval. */
const LEASE_INTERVAL_MS = 12_000

/** Reads the Leases of returning nodes in advance, so that an un-fence need not wait ten seconds for a renewal. */
export class Renewals {
  readonly #nowMs: () => number
  readonly #poll: Poll<[readonly string[]]>
  #readings: readonly { readonly atMs: number; readonly renewTimes: ReadonlyMap<string, string> }[] = []

  constructor({ client, nowMs, signal }: Pick<Env, 'client' | 'nowMs' | 'signal'>) {
    this.#nowMs = nowMs
    const read = async (nodes: readonly string[]): Promise<void> => {
      const atMs = nowMs()
      const project = (object: unknown): readonly [string, string] | undefined => {
        const { name, renewTime } = leaseView(object)
        return nodes.includes(name) ? [name, renewTime] : undefined
      }
      const { items } = await client.list(paths.leasesIn(NODE_LEASE_NAMESPACE), { project, signal })
      this.#readings = [...this.#fresh(), { atMs, renewTimes: new Map(items) }]
    }
    // A failure only delays an un-fence by a few seconds.
    this.#poll = new Poll(read, { nowMs, everyMs: LEASE_INTERVAL_MS, onError: () => {} })
  }

  /** @param nodes the fenced nodes whose agents are heard */
  review(nodes: readonly NodeId[]): void {
    if (nodes.length > 0) this.#poll.runIfDue(nodes)
  }

  /** An earlier renewal time, read at most `FRESH_MS` ago, which a live kubelet has changed since. */
  before(node: NodeId): string | undefined {
    return this.#fresh().flatMap(({ renewTimes }) => renewTimes.get(node) ?? [])[0]
  }

  #fresh() {
    return this.#readings.filter(({ atMs }) => this.#nowMs() - atMs <= FRESH_MS)
  }
}
