/** Watches the pods of the fenced nodes and their related objects. */
import { ClusterCache, type Listener } from '../../../lib/kubernetes/cache.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError, type KubeError } from '../../../lib/kubernetes/errors.ts'
import type { NodeView } from '../../../lib/kubernetes/node.ts'
import { podView, unboundPodView } from '../../../lib/kubernetes/pod.ts'
import { SharedParts } from '../../../lib/kubernetes/sharing.ts'
import { type LeaseView, leaseView, paths } from '../../../lib/kubernetes/resources.ts'
import { type VolumeAttachmentView, volumeAttachmentView } from '../../../lib/kubernetes/volumes.ts'
import { startCollection, type WatchEnding } from '../../../lib/kubernetes/watch.ts'
import { readWebhooks } from '../../../lib/kubernetes/webhooks.ts'
import { sleep } from '../../../lib/time/clock.ts'
import { emptyFenceStatus, type FenceStatus } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import { NODE_LEASE_NAMESPACE } from '../plan/leases.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import { refusalReason } from './rbac.ts'
import { TEMPLATES, readMedik8s } from './medik8s-settings.ts'

interface ObservationOptions {
  readonly client: KubeClient
  readonly cluster: ClusterCache
  readonly nodes: readonly string[]
  readonly onChange: () => void
  /** Reports each read error once, until the read succeeds. */
  readonly onNotSeen: (path: string, reason: string) => void
}

const MEDIK8S_TIMEOUT_MS = 1_000
const WEBHOOK_READ_INTERVAL_MS = 10_000
/** The other endings of a watch are routine. */
const PROBLEMS: readonly WatchEnding[] = ['refused', 'broken', 'throttled', 'garbled']

export class Observation {
  readonly #options: ObservationOptions
  readonly #watches
  readonly #isFenced: (node: NodeView) => boolean
  /** The code of the last read error, by path. */
  readonly #errors = new Map<string, string>()
  #leases: readonly LeaseView[] | undefined
  #medik8s: { readonly found: Snapshot['medik8s'] } | undefined
  readonly #webhooksReadAtMs = new Map<string, number>()
  readonly #webhookPods = new Set<string>()
  readonly #webhookOwners = new Set<string>()

