/** Finds the shared volumes to which the kernel can still write (docs/protocol/containment.md, "Open volumes"). Adapter. */
import { lstat, readFile, readlink, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import * as z from 'zod/mini'
import { readOptional, replaceContent } from '../../lib/disk/files.ts'
import { parseJson } from '../../lib/kubernetes/reading.ts'
import { blockVolumeData, driverIn, namesIn, type NodePods, ifPresent, type Workload } from './workloads.ts'
import { type Mount, parseMounts, showsMountsIn } from './mounts.ts'

export interface OpenVolume {
  /** The PersistentVolume, or the path of a staged volume. */
  readonly name: string
  /** Undefined: it is staged for the node, or its pod is gone. */
  readonly podUid: string | undefined
}

export interface VolumeUse extends OpenVolume {
  readonly path: string
  /** `major:minor` of the block device; undefined where it is unknown or holds other data too. */
  readonly device: string | undefined
}

export type VolumeMemory = Pick<VolumeFile, 'inherited' | 'save'>

export interface KernelFiles {
  readonly mountinfo: string
  readonly sysfs: string
}

const kernelFiles: KernelFiles = { mountinfo: '/proc/self/mountinfo', sysfs: '/sys' }
const DRBD_DEVICE = /^147:/
const IN_MEMORY = new Set(['tmpfs', 'devtmpfs', 'ramfs'])

/** Remembers each volume until it is closed: a mount leaves the mount table before its cache is flushed. */
export class OpenVolumeFinder {
  readonly #pods: NodePods
  readonly #files: KernelFiles
  readonly #memory: VolumeMemory | undefined
  readonly #known: Map<string, VolumeUse>

  constructor(pods: NodePods, files: KernelFiles = kernelFiles, memory?: VolumeMemory) {
    this.#pods = pods
    this.#files = files
    this.#memory = memory
    this.#known = new Map(memory?.inherited.map((use) => [use.path, use]))
  }

  async find(workloads: readonly Workload[]): Promise<readonly OpenVolume[]> {
    const current = await currentUses(this.#pods, workloads, parseMounts(await readFile(this.#files.mountinfo, 'utf8')))
    for (const use of current) this.#known.set(use.path, use)
    const paths = new Set(current.map(({ path }) => path))
    for (const use of [...this.#known.values()].filter(({ path }) => !paths.has(path)))
      if (await isClosed(use, current, this.#files.sysfs)) this.#known.delete(use.path)
    this.#memory?.save([...this.#known.values()])
    return [...this.#known.values()].map(({ name, podUid }) => ({ name, podUid }))
  }
}

async function currentUses(pods: NodePods, workloads: readonly Workload[], all: readonly Mount[]): Promise<readonly VolumeUse[]> {
  const root = await realpath(pods.kubeletDirectory)
  const isShown = showsMountsIn(root, all)
  const mounts = all.filter(({ path }) => path.startsWith(`${root}/`))
  const byPod = Map.groupBy(mounts, ({ path }) => path.slice(root.length).split('/')[2])
  const ofPods = workloads.flatMap(({ podUid, volumePaths }) =>
    volumePaths.map(async (volumePath): Promise<readonly VolumeUse[]> => {
      const path = join(root, relative(pods.kubeletDirectory, volumePath))
      const volume = { name: basename(path), podUid }
      const isBlock = basename(dirname(dirname(path))) === 'volumeDevices'
      // Without the mount table, whatever the kubelet has prepared counts as open.
      if (!isShown && (!isBlock || (await ifPresent(lstat(path), undefined))?.isSymbolicLink() === true))
        return [{ ...volume, path, device: undefined }]
      if (isBlock) return deviceUse(volume, path)
      return (byPod.get(podUid) ?? [])
        .filter((mount) => `${mount.path}/`.startsWith(`${path}/`))
        .flatMap((mount) => mountUse(volume, mount))
    }),
  )
  const staged = mounts.map((mount) => stagedUse(pods, mount, mount.path.slice(root.length + 1)))
  return (await Promise.all([...ofPods, ...staged])).flat()
}

/** The kubelet mounts or maps a volume once for the node, and undoes that only after the pod's own mount. */
async function stagedUse({ kubeletDirectory, localDrivers }: NodePods, mount: Mount, name: string): Promise<readonly VolumeUse[]> {
  if (!/^plugins\/kubernetes\.io\/(?!local-volume\/)/.test(name)) return []
  const block = /\/volumeDevices\/(?:publish\/|staging\/)?([^/]+)/.exec(name)?.[1]
  const volume = { name: block ?? name, podUid: undefined }
  const uses = IN_MEMORY.has(mount.type) ? await deviceUse(volume, mount.path) : mountUse(volume, mount)
  if (uses.length === 0) return []
  const data =
    block === undefined
      ? join(dirname(mount.path.replace(/\/globalmount\/.*/, '/globalmount')), 'vol_data.json')
      : blockVolumeData(kubeletDirectory, block)
  return localDrivers.includes(await driverIn(data)) ? [] : uses
}

const mountUse = (volume: OpenVolume, { path, device, isWhole, type, isReadOnly }: Mount): readonly VolumeUse[] =>
  isReadOnly || IN_MEMORY.has(type) || DRBD_DEVICE.test(device) ? [] : [{ ...volume, path, device: isWhole ? device : undefined }]

async function deviceUse(volume: OpenVolume, path: string): Promise<readonly VolumeUse[]> {
  const node = await ifPresent(stat(path, { bigint: true }), undefined)
  if (node?.isBlockDevice() !== true) return []
  const device = deviceNumber(node.rdev)
  return DRBD_DEVICE.test(device) ? [] : [{ ...volume, path, device }]
}

/** `major:minor`, as glibc encodes them. */
export const deviceNumber = (rdev: bigint): string =>
  `${((rdev >> 8n) & 0xfffn) | ((rdev >> 32n) & ~0xfffn)}:${(rdev & 0xffn) | ((rdev >> 12n) & 0xffffff00n)}`

/** Never touches the volume itself, which may hang. */
async function isClosed({ path, device }: VolumeUse, current: readonly VolumeUse[], sysfs: string): Promise<boolean> {
  // The kubelet removes the mount point when the unmount has returned.
  if ((await namesIn(dirname(path))).includes(basename(path))) return false
  if (device === undefined || current.some((use) => use.device === device)) return true
  const link = join(sysfs, 'dev', 'block', device)
  const name = basename(await ifPresent(readlink(link), ''))
  // A file system outlives a lazy unmount, and may be mounted in another namespace.
  for (const type of ['ext4', 'xfs']) if ((await namesIn(join(sysfs, 'fs', type))).includes(name)) return false
  const [, writes = '0'] = (await ifPresent(readFile(join(link, 'inflight'), 'utf8'), '')).trim().split(/\s+/)
  return writes === '0'
}

// Hands the open volumes to the next agent of this boot: a hanging unmount is in no mount table.

const schema = z.object({
  bootId: z.string(),
  uses: z.array(z.object({ name: z.string(), path: z.string(), podUid: z.optional(z.string()), device: z.optional(z.string()) })),
})

function readUses(file: string, bootId: string): readonly VolumeUse[] {
  const saved = schema.safeParse(parseJson(readOptional(file))).data
  return saved?.bootId === bootId ? saved.uses.map(({ name, podUid, path, device }) => ({ name, podUid, path, device })) : []
}

/** Saves in the background, because containment must not wait for a disk. The next call repeats a failed or skipped save. */
export class VolumeFile {
  readonly inherited: readonly VolumeUse[]
  readonly #bootId: string
  readonly #file: string
  #saved: string
  #isSaving = false

  constructor(stateDirectory: string, bootId: string) {
    this.#bootId = bootId
    this.#file = join(stateDirectory, 'open-volumes.json')
    this.inherited = readUses(this.#file, bootId)
    this.#saved = JSON.stringify({ bootId, uses: this.inherited })
  }

  save(uses: readonly VolumeUse[]): void {
    const text = JSON.stringify({ bootId: this.#bootId, uses })
    if (this.#isSaving || text === this.#saved) return
    this.#isSaving = true
    void replaceContent(this.#file, text)
      .then(() => (this.#saved = text))
      .catch(() => undefined)
      .finally(() => (this.#isSaving = false))
  }
}
