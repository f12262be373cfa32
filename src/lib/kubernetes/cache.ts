/**
 * The watches that the parts of an agent share, one for each kind.
 *
 * A watch can lag, or deliver nothing while its API server is down. A read that a safety rule depends on therefore goes to the API server
 * directly, and says so. Pods are not here, because they are read only by node or page by page.
 */
import type { KubeClient, ListOptions } from './client.ts'
import { virtualMachineInstanceView, virtualMachineView } from './kubevirt.ts'
import { nodeView } from './node.ts'
import { paths } from './resources.ts'
import { persistentVolumeView } from './volumes.ts'
import { type Collection, type CollectionOptions, startCollection } from './watch.ts'

export type Listener<T> = Pick<CollectionOptions<T>, 'onChange' | 'onEnding'>

/** The items are keyed by `name`, or by `namespace/name`. */
export type Subscription<T> = Pick<Collection<T>, 'items' | 'isFresh' | 'relist' | 'stop'>

/** Runs while it has a subscriber. */
class SharedWatch<T extends { readonly name: string; readonly namespace?: string }> {
  /** The watch has failed since its last list, so it may have missed changes. */
  isOutdated = false
  readonly #source: Pick<CollectionOptions<T>, 'client' | 'path' | 'project'>
  readonly #subscribers = new Set<Listener<T> & { isFresh: boolean }>()
  #collection: Collection<T> | undefined
  #items: ReadonlyMap<string, T> = new Map()

  constructor(client: KubeClient, path: string, project: (object: unknown) => T) {
    this.#source = { client, path, project }
  }

  /** Each subscription causes a new list, so a subscriber never sees data that is older than its subscription. */
  subscribe(listener: Listener<T> = {}): Subscription<T> {
    const subscriber = { ...listener, isFresh: false }
    this.#subscribers.add(subscriber)
    this.#restart()
    return {
      items: () => (subscriber.isFresh ? this.#items : new Map()),
      isFresh: () => subscriber.isFresh,
      relist: () => this.#collection?.relist(),
      stop: () => {
        if (!this.#subscribers.delete(subscriber) || this.#subscribers.size > 0) return
        this.#collection?.stop()
        this.#collection = undefined
        this.#items = new Map()
      },
    }
  }

  /** For a reader that tolerates lag. It calls the API server only if no working watch has the items. */
  async list(options: Omit<ListOptions<T>, 'project' | 'labelSelector' | 'fieldSelector'> = {}): Promise<readonly T[]> {
    const { client, path, project } = this.#source
    if (this.#collection?.isFresh() === true && !this.isOutdated) return [...this.#items.values()]
    return (await client.list(path, { project, ...options })).items
  }

  #restart(): void {
    this.#collection?.stop()
    const collection: Collection<T> = startCollection({
      ...this.#source,
      keyOf: ({ namespace, name }) => (namespace === undefined ? name : `${namespace}/${name}`),
      onChange: (change) => {
        if (collection !== this.#collection) return
        this.#items = collection.items()
        this.isOutdated &&= change.type !== 'listed'
        // A listener may subscribe, and that subscriber must wait for its own list.
        for (const subscriber of Array.from(this.#subscribers)) {
          subscriber.isFresh = true
          subscriber.onChange?.(change)
        }
      },
      onEnding: (ending, error) => {
        this.isOutdated ||= ending !== 'closed' && ending !== 'absent' && ending !== 'throttled'
        for (const { onEnding } of this.#subscribers) onEnding?.(ending, error)
      },
    })
    this.#collection = collection
  }
}

export class ClusterCache {
  readonly nodes
  readonly volumes
  readonly vms
  readonly vmis

  constructor(client: KubeClient) {
    this.nodes = new SharedWatch(client, paths.nodes, nodeView)
    this.volumes = new SharedWatch(client, paths.persistentVolumes, persistentVolumeView)
    this.vms = new SharedWatch(client, paths.virtualMachines, virtualMachineView)
    this.vmis = new SharedWatch(client, paths.virtualMachineInstances, virtualMachineInstanceView)
  }
}