  constructor(options: ObservationOptions) {
    const { client, cluster, nodes } = options
    const { share } = new SharedParts()
    const watch = <T extends { readonly uid: string }>(path: string, project: (object: unknown) => T | undefined, selector = {}) =>
      startCollection<T>({ client, path, project, keyOf: ({ uid }) => uid, ...selector, ...this.#listener(path) })
    this.#options = options
    this.#isFenced = ({ name }) => nodes.includes(name)
    this.#watches = {
      nodes: cluster.nodes.subscribe(this.#listener(paths.nodes, this.#isFenced)),
      pods: nodes.map((node) => watch(paths.pods, (pod) => podView(pod, share), { fieldSelector: `spec.nodeName=${node}` })),
      unbound: watch(paths.pods, unboundPodView, { fieldSelector: 'spec.nodeName=' }),
      volumes: cluster.volumes.subscribe(this.#listener(paths.persistentVolumes)),
      attachments: watch(paths.volumeAttachments, volumeAttachmentView),
      vms: cluster.vms.subscribe(this.#listener(paths.virtualMachines)),
      vmis: cluster.vmis.subscribe(this.#listener(paths.virtualMachineInstances)),
    }
  }

  /** Everything has been listed at least once. Before that, absence means nothing. */
  isFresh(): boolean {
    return this.#leases !== undefined && this.#all().every((watch) => watch.isFresh())
  }

  /** @param since the creation time of the Fence. Older pods without a node are left out. */
  snapshot(recorded: FenceStatus, since: string): Snapshot {
    const { nodes, pods, unbound, volumes, attachments, vms, vmis } = this.#watches
    const isOfFence = ({ nodeName }: VolumeAttachmentView): boolean => this.#options.nodes.includes(nodeName)
    return {
      nodes: new Map([...nodes.items()].filter(([, node]) => this.#isFenced(node))),
      pods: pods.flatMap((watch) => [...watch.items().values()]),
      unbound: [...unbound.items().values()].filter((pod) => pod.createdAt >= since),
      volumes: volumes.items(),
      vms: vms.items(),
      vmis: vmis.items(),
      volumeAttachments: [...attachments.items().values()].filter(isOfFence),
      newAttachments: [...attachments.items().values()].filter((one) => !isOfFence(one) && one.createdAt >= since),
      since,
      leases: this.#leases ?? [],
      medik8s: this.#medik8s?.found,
      recorded,
    }
  }

  /** Lists the leader Leases, which change too often to watch. It also looks for Medik8s once. */
  async refreshLeases(signal: AbortSignal): Promise<void> {
    const [leases] = await Promise.all([this.#listLeases(signal), this.#medik8s ?? this.#lookForMedik8s(signal)])
    this.#leases = leases ?? this.#leases ?? []
  }

  /** Looks up the pods of a webhook that gave no answer, in the background. */
  lookUpWebhook(webhook: string, nowMs: number, signal: AbortSignal): void {
    if (nowMs - (this.#webhooksReadAtMs.get(webhook) ?? -Infinity) < WEBHOOK_READ_INTERVAL_MS) return
    this.#webhooksReadAtMs.set(webhook, nowMs)
    readWebhooks(this.#options.client, { signal }, (name) => name === webhook)
      .then((found) => found.flatMap(({ pods }) => pods).forEach((pod) => this.#webhookPods.add(fullName(pod))))
      // Without the right to read them, the failing step still calls an operator.
      .catch(() => {})
  }

  /** The owners of those pods. They are remembered, because a replacement has another name. */
  deadWebhookOwners({ pods }: Snapshot): ReadonlySet<string> {
    for (const pod of pods) if (pod.owner && this.#webhookPods.has(fullName(pod))) this.#webhookOwners.add(pod.owner.uid)
    return this.#webhookOwners
  }

  /** Lists everything again after an API server rollback. */
  relist(): void {
    for (const watch of this.#all()) watch.relist()
  }

  stop(): void {
    for (const watch of this.#all()) watch.stop()
  }

  #all() {
    return Object.values(this.#watches).flat()
  }

  #listener<T>(path: string, matters: (item: T) => boolean = () => true): Listener<T> {
    return {
      onChange: ({ type, item }) => {
        if (type === 'listed') this.#errors.delete(path)
        if (item === undefined || matters(item)) this.#options.onChange()
      },
      onEnding: (ending, error) => {
        if (error !== undefined && PROBLEMS.includes(ending)) this.#onError(path, error)
      },
    }
  }

  #onError(path: string, error: KubeError): void {
    if (this.#errors.get(path) === error.code) return
    this.#errors.set(path, error.code)
    this.#options.onNotSeen(path, refusalReason(error))
  }

  /** Undefined without permission. That only delays leader election, so it causes a warning. */
  async #listLeases(signal: AbortSignal): Promise<readonly LeaseView[] | undefined> {
    const project = only(leaseView, (lease) => lease.namespace !== NODE_LEASE_NAMESPACE && lease.holder !== '')
    try {
      const { items } = await this.#options.client.list(paths.leases, { project, signal })
      this.#errors.delete(paths.leases)
      return items
    } catch (error) {
      if (!isKubeError(error, 'forbidden', 'not-found')) throw error
      this.#onError(paths.leases, error)
      return undefined
    }
  }

  /** Never delays a fence. A read that failed is repeated with the next list of Leases. */
  async #lookForMedik8s(signal: AbortSignal): Promise<void> {
    try {
      this.#medik8s = { found: await readMedik8s(this.#options.client, { signal, timeoutMs: MEDIK8S_TIMEOUT_MS }) }
    } catch (error) {
      if (isKubeError(error, 'forbidden')) this.#onError(TEMPLATES, error)
    }
  }
}

const only =
  <T>(project: (object: unknown) => T, belongs: (item: T) => boolean) =>
  (object: unknown): T | undefined => {
    const item = project(object)
    return belongs(item) ? item : undefined
  }

// Reads what a failover of some nodes would see. It reads the cluster once, and writes nothing.

const LOOK_EVERY_MS = 50
const SEEN_TIMEOUT_MS = 8_000

/** Rejects if the cluster cannot be read. It has its own cache, because a subscription would restart the agent's watches. */
export async function rehearsalSnapshot(client: KubeClient, nodes: readonly string[], signal: AbortSignal): Promise<Snapshot> {
  const missing: string[] = []
  const onNotSeen = (path: string, reason: string): void => void missing.push(`${path}: ${reason}`)
  const observation = new Observation({ client, cluster: new ClusterCache(client), nodes, onChange: () => {}, onNotSeen })
  try {
    await observation.refreshLeases(signal)
    for (let waitedMs = 0; !observation.isFresh(); waitedMs += LOOK_EVERY_MS) {
      if (waitedMs > SEEN_TIMEOUT_MS || signal.aborted)
        throw new Error(`the API server does not show what runs there. ${missing.join('; ')}`)
      await sleep(LOOK_EVERY_MS, signal)
    }
    // There is no fence, so no unscheduled pod counts.
    return { ...observation.snapshot(emptyFenceStatus, ''), unbound: [] }
  } finally {
    observation.stop()
  }
}
