/** Which CSI volumes the pods of this node have, read from the kubelet's directory. Adapter. */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'

/** Answers from the previous reading and starts the next one, so it costs nothing while no question is asked. Knows of no pod before the first reading. */
export function createPodVolumes(kubeletDirectory: string): (persistentVolume: string) => boolean {
  let volumes: ReadonlySet<string> = new Set()
  let isReading = false
  const list = (...path: readonly string[]): Promise<readonly string[]> => readdir(join(kubeletDirectory, 'pods', ...path)).catch(() => [])
  const read = async (): Promise<void> => {
    isReading = true
    const lists = (await list()).flatMap((pod) => ['volumes', 'volumeDevices'].map((kind) => list(pod, kind, 'kubernetes.io~csi')))
    volumes = new Set((await Promise.all(lists)).flat())
    isReading = false
  }
  return (persistentVolume) => {
    if (!isReading) void read()
    return volumes.has(persistentVolume)
  }
}
