/** Which DRBD resources the pods of this node have, read from the kubelet's directory. Adapter. */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'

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

/** Answers from the previous reading and starts the next one, so it costs nothing while no question is asked. Knows of no pod before the first reading. */
export function createPodVolumes(kubeletDirectory: string, resourceOfHandle: (handle: string) => string): (resource: string) => boolean {
  let resources: ReadonlySet<string> = new Set()
  let isReading = false
  const pods = join(kubeletDirectory, 'pods')
  const list = (...path: readonly string[]): Promise<readonly string[]> => readdir(join(pods, ...path)).catch(() => [])
  const handlesOf = async (pod: string): Promise<readonly string[]> => {
    const [mounted, devices] = await Promise.all([list(pod, 'volumes', CSI), list(pod, 'volumeDevices', CSI)])
    return Promise.all([
      ...mounted.map((name) => handleIn(join(pods, pod, 'volumes', CSI, name), name)),
      ...devices.map((name) => handleIn(join(kubeletDirectory, 'plugins/kubernetes.io/csi/volumeDevices', name, 'data'), name)),
    ])
  }
  const read = async (): Promise<void> => {
    isReading = true
    resources = new Set((await Promise.all((await list()).map(handlesOf))).flat().map(resourceOfHandle))
    isReading = false
  }
  return (resource) => {
    if (!isReading) void read()
    return resources.has(resource)
  }
}
