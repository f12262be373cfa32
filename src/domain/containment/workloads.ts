/**
 * Finds the pods to contain in the kubelet's directory, without the API server. They are the pods for which src/domain/failover/plan/classify.ts
 * requires a proof: those with shared storage, virtual machines and StatefulSet pods. Adapter.
 */
import { open, readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { mapAt, parseJson } from '../../lib/kubernetes/reading.ts'

/** A pod to contain. Labels and namespace are not known here. */
export interface Workload {
  readonly podUid: string
  /** `<kubelet directory>/pods/<uid>` */
  readonly directory: string
  /** Where the kubelet mounts or links its shared volumes. */
  readonly volumePaths: readonly string[]
  /** It writes shared storage through the node's devices. */
  readonly isServing?: true
}

/** Plugins whose volumes no other node can write. Every unknown plugin counts as shared. */
const localPlugins = new Set(
  ['configmap', 'downward-api', 'empty-dir', 'git-repo', 'host-path', 'image', 'local-volume', 'projected', 'secret'].map(
    (plugin) => `kubernetes.io~${plugin}`,
  ),
)

/** Some thousand entries. */
const MAX_HOSTS = 64 * 1024
const MAX_VOLUME_DATA = 16 * 1024

export interface NodePods {
  readonly kubeletDirectory: string
  /** CSI drivers whose volumes no other node can write. */
  readonly localDrivers: readonly string[]
  /** Whether a pod writes shared storage through the node's devices. */
  readonly isServing?: ((podUid: string) => boolean) | undefined
}

/**
 * Lists the workloads by uid. Their directories exist from before the first container until after the last. A pod that was once recognised
 * by its host name stays a workload, because it can rewrite that file. @throws if the kubelet's directory cannot be read.
 */
export class WorkloadFinder {
  readonly #options: NodePods
  readonly #knownByName = new Set<string>()

  constructor(options: NodePods) {
    this.#options = options
  }

  async find(): Promise<readonly Workload[]> {
    await readdir(this.#options.kubeletDirectory)
    const pods = join(this.#options.kubeletDirectory, 'pods')
    const uids = (await namesIn(pods)).filter(isUid)
    for (const podUid of this.#knownByName) if (!uids.includes(podUid)) this.#knownByName.delete(podUid)
    const found = await Promise.all(uids.map((podUid) => this.#workloadIn(join(pods, podUid), podUid)))
    return found.filter((workload) => workload !== undefined).toSorted((a, b) => (a.podUid < b.podUid ? -1 : 1))
  }

  async #workloadIn(directory: string, podUid: string): Promise<Workload | undefined> {
    const [mounted, devices] = await Promise.all([
      this.#sharedVolumes(join(directory, 'volumes'), (volume) => join(volume, 'vol_data.json')),
      this.#sharedVolumes(join(directory, 'volumeDevices'), (volume) => blockVolumeData(this.#options.kubeletDirectory, basename(volume))),
    ])
    if (!this.#knownByName.has(podUid) && (await isOfStatefulSet(directory, podUid))) this.#knownByName.add(podUid)
    const volumePaths = [...mounted, ...devices]
    const workload = { podUid, directory, volumePaths }
    if (this.#options.isServing?.(podUid) === true) return { ...workload, isServing: true }
    return volumePaths.length > 0 || this.#knownByName.has(podUid) || (await isLauncher(directory)) ? workload : undefined
  }

  /** Lists the directories of a pod's shared volumes. */
  async #sharedVolumes(directory: string, dataOf: (volume: string) => string): Promise<readonly string[]> {
    const isShared = async (plugin: string, volume: string): Promise<boolean> =>
      plugin !== 'kubernetes.io~csi' || !this.#options.localDrivers.includes(await driverIn(dataOf(join(directory, plugin, volume))))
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
}

/** The kubelet's metadata of a block volume. For a file system it lies beside the mount. */
export const blockVolumeData = (kubeletDirectory: string, volume: string): string =>
  join(kubeletDirectory, 'plugins', 'kubernetes.io', 'csi', 'volumeDevices', volume, 'data', 'vol_data.json')

/** The kubelet's metadata of a CSI volume. The fields are missing until it has written that file. */
export async function volumeData(file: string): Promise<{ readonly driverName?: string; readonly volumeHandle?: string }> {
  const { text } = await beginningOf(file, MAX_VOLUME_DATA)
  const { driverName, volumeHandle } = mapAt(parseJson(text))
  return { ...(typeof driverName === 'string' && { driverName }), ...(typeof volumeHandle === 'string' && { volumeHandle }) }
}

/** Empty if it is unknown. */
export const driverIn = async (file: string): Promise<string> => (await volumeData(file)).driverName ?? ''

/** KubeVirt gives each launcher, migration targets too, an emptyDir for libvirt's sockets. */
export const isLauncher = async (directory: string): Promise<boolean> =>
  (await namesIn(join(directory, 'volumes', 'kubernetes.io~empty-dir'))).includes('libvirt-runtime')

/** KubeVirt mounts a hot-plugged disk in a pod of its own, which has this emptyDir and none for libvirt. */
export async function isHotplugPod(directory: string): Promise<boolean> {
  const names = await namesIn(join(directory, 'volumes', 'kubernetes.io~empty-dir'))
  return names.includes('hotplug-disks') && !names.includes('libvirt-runtime')
}

/**
 * Recognises a StatefulSet pod by the ordinal in its host name, which the kubelet writes to `etc-hosts`. Random suffixes have five
 * characters, and a static pod's uid has no hyphen. Pods on the host network are missed (docs/limits.md).
 */
async function isOfStatefulSet(directory: string, podUid: string): Promise<boolean> {
  if (!podUid.includes('-')) return false
  const { text, isWhole } = await beginningOf(join(directory, 'etc-hosts'), MAX_HOSTS)
  const [own = ''] = text.split('# Entries added by HostAliases.')
  if (!own.startsWith('# Kubernetes-managed hosts file.')) return false
  // The pod could hide its name by padding the file.
  return !isWhole || /^[^#\n]*[^\s#]-(?:0|[1-9]\d{0,3})$/m.test(own)
}

/** A uid becomes part of paths, so only letters, digits and hyphens are accepted. */
const isUid = (name: string): boolean => /^[A-Za-z0-9][A-Za-z0-9-]{0,63}$/.test(name)

export const namesIn = (path: string): Promise<readonly string[]> => ifPresent(readdir(path), [])

interface Beginning {
  readonly text: string
  readonly isWhole: boolean
}

/** Reads at most `maxBytes`. A missing file reads as empty. */
const beginningOf = (path: string, maxBytes: number): Promise<Beginning> =>
  ifPresent(readBeginning(path, maxBytes), { text: '', isWhole: true })

async function readBeginning(path: string, maxBytes: number): Promise<Beginning> {
  const file = await open(path)
  try {
    const { bytesRead, buffer } = await file.read(Buffer.alloc(maxBytes), 0, maxBytes, 0)
    return { text: buffer.toString('utf8', 0, bytesRead), isWhole: bytesRead < maxBytes }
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
