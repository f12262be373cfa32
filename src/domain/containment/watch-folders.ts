/** Wakes up when the kubelet prepares a pod: folders and cgroups come some hundred milliseconds before the pod's first process. Adapter. */
import { type FSWatcher, watch } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { podParents } from './cgroup.ts'
import type { ContainmentConfiguration } from './pod-visibility.ts'

export interface FolderWatch {
  /** Resolves soon after the next change, or after `atMostMs`. */
  readonly next: (folders: readonly string[], atMostMs: number) => Promise<void>
  readonly stop: () => void
}

/** Nested directories appear faster than they can be watched, so poll briefly after a change. */
const QUICK_MS = 50
const QUICK_FOR_MS = 300
const BURST_MS = 10

export function watchFolders(): FolderWatch {
  const watches = new Map<string, FSWatcher>()
  let quickUntilMs = -Infinity
  let wake = (): void => undefined
  const forget = (folder: string): void => {
    watches.get(folder)?.close()
    watches.delete(folder)
  }
  const changed = (): void => {
    quickUntilMs = performance.now() + QUICK_FOR_MS
    wake()
  }
  const begin = (folder: string): void => {
    try {
      watches.set(
        folder,
        watch(folder, { persistent: false }, changed).on('error', () => forget(folder)),
      )
    } catch {
      // The directory does not exist.
    }
  }
  return {
    next: async (folders, atMostMs) => {
      const wanted = new Set(folders)
      for (const folder of watches.keys()) if (!wanted.has(folder)) forget(folder)
      for (const folder of wanted) if (!watches.has(folder)) begin(folder)
      const waitMs = performance.now() < quickUntilMs ? QUICK_MS : atMostMs
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, waitMs)
        wake = () => {
          // Handle a burst of changes together.
          clearTimeout(timer)
          setTimeout(resolve, BURST_MS)
          wake = () => undefined
        }
      })
      wake = () => undefined
    },
    stop: () => {
      wake()
      for (const folder of watches.keys()) forget(folder)
    },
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
