/** What the real nodes need from this host. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { needed } from '../pod/requirements.ts'

/** Program to Debian package. */
const PACKAGES = {
  'linux.uml': 'user-mode-linux',
  'qemu-system-x86_64': 'qemu-system-x86',
  'mkfs.ext4': 'e2fsprogs',
  as: 'binutils',
  ethtool: 'ethtool',
  ip: 'iproute2',
  mmdebstrap: 'mmdebstrap',
  nft: 'nftables',
  openssl: 'openssl',
}
const MEMORY_BYTES = 5 * 1024 ** 3

export const missingNodePackages = (): readonly string[] =>
  Object.entries(PACKAGES).flatMap(([program, name]) => (spawnSync('/bin/sh', ['-c', `command -v ${program}`]).status === 0 ? [] : [name]))

/** Boots the kernel into one program. That fails where ptrace is forbidden, and on processors with more registers than it knows. */
function bootFailure(): string | undefined {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-boot-'))
  const args = `mem=64M rootfstype=hostfs ro quiet con=null con0=null,fd:1 uml_dir=${folder} init=/bin/true`.split(' ')
  const { stdout } = spawnSync('setsid', ['--wait', 'sh', '-c', 'ulimit -c 0; timeout -s KILL 60 linux.uml "$@" 2>&1', 'sh', ...args], {
    encoding: 'utf8',
    env: { ...process.env, TMPDIR: '/dev/shm' },
  })
  rmSync(folder, { recursive: true })
  return stdout.includes('exitcode=0x00000000') ? undefined : `User Mode Linux does not boot on this host:\n${stdout.slice(-2_000)}`
}

/** Why the nodes cannot run here and what to do, or undefined if they can. */
export function missing(): string | undefined {
  const packages = missingNodePackages()
  if (packages.length > 0) return `programs are missing: apt-get install --no-install-recommends ${packages.join(' ')}`
  const { blocks, bsize } = statfsSync('/dev/shm')
  if (blocks * bsize < MEMORY_BYTES)
    return 'the memory and disks of the nodes need 5 GB in /dev/shm: mount -o remount,exec,size=10G /dev/shm'
  return needed() ?? bootFailure()
}
