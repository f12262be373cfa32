/** Which DRBD resources the pods of this node have, read from the kubelet's directory. Adapter. */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { BATCH_SIZE } from './queue.ts'

const CSI = 'kubernetes.io~csi'

/** The kubelet names a volume's folder after its PersistentVolume, and writes the handle there a moment later. */
async function handleIn(folder: string, persistentVolume: string): Promise<string> {
  try {
    const { volumeHandle } = JSON.parse(await readFile(join(folder, 'vol_data.json'), 'utf8')) as { readonly volumeHandle?: unknown }
    return typeof volumeHandle === 'string' ? volumeHandle : persistentVolume
  } catch {
    return persistentVolume
  }
}

export interface PodVolumesOptions {
  readonly kubeletDirectory: string
  readonly resourceOfHandle: (handle: string) => string
  /** The priority of each pod of this node, by uid. */
  readonly listPriorities: () => Promise<ReadonlyMap<string, number>>
  readonly nowMs: () => number
}

const LIST_EVERY_MS = 60_000

export class PodVolumes {
  readonly #options: PodVolumesOptions
  /** The uids of each resource's pods. */
  #pods: ReadonlyMap<string, readonly string[]> = new Map()
  #reading: Promise<void> | undefined
  #priorities: ReadonlyMap<string, number> = new Map()
  #listed = { writers: '', atMs: -Infinity }

  constructor(options: PodVolumesOptions) {
    this.#options = options
  }

  /** Answers from the previous reading and starts the next one, so it costs nothing while no question is asked. */
  has(resource: string): boolean {
    void this.#read()
    return this.#pods.has(resource)
  }

  /** The highest priority among the resource's pods, as far as it is known. */
  priorityOf(resource: string): number {
    const known = this.#pods.get(resource)?.flatMap((uid) => this.#priorities.get(uid) ?? []) ?? []
    return known.length === 0 ? 0 : Math.max(...known)
  }

  /**
   * Asks for priorities in advance, because a failure may take the API server too. A few writers need no order, and cause no request.
   * @param isRepairDue full copies are ordered across all nodes, so even one writer needs its priority
   */
  learnPriorities(writers: readonly string[], isRepairDue = false): void {
    const { listPriorities, nowMs } = this.#options
    const isNeeded = writers.length > BATCH_SIZE || isRepairDue
    if (!isNeeded || nowMs() - this.#listed.atMs < LIST_EVERY_MS || writers.join() === this.#listed.writers) return
    this.#listed = { writers: writers.join(), atMs: nowMs() }
    Promise.all([listPriorities(), this.#read()]).then(
      ([priorities]) => (this.#priorities = priorities),
      () => (this.#listed.writers = ''),
    )
  }

  #read(): Promise<void> {
    return (this.#reading ??= this.#readPods().finally(() => (this.#reading = undefined)))
  }

  /** One file operation at a time. Node has four file threads, and the save before a DRBD command must not wait for one. */
  async #readPods(): Promise<void> {
    const { kubeletDirectory, resourceOfHandle } = this.#options
    const list = (...path: readonly string[]): Promise<readonly string[]> =>
      readdir(join(kubeletDirectory, 'pods', ...path)).catch(() => [])
    const pods = new Map<string, readonly string[]>()
    const add = async (uid: string, name: string, ...folder: readonly string[]): Promise<void> => {
      const resource = resourceOfHandle(await handleIn(join(kubeletDirectory, ...folder), name))
      pods.set(resource, [...(pods.get(resource) ?? []), uid])
    }
    for (const uid of await list()) {
      for (const name of await list(uid, 'volumes', CSI)) await add(uid, name, 'pods', uid, 'volumes', CSI, name)
      for (const name of await list(uid, 'volumeDevices', CSI))
        await add(uid, name, 'plugins/kubernetes.io/csi/volumeDevices', name, 'data')
    }
    this.#pods = pods
  }
}
