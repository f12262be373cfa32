/** Whether this node should outlast a long network outage, although it has open volumes (docs/protocol/containment.md, "Open volumes"). */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { LONG_GRACE_MS } from '../../../consensus/protocol/self-reset.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { StorageReports } from '../../../consensus/wire/storage-report.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import type { Drbd } from '../../../domain/drbd/drbdsetup.ts'
import { isSiteInFreezeMode } from '../../../domain/drbd/replicas/site-mode.ts'

export interface LongGraceOptions {
  readonly configuration: Pick<Configuration, 'node' | 'datastore'> & {
    readonly containment: Pick<Configuration['containment'], 'unmountGraceMs'>
  }
  readonly drbd: Pick<Drbd, 'snapshot'>
  /** The other nodes' storage reports. */
  readonly reports: () => StorageReports | undefined
  readonly state: () => State
  readonly nowMs: () => number
  readonly areVmsOnDrbd: () => boolean
  /** Without this right, a node's VMs wait for the proof of its other pods. Undefined if no API server answers. */
  readonly mayReleaseVolumes: () => Promise<boolean | undefined>
  /** The pods that have an open volume, by uid. */
  readonly openPods: () => readonly string[]
  /** Kubernetes must not replace such a pod while this node's kernel can still write for it. Undefined if no API server answers. */
  readonly firstEvictionMs: (podUids: readonly string[]) => Promise<number | undefined>
}

const JUDGE_EVERY_MS = 1_000
const ASK_EVERY_MS = 300_000
const ASK_RETRY_MS = 10_000

/** Its takeover waits for this node's timed proof, and every VM waits for the API server. */
const hasAsynchronousDatastore = ({ node, datastore }: LongGraceOptions['configuration']): boolean =>
  datastore.kind !== 'none' && datastore.mayGiveUpMs > 0 && Object.hasOwn(datastore.instances, node)

/** @returns the function to call at every tick, which gives the longer period if the node wants one. */
export function watchLongGrace(options: LongGraceOptions): () => number | undefined {
  const { configuration, drbd, reports, state, nowMs } = options
  let [judgeAtMs, askAtMs] = [-Infinity, -Infinity]
  let isFreezeMode = false
  /** The pods for which the API server last allowed the long period. */
  let allowedFor: readonly string[] | undefined
  let askedFor = ''
  const ask = async (podUids: readonly string[]): Promise<void> => {
    askAtMs = Infinity
    askedFor = podUids.join()
    const [mayRelease, evictionMs] = await Promise.all([options.mayReleaseVolumes(), options.firstEvictionMs(podUids)])
    const isAnswered = mayRelease !== undefined && evictionMs !== undefined
    if (isAnswered) allowedFor = mayRelease && evictionMs >= LONG_GRACE_MS ? podUids : undefined
    askAtMs = nowMs() + (isAnswered ? ASK_EVERY_MS : ASK_RETRY_MS)
  }
  return () => {
    if (configuration.containment.unmountGraceMs !== undefined || hasAsynchronousDatastore(configuration) || !options.areVmsOnDrbd())
      return undefined
    const podUids = options.openPods()
    if (nowMs() >= askAtMs || (askAtMs !== Infinity && podUids.join() !== askedFor)) void ask(podUids)
    if (nowMs() >= judgeAtMs) {
      judgeAtMs = nowMs() + JUDGE_EVERY_MS
      // A failed reading changes nothing, because it may be the first sign of the outage.
      isFreezeMode = isSiteInFreezeMode(drbd.snapshot(), reports, (peer) => state().epoch.fences.has(peer as NodeId)) ?? isFreezeMode
    }
    const isAllowed = allowedFor !== undefined && podUids.every((uid) => allowedFor?.includes(uid))
    return isFreezeMode && isAllowed ? LONG_GRACE_MS : undefined
  }
}
