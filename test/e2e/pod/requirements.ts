/** What the tests of the pod need of a machine, and what to do where it lacks some. */
import { spawnSync } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { join } from 'node:path'

/** Program to Debian package. */
const packages: Readonly<Record<string, string>> = {
  buildah: 'buildah',
  debootstrap: 'debootstrap',
  flock: 'util-linux',
  runc: 'runc',
  strace: 'strace',
  unshare: 'util-linux',
}

const isOnPath = (program: string): boolean =>
  [...(process.env['PATH'] ?? '').split(':'), '/usr/sbin', '/sbin'].some((folder) => {
    try {
      accessSync(join(folder, program), constants.X_OK)
      return true
    } catch {
      return false
    }
  })

/** The packages that are not installed. */
export const missingPackages = (): readonly string[] => [
  ...new Set(Object.entries(packages).flatMap(([program, name]) => (isOnPath(program) ? [] : [name]))),
]

/** Root in a container may lack that right. */
const mayMount = (): boolean => spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'none', '/mnt']).status === 0

/** Why pods cannot be run here; undefined: they can. */
export function needed(): string | undefined {
  if (process.getuid?.() !== 0) return 'the tests of the pod make containers, cgroups and mounts: run them as root'
  const missing = missingPackages()
  if (missing.length > 0)
    return `the tests of the pod need more of this machine: apt-get install --no-install-recommends ${missing.join(' ')}`
  return mayMount() ? undefined : 'the tests of the pod make mounts, and this machine forbids that even to root'
}
