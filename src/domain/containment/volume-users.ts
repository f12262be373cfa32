/** Finds the pods that write to certain DRBD volumes, without touching the volumes, which may be frozen. Adapter. */
import { lstat, readFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { resourceOfHandle } from '../../lib/kubernetes/volumes.ts'
import { deviceNumber } from './open-volumes.ts'
import { parseMounts } from './mounts.ts'
import { blockVolumeData, ifPresent, namesIn, volumeData, type Workload } from './workloads.ts'

export interface DrbdVolume {
  readonly resource: string
  readonly minors: readonly number[]
}

const DRBD_MAJOR = 147
const HOTPLUG_DISKS = join('volumes', 'kubernetes.io~empty-dir', 'hotplug-disks')

export async function usersOf(
  volumes: readonly DrbdVolume[],
  workloads: readonly Workload[],
  kubeletDirectory: string,
  mountinfo = '/proc/self/mountinfo',
): Promise<readonly Workload[]> {
  if (volumes.length === 0) return []
  const resources = new Set(volumes.map(({ resource }) => resource))
  const devices = new Set(volumes.flatMap(({ minors }) => minors.map((minor) => `${DRBD_MAJOR}:${minor}`)))
  const mounts = parseMounts(await readFile(mountinfo, 'utf8')).filter(({ device }) => devices.has(device))

  const isListed = async (path: string): Promise<boolean> => {
    const isBlock = basename(dirname(dirname(path))) === 'volumeDevices'
    const { volumeHandle } = await volumeData(isBlock ? blockVolumeData(kubeletDirectory, basename(path)) : join(path, 'vol_data.json'))
    return resources.has(resourceOfHandle(volumeHandle ?? basename(path)))
  }
  // KubeVirt gives a launcher a hot-plugged disk as a device node, or as a mounted file named *.img.
  const isHotplugged = async ({ podUid, directory }: Workload): Promise<boolean> => {
    if (mounts.some(({ path }) => path.includes(join(podUid, HOTPLUG_DISKS)))) return true
    const names = (await namesIn(join(directory, HOTPLUG_DISKS))).filter((name) => !name.endsWith('.img'))
    const files = await Promise.all(
      names.map((name) => ifPresent(lstat(join(directory, HOTPLUG_DISKS, name), { bigint: true }), undefined)),
    )
    return files.some((file) => file?.isBlockDevice() === true && devices.has(deviceNumber(file.rdev)))
  }
  const areUsers = await Promise.all(
    workloads.map(async (workload) => (await Promise.all([...workload.volumePaths.map(isListed), isHotplugged(workload)])).includes(true)),
  )
  return workloads.filter((_, index) => areUsers[index])
}
