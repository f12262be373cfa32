/** Whether this node should outlast a long network outage, although it has open volumes (docs/protocol/containment.md, "Open volumes"). */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { LONG_GRACE_MS } from '../../../consensus/protocol/self-reset.ts'
import type { StorageReports } from '../../../consensus/wire/storage-report.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import type { Pods } from '../../../domain/containment/pods.ts'
import type { Drbd } from '../../../domain/drbd/adapter/drbdsetup.ts'
import { isSiteInFreezeMode } from '../../../domain/drbd/site/evidence.ts'
import type { Env } from '../../../domain/env.ts'

export interface SiteStorage {
  readonly drbd: Drbd
  /** The other nodes' storage reports. */
  readonly reports: () => StorageReports | undefined
}

/** Each resolves with undefined if no API server answers. */
interface ClusterQuestions {
  /** Without this right, a node's VMs wait for the proof of its other pods. */
  readonly mayReleaseVolumes: () => Promise<boolean | undefined>
  /** Kubernetes must not replace a pod while this node's kernel can still write for it. */
  readonly firstEvictionMs: (podUids: readonly string[]) => Promise<number | undefined>
}

const JUDGE_EVERY_MS = 1_000
const ASK_EVERY_MS = 300_000
const ASK_RETRY_MS = 10_000

/** Its takeover waits for this node's timed proof, and every VM waits for the API server. */
const hasAsynchronousDatastore = ({ node, datastore }: Configuration): boolean =>
  datastore.kind !== 'none' && datastore.mayGiveUpMs > 0 && Object.hasOwn(datastore.instances, node)

export class LongGrace {
  readonly #env: Env
  readonly #storage: SiteStorage
  readonly #pods: Pods
  readonly #cluster: ClusterQuestions
  readonly #periodMs: number
  #judgeAtMs = -Infinity
  #askAtMs = -Infinity
  #isFreezeMode = false
  /** The pods for which the API server last allowed the long period. */
  #allowedFor: readonly string[] | undefined
  #askedFor = ''

  constructor(env: Env, storage: SiteStorage, pods: Pods, cluster: ClusterQuestions, periodMs = LONG_GRACE_MS) {
    this.#env = env
    this.#storage = storage
    this.#pods = pods
    this.#cluster = cluster
    this.#periodMs = periodMs
  }

  /** Call it at every tick. @returns the longer period, if the node wants one */
  review(): number | undefined {
    const { configuration, state, nowMs } = this.#env
    if (configuration.containment.unmountGraceMs !== undefined || hasAsynchronousDatastore(configuration) || !this.#pods.areVmsOnDrbd)
      return undefined
    const podUids = this.#pods.openVolumes.flatMap(({ podUid }) => podUid ?? [])
    if (nowMs() >= this.#askAtMs || (this.#askAtMs !== Infinity && podUids.join() !== this.#askedFor)) void this.#ask(podUids)
    if (nowMs() >= this.#judgeAtMs) {
      this.#judgeAtMs = nowMs() + JUDGE_EVERY_MS
      const isFenced = (peer: string): boolean => state().epoch.fences.has(peer as NodeId)
      // A failed reading changes nothing, because it may be the first sign of the outage.
      this.#isFreezeMode = isSiteInFreezeMode(this.#storage.drbd.snapshot(), this.#storage.reports, isFenced) ?? this.#isFreezeMode
    }
    const isAllowed = this.#allowedFor !== undefined && podUids.every((uid) => this.#allowedFor?.includes(uid))
    return this.#isFreezeMode && isAllowed ? this.#periodMs : undefined
  }

  async #ask(podUids: readonly string[]): Promise<void> {
    this.#askAtMs = Infinity
    this.#askedFor = podUids.join()
    const [mayRelease, evictionMs] = await Promise.all([this.#cluster.mayReleaseVolumes(), this.#cluster.firstEvictionMs(podUids)])
    const isAnswered = mayRelease !== undefined && evictionMs !== undefined
    if (isAnswered) this.#allowedFor = mayRelease && evictionMs >= this.#periodMs ? podUids : undefined
    this.#askAtMs = this.#env.nowMs() + (isAnswered ? ASK_EVERY_MS : ASK_RETRY_MS)
  }
}
