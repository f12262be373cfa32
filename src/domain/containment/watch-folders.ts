/** Wakes up when the kubelet prepares a pod: folders and cgroups come some hundred milliseconds before the pod's first process. Adapter. */
import { type FSWatcher, watch } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { podParents } from './cgroup.ts'
import type { ContainmentConfiguration } from './pod-visibility.ts'

/** Nested directories appear faster than they can be watched, so poll briefly after a change. */
const QUICK_MS = 50
const QUICK_FOR_MS = 300
const BURST_MS = 10

export class FolderWatch {
  readonly #watches = new Map<string, FSWatcher>()
  #quickUntilMs = -Infinity
  #wake = (): void => undefined

  /** Resolves soon after the next change, or after `timeoutMs`. */
  async next(folders: readonly string[], timeoutMs: number): Promise<void> {
    const wanted = new Set(folders)
    for (const folder of this.#watches.keys()) if (!wanted.has(folder)) this.#forget(folder)
    for (const folder of wanted) if (!this.#watches.has(folder)) this.#begin(folder)
    const waitMs = performance.now() < this.#quickUntilMs ? QUICK_MS : timeoutMs
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, waitMs)
      this.#wake = () => {
        // Handle a burst of changes together.
        clearTimeout(timer)
        setTimeout(resolve, BURST_MS)
        this.#wake = () => undefined
      }
    })
    this.#wake = () => undefined
  }

  stop(): void {
    this.#wake()
    for (const folder of this.#watches.keys()) this.#forget(folder)
  }

  #forget(folder: string): void {
    this.#watches.get(folder)?.close()
    this.#watches.delete(folder)
  }

  #changed(): void {
    this.#quickUntilMs = performance.now() + QUICK_FOR_MS
    this.#wake()
  }

  #begin(folder: string): void {
    try {
      this.#watches.set(
        folder,
        watch(folder, { persistent: false }, () => this.#changed()).on('error', () => this.#forget(folder)),
      )
    } catch {
      // The directory does not exist.
    }
  }
}

/** The directories that change before a pod gets its first process. */
export async function foldersOfPods({
  form,
  kubeletDirectory,
  cgroupRoot,
}: Pick<ContainmentConfiguration, 'form' | 'kubeletDirectory' | 'cgroupRoot'>): Promise<readonly string[]> {
  const pods = join(kubeletDirectory, 'pods')
  const uids = await readdir(pods).catch(() => [])
  const ofKubelet = uids.flatMap((uid) => ['', 'volumes', 'volumeDevices'].map((folder) => join(pods, uid, folder)))
  return [kubeletDirectory, pods, ...ofKubelet, ...(form === 'cgroup' ? await podParents(cgroupRoot) : [])]
}
