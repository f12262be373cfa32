/** The guests that give each node a real DRBD: their image, their network and their backing disks. driver.sh switches them on and off. */
import { execFile, spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { monotonicMs } from '../../../src/testbed/stand-ins/storage/replica.ts'
import { stretched } from '../../support/timing.ts'
import { CPUS } from '../nodes/lab/machines.ts'
import { run } from '../pod/image/run.ts'
import { type Disks, stampsOf } from './judge.ts'
import { addressOf, BLOCK_BYTES, BLOCKS, gatewayOf, indexOf, type NodeName, NODES, type Volume, VOLUMES } from './layout.ts'

const PACKAGES = { 'linux.uml': 'user-mode-linux', busybox: 'busybox-static', gcc: 'gcc', ip: 'iproute2', nft: 'nftables' }
const DRBD_MODULES = ['handshake.ko', 'drbd.ko', 'drbd_transport_tcp.ko']
const DRBD_PROGRAMS = ['drbdadm', 'drbdsetup', 'drbdmeta']
const KERNEL_MODULES = ['lib/lru_cache.ko', 'lib/crc-ccitt.ko', 'net/ipv6/ipv6.ko', 'net/tls/tls.ko']
const UML_MODULES = '/usr/lib/uml/modules'
const APPLETS = ['sh', 'cat', 'hostname', 'insmod', 'ip', 'mount']
/** Each packet costs a guest several system calls, so a block must fit into one. */
const MTU = 9000
const DATA_BYTES = BLOCKS * BLOCK_BYTES
const METADATA_BYTES = 40 * 1024

const pathOf = (program: string): string => spawnSync('/bin/sh', ['-c', `command -v ${program}`], { encoding: 'utf8' }).stdout.trim()

/** Why the guests cannot run here and what to do, or undefined if they can. */
export function missingForGuests(drbd: string): string | undefined {
  const packages = Object.entries(PACKAGES).flatMap(([program, name]) => (pathOf(program) === '' ? [name] : []))
  if (packages.length > 0) return `programs are missing: apt-get install --no-install-recommends ${packages.join(' ')}`
  const files = [...DRBD_MODULES, ...DRBD_PROGRAMS].filter((file) => !existsSync(join(drbd, file)))
  if (files.length > 0) return `${drbd} lacks ${files.join(', ')}: see docs/develop/real-nodes.md`
  return process.getuid?.() === 0 ? undefined : 'it needs root'
}

const macOf = (node: string): string => `02:00:00:00:00:${node}`

/** This host routes between the guests. Their addresses are always resolved, so that a guest without power is silent. */
export async function layGuestNetwork(): Promise<void> {
  const lines = NODES.flatMap((node) => [
    `tuntap add ${node} mode tap`,
    `link set ${node} mtu ${MTU} up`,
    `address add ${gatewayOf(node)}/24 dev ${node}`,
    `neighbour add ${addressOf(node)} lladdr ${macOf(node)} dev ${node}`,
  ])
  for (const line of ['link set lo up', ...lines]) await run('ip', line.split(' '))
  writeFileSync('/proc/sys/net/ipv4/ip_forward', '1')
}

function install(root: string, program: string, name = basename(program)): void {
  copyFileSync(program, join(root, 'bin', name))
  for (const library of spawnSync('ldd', [program], { encoding: 'utf8' }).stdout.match(/\/\S+/g) ?? []) {
    mkdirSync(join(root, dirname(library)), { recursive: true })
    copyFileSync(library, join(root, library))
  }
}

export interface GuestImage {
  readonly initrd: string
  /** guest/remote.c */
  readonly remote: string
  /** guest/preload.c */
  readonly preload: string
  /** A backing disk that replaces a failed one. */
  readonly blankDisk: Buffer
  /** A backing disk of a new volume. All have the same data generation, so there is no initial sync. */
  readonly firstDisk: Buffer
}

/** @param drbd the folder with DRBD's modules and programs */
export async function buildGuestImage(drbd: string, directory: string): Promise<GuestImage> {
  const root = join(directory, 'root')
  for (const folder of ['bin', 'dev', 'proc', 'sys', 'modules', 'run', 'var/lock', 'var/lib/drbd', 'var/run/drbd'])
    mkdirSync(join(root, folder), { recursive: true })
  const remote = join(root, 'bin/remote')
  await run('gcc', ['-O1', '-static', '-pthread', '-o', remote, join(import.meta.dirname, 'guest/remote.c')])
  const preload = join(directory, 'preload.so')
  await run('gcc', ['-O1', '-shared', '-fPIC', '-Wl,-z,now', '-o', preload, join(import.meta.dirname, 'guest/preload.c')])
  copyFileSync(join(import.meta.dirname, 'guest/init'), join(root, 'init'))
  for (const program of [pathOf('busybox'), ...DRBD_PROGRAMS.map((name) => join(drbd, name))]) install(root, program)
  install(root, join(drbd, existsSync(join(drbd, 'agent-drbdsetup')) ? 'agent-drbdsetup' : 'drbdsetup'), 'agent-drbdsetup')
  for (const applet of APPLETS) symlinkSync('busybox', join(root, 'bin', applet))
  const kernel = join(UML_MODULES, readdirSync(UML_MODULES)[0] ?? '', 'kernel')
  const modules = [...KERNEL_MODULES.map((file) => join(kernel, file)), ...DRBD_MODULES.map((file) => join(drbd, file))]
  for (const [index, file] of modules.entries()) copyFileSync(file, join(root, 'modules', `${index}-${basename(file)}`))
  copyFileSync(join(kernel, 'drivers/block/brd.ko'), join(root, 'brd.ko'))
  const initrd = join(directory, 'initrd')
  await run('sh', ['-c', 'cd "$0" && find . | busybox cpio -o -H newc >"$1"', root, initrd])

  const disk = join(directory, 'disk')
  const drbdmeta = async (...words: string[]): Promise<Buffer> =>
    run(join(drbd, 'drbdmeta'), ['--force', '-', 'v09', disk, 'internal', ...words]).then(() => readFileSync(disk))
  writeFileSync(disk, Buffer.alloc(DATA_BYTES + METADATA_BYTES))
  const blankDisk = await drbdmeta('create-md', '7')
  return { initrd, remote, preload, blankDisk, firstDisk: await drbdmeta('set-gi', '1111111111111110:0:0:0:1:1', '--node-id=0') }
}

const volumesOn = (node: NodeName): readonly Volume[] => VOLUMES.filter(({ replicas }) => replicas.includes(node))

/** The backing disk's name in the guest. */
export const deviceOf = (node: NodeName, volume: Volume): string => `/dev/ubd${'abcdefghijklmnop'[volumesOn(node).indexOf(volume)]}`

export class Guests {
  readonly #image: GuestImage
  readonly #directory: string

  /** Prepares the guests of a new site. */
  constructor(image: GuestImage, directory: string, idleVolumes: number) {
    this.#image = image
    this.#directory = directory
    process.env['TORTURE_SITE'] = directory
    for (const node of NODES) {
      const folder = join(directory, node)
      mkdirSync(folder, { recursive: true })
      for (const volume of volumesOn(node)) writeFileSync(this.#fileOf(node, volume), image.firstDisk)
      const kernelArguments = [
        `mem=${256 + 6 * idleVolumes}M initrd=${image.initrd} uml_dir=${folder} con=null con0=null,fd:1 loglevel=7 printk.time=1 noreboot`,
        `vec0:transport=tap,ifname=${node},gro=0,mtu=${MTU},mac=${macOf(node)} node=${node} address=${addressOf(node)} gateway=${gatewayOf(node)}`,
        ...volumesOn(node).map((volume, index) => `ubd${index}c=${this.#fileOf(node, volume)}`),
      ]
      const variables = {
        remote: image.remote,
        preload: image.preload,
        address: addressOf(node),
        cpu: CPUS[indexOf(node) % CPUS.length],
        kernel_arguments: kernelArguments.join(' '),
      }
      const lines = Object.entries(variables).map(([name, value]) => `${name}='${value}'\n`)
      writeFileSync(join(folder, 'guest.env'), lines.join(''))
    }
  }

  /** Runs a shell script in a guest. @throws with its error output if it fails */
  shell(node: NodeName, script: string, signal: AbortSignal): Promise<string> {
    const limits = { signal, timeout: Math.round(stretched(30_000)), killSignal: 'SIGKILL' } as const
    return new Promise((resolve, reject) => {
      execFile(this.#image.remote, [addressOf(node), 'sh', '-ec', script], limits, (error, stdout, stderr) =>
        error ? reject(new Error(stderr.trim() || 'it did not end')) : resolve(stdout),
      )
    })
  }

  /** Reads below DRBD, also from nodes that are off. */
  disksOf(volume: Volume): Disks {
    const beganAtMs = monotonicMs()
    const read = (node: NodeName) => [node, stampsOf(readFileSync(this.#fileOf(node, volume)).subarray(0, DATA_BYTES))] as const
    return { beganAtMs, stamps: new Map(volume.replicas.map(read)) }
  }

  /** DRBD must have detached the disk. */
  wipe(node: NodeName, volume: Volume): void {
    writeFileSync(this.#fileOf(node, volume), this.#image.blankDisk, { flag: 'r+' })
  }

  #fileOf(node: NodeName, { name }: Volume): string {
    return join(this.#directory, node, `${name}.disk`)
  }
}
