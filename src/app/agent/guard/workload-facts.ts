/** Reports this node's volumes and blindness to the protocol, and empties a node that is leaving. Adapter shell. */
import { wantsFence } from '../../../consensus/protocol/consent.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import type { PodHost } from '../../../domain/containment/pod-host.ts'
import type { Pods } from '../../../domain/containment/pods.ts'
import type { Env } from '../../../domain/env.ts'
import { messageOf } from '../../../lib/problem.ts'
import { Poll } from '../../../lib/time/poll.ts'
import type { LongGrace } from './long-grace.ts'
import { deleteHolders, isEmptied, keepPodsAway } from './own-pods.ts'

const API_INTERVAL_MS = 2_000
const VISIBLE_INTERVAL_MS = 10_000
/** Blindness is often brief, as when a pod starts or ends during the check. */
const BLIND_INTERVAL_MS = 500
const NOT_CHECKED = 'the agent has not looked yet'
const REFUSED = "cannot list or delete this node's pods, retrying; if a policy refuses, apply this version's deploy/15-admission.yaml"

/** Aborts after `apiCallMs` on the agent's clock. */
function apiDeadline({ state, sleep, signal }: Env): AbortSignal {
  const deadline = new AbortController()
  void sleep(state().timings.apiCallMs, signal).then(() => deadline.abort(new DOMException('the API call timed out', 'TimeoutError')))
  return deadline.signal
}

export class WorkloadFacts {
  /** Why the agent cannot see its node's pods, and what to set. */
  blindness: string | undefined = NOT_CHECKED
  readonly #env: Env
  readonly #pods: Pods
  readonly #longGrace: LongGrace
  readonly #api: Poll<[(signal: AbortSignal) => Promise<void>]>
  #areHeld = false

  constructor(env: Env, pods: Pods, longGrace: LongGrace, host: Pick<PodHost, 'whyBlind'>) {
    this.#env = env
    this.#pods = pods
    this.#longGrace = longGrace
    this.#api = new Poll((call) => call(apiDeadline(env)), {
      nowMs: env.nowMs,
      everyMs: API_INTERVAL_MS,
      onError: (error) => env.log.warn({ error }, REFUSED),
    })
    void this.#checkVisibility(host)
  }

  /** Call it at every tick. */
  review(): void {
    const { client, state, feed, nowMs } = this.#env
    const { process, epoch, self } = state()
    if (process.containment.isUnmounting && wantsFence(state()) && hasPermit(state(), nowMs()))
      this.#api.runIfDue(async (signal) => {
        await keepPodsAway({ ...this.#env, signal })
        await deleteHolders(client, self.node, this.#pods.openVolumes, signal)
      })
    // No voter acks a fenced node, so a blind one cannot withdraw its watchdog. It stays up once the failover has emptied it.
    if (!this.#isBlind || epoch.own?.standing !== 'fenced') this.#areHeld = false
    else if (!this.#areHeld)
      this.#api.runIfDue(async (signal) => {
        this.#areHeld = await isEmptied(client, self.node, signal)
      })
    const facts = {
      hasOpenVolumes: this.#pods.openVolumes.length > 0,
      isBlind: this.#isBlind,
      areHeld: this.#areHeld,
      longGraceMs: this.#longGrace.review(),
      ...(this.#pods.isEmpty && { isEmpty: true }),
    }
    const names = ['hasOpenVolumes', 'isBlind', 'areHeld', 'isEmpty', 'longGraceMs'] as const
    if (names.some((name) => facts[name] !== process.workloads[name])) feed({ kind: 'workloads', facts })
  }

  /** False until the first check has ended. */
  get #isBlind(): boolean {
    return this.blindness !== undefined && this.blindness !== NOT_CHECKED
  }

  async #checkVisibility(host: Pick<PodHost, 'whyBlind'>): Promise<void> {
    const { sleep, signal, log, metrics } = this.#env
    while (!signal.aborted) {
      const reason = await host.whyBlind().catch(messageOf)
      if (reason !== undefined && reason !== this.blindness)
        log.error(`this agent cannot verify any pause or kill, and states no watchdog: ${reason}`)
      if (reason === undefined && this.#isBlind) log.info('this agent sees the pods of its node')
      this.blindness = reason
      metrics.containmentBlind.set(Number(this.#isBlind))
      await sleep(this.#isBlind ? BLIND_INTERVAL_MS : VISIBLE_INTERVAL_MS, signal)
    }
  }
}
