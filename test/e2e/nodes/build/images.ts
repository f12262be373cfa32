/** The container images of a node. They are unpacked on this host, because that takes minutes inside a node. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PodImage } from '../../pod/image/image.ts'
import { run } from '../../pod/image/run.ts'

const { version } = JSON.parse(readFileSync(new URL('../../../../package.json', import.meta.url), 'utf8')) as { version: string }

/** As docs/install.md names it. */
export const AGENT_IMAGE = `registry.example.com/roomfence:${version}`
/** Its default command sleeps, so it also serves as the sandbox image. */
export const VM_IMAGE = 'registry.example.com/vm:1'
export const LAUNCHER_IMAGE = 'registry.example.com/virt-launcher:1'
/** The root file system of an image with KubeVirt's node programs (docs/develop/real-nodes.md). */
export const LAUNCHER_ROOT = process.env['ROOMFENCE_VIRT_LAUNCHER'] ?? ''
export const RUN_VM = join(import.meta.dirname, '../vm/run-vm')

const PROGRAMS = ['/usr/bin/qemu-system-x86_64', '/bin/sh', '/bin/sleep']
const QEMU_FILES = ['/usr/lib/x86_64-linux-gnu/qemu', '/usr/share/seabios', '/usr/share/qemu/kvmvapic.bin']

/** This host's QEMU with its libraries and firmware. */
export async function vmImage(rootfs: string): Promise<PodImage> {
  const libraries = new Set((await run('ldd', PROGRAMS)).match(/\/\S+(?= \(0x)/g))
  mkdirSync(rootfs)
  await run('cp', ['--parents', '--recursive', '--dereference', ...PROGRAMS, ...libraries, ...QEMU_FILES, rootfs])
  cpSync(RUN_VM, join(rootfs, 'run-vm'))
  return { rootfs, config: { Entrypoint: ['/bin/sleep', 'infinity'] } }
}

const IMPORT = `mount --bind /dev "$1/dev"; mount -t proc proc "$1/proc"; mount -t tmpfs tmpfs "$1/run"
chroot "$1" containerd --log-level error &
until [ -S "$1/run/containerd/containerd.sock" ]; do kill -0 $!; sleep 0.1; done
tar --create --directory "$2" layer.tar config.json manifest.json | chroot "$1" ctr --namespace k8s.io images import -
kill $!; wait`

/** Runs the node's own containerd for a moment, in namespaces that end with it. */
export async function importImage(system: string, name: string, { rootfs, config }: PodImage, work: string): Promise<void> {
  const layer = join(work, 'layer.tar')
  await run('tar', ['--create', '--xattrs', '--numeric-owner', '--file', layer, '--directory', rootfs, '.'])
  const digest = `sha256:${(await run('openssl', ['sha256', '-r', layer])).slice(0, 64)}`
  const image = { architecture: 'amd64', os: 'linux', config, rootfs: { type: 'layers', diff_ids: [digest] } }
  writeFileSync(join(work, 'config.json'), JSON.stringify(image))
  writeFileSync(join(work, 'manifest.json'), JSON.stringify([{ Config: 'config.json', RepoTags: [name], Layers: ['layer.tar'] }]))
  await run('unshare', ['--mount', '--net', '--pid', '--kill-child', 'sh', '-ec', IMPORT, 'sh', system, work])
}
