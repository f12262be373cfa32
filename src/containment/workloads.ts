/**
 * The pods of this node that must stand still with it, found in the kubelet's own directories: it works with the API server gone. Adapter.
 *
 * They are those whose second copy elsewhere may have waited for a proof of this *node* (src/failover/plan/classify.ts): with a volume on storage that other
 * nodes can write, and those that run at most once without any: virtual machines and the pods of StatefulSets (docs/protocol/containment.md).
 */
import { open, readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'

/** A pod to contain. Labels and namespace are not known here. */
export interface Workload {
  readonly podUid: string
  /** `<kubelet directory>/pods/<uid>` */
  readonly directory: string
  /** Names of the PersistentVolumes that other nodes may write, too (for one named in the pod itself: of the volume in the pod). */
  readonly persistentVolumes: readonly string[]
  /** Where the kubelet mounts or links them. */
  readonly volumePaths: readonly string[]
}

/**
 * Folders of volumes that no other node can write: the kubelet's own files, and disks of this node (which the failover, too, asks no proof for).
 * Whatever is not here counts as shared, FlexVolume drivers (`vendor~driver`) and what Kubernetes may bring among it.
 */
const localPlugins = new Set(
  ['configmap', 'downward-api', 'empty-dir', 'git-repo', 'host-path', 'image', 'local-volume', 'projected', 'secret'].map(
    (plugin) => `kubernetes.io~${plugin}`,
  ),
)

/** Some thousand entries. */
const LONGEST_HOSTS = 64 * 1024
const LONGEST_VOLUME_DATA = 16 * 1024

export interface NodePods {
  readonly kubeletDirectory: string
  /** CSI drivers whose volumes no other node can write. */
  readonly localDrivers: readonly string[]
  /** Pods that write shared storage by the node's devices; undefined: nobody knows of any. */
  readonly isServing?: ((podUid: string) => boolean) | undefined
}

/**
 * Finds them, ordered by uid. The kubelet makes these directories before it starts the containers, and removes them after they are gone.
 *
 * It remembers whom it has known by a file that the pod itself may write: a pod never leaves containment by writing something else there.
 *
 * @throws where the kubelet's pod directory cannot be read: then nobody knows what runs here, and nothing may be called contained. A node on which
 *   the kubelet never ran has none: `ENOENT` of the `pods` directory inside an existing kubelet directory reads as no pods.
 */
export function workloadFinder({ kubeletDirectory, localDrivers, isServing }: NodePods): () => Promise<readonly Workload[]> {
  const knownByName = new Set<string>()
  const sharedVolumes = sharedVolumesOf(new Set(localDrivers))

  const workloadIn = async (directory: string, podUid: string): Promise<Workload | undefined> => {
    const [mounted, devices] = await Promise.all([
      sharedVolumes(join(directory, 'volumes'), (volume) => join(volume, 'vol_data.json')),
      sharedVolumes(join(directory, 'volumeDevices'), (volume) => blockVolumeData(kubeletDirectory, basename(volume))),
    ])
    if (!knownByName.has(podUid) && (await isOfStatefulSet(directory, podUid))) knownByName.add(podUid)
    const volumePaths = [...mounted, ...devices]
    const persistentVolumes = [...new Set(volumePaths.map((folder) => basename(folder)))].toSorted()
    return volumePaths.length > 0 || isServing?.(podUid) === true || knownByName.has(podUid) || (await isLauncher(directory))
      ? { podUid, directory, persistentVolumes, volumePaths }
      : undefined
  }
  return async () => {
    await readdir(kubeletDirectory)
    const pods = join(kubeletDirectory, 'pods')
    const uids = (await namesIn(pods)).filter(isUid)
    for (const podUid of knownByName) if (!uids.includes(podUid)) knownByName.delete(podUid)
    const found = await Promise.all(uids.map((podUid) => workloadIn(join(pods, podUid), podUid)))
    return found.filter((workload) => workload !== undefined).toSorted((a, b) => (a.podUid < b.podUid ? -1 : 1))
  }
}

/** Where the kubelet keeps what it knows of a block volume; of a mounted one it lies beside the mount. */
export const blockVolumeData = (kubeletDirectory: string, volume: string): string =>
  join(kubeletDirectory, 'plugins', 'kubernetes.io', 'csi', 'volumeDevices', volume, 'data', 'vol_data.json')

/** Finds their folders. */
const sharedVolumesOf =
  (localDrivers: ReadonlySet<string>) =>
  async (directory: string, dataOf: (volume: string) => string): Promise<readonly string[]> => {
    const isShared = async (plugin: string, volume: string): Promise<boolean> =>
      plugin !== 'kubernetes.io~csi' || !localDrivers.has(await driverIn(dataOf(join(directory, plugin, volume))))
    const plugins = (await namesIn(directory)).filter((plugin) => !localPlugins.has(plugin))
    const volumes = await Promise.all(
      plugins.map(async (plugin) => {
        const names = await namesIn(join(directory, plugin))
        const shared = await Promise.all(names.map((name) => isShared(plugin, name)))
        return names.filter((_, index) => shared[index]).map((name) => join(directory, plugin, name))
      }),
    )
    return volumes.flat()
  }

/** The CSI driver that the kubelet has written down for a volume; empty where it is not known, which is no driver's name. */
export async function driverIn(file: string): Promise<string> {
  const { text } = await beginningOf(file, LONGEST_VOLUME_DATA)
  try {
    const { driverName } = JSON.parse(text) as { readonly driverName?: unknown }
    return typeof driverName === 'string' ? driverName : ''
  } catch {
    return ''
  }
}

/** KubeVirt gives each launcher, migration targets too, an emptyDir for libvirt's sockets. */
const isLauncher = async (directory: string): Promise<boolean> =>
  (await namesIn(join(directory, 'volumes', 'kubernetes.io~empty-dir'))).includes('libvirt-runtime')

/**
 * A StatefulSet gives each pod its own name for a host name, and the kubelet writes that into `etc-hosts` before the pod's first container. The random
 * ends of other names have five characters. A static pod's name ends with its node's; it has a hash for a uid, without hyphens. A pod in the network of
 * the host has the host's file, after another first line: it is not known by its name (docs/limits.md).
 */
async function isOfStatefulSet(directory: string, podUid: string): Promise<boolean> {
  if (!podUid.includes('-')) return false
  const { text, isWhole } = await beginningOf(join(directory, 'etc-hosts'), LONGEST_HOSTS)
  const [own = ''] = text.split('# Entries added by HostAliases.')
  if (!own.startsWith('# Kubernetes-managed hosts file.')) return false
  // The pod may write there, and could hide its name behind more than is read.
  return !isWhole || /^[^#\n]*[^\s#]-(?:0|[1-9]\d{0,3})$/m.test(own)
}

/** A uid names cgroups and files below: nothing else than letters, digits and dashes may pass. Static pods have 32 hex digits, others a UUID. */
const isUid = (name: string): boolean => /^[A-Za-z0-9][A-Za-z0-9-]{0,63}$/.test(name)

export const namesIn = (path: string): Promise<readonly string[]> => ifPresent(readdir(path), [])

interface Beginning {
  readonly text: string
  readonly isWhole: boolean
}

/** Never more of a file than that, whoever wrote it. Empty where it is gone. */
const beginningOf = (path: string, mostBytes: number): Promise<Beginning> =>
  ifPresent(readBeginning(path, mostBytes), { text: '', isWhole: true })

async function readBeginning(path: string, mostBytes: number): Promise<Beginning> {
  const file = await open(path)
  try {
    const { bytesRead, buffer } = await file.read(Buffer.alloc(mostBytes), 0, mostBytes, 0)
    return { text: buffer.toString('utf8', 0, bytesRead), isWhole: bytesRead < mostBytes }
  } finally {
    await file.close()
  }
}

/** Pods come and go while they are listed. */
export async function ifPresent<T>(reading: Promise<T>, gone: T): Promise<T> {
  try {
    return await reading
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR') return gone
    throw error
  }
}
