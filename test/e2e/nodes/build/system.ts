/** The system disk of a node: Debian with systemd, containerd and runc, the kubelet, and the container images. */
import { cpSync, mkdirSync, readdirSync, realpathSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { kubeletProgram } from '../../cluster/build/programs.ts'
import { podImage } from '../../pod/image/image.ts'
import { imageHash } from '../../pod/image/inputs.ts'
import { type Print, run } from '../../pod/image/run.ts'
import { PIRAEUS, PIRAEUS_IMAGE, PIRAEUS_MODULES, PIRAEUS_ROOT } from '../piraeus/piraeus-folder.ts'
import { cached, inWorkFolder } from './cached.ts'
import { debianArchive } from './debian.ts'
import { AGENT_IMAGE, importImage, LAUNCHER_IMAGE, LAUNCHER_ROOT, RUN_VM, VM_IMAGE, vmImage } from './images.ts'
import { PREVIOUS_CHECKOUT, previousImage, previousVersion } from './previous-release.ts'

const MODULES = '/usr/lib/uml/modules'
const OWN_FILES = join(import.meta.dirname, '../root')
const ENABLED = ['node-setup.service', 'shell.socket', 'kubelet.service']
/** The sleep targets are masked as on any node of roomfence. The others only slow down the boot. */
const MASKED = `sleep.target suspend.target hibernate.target hybrid-sleep.target suspend-then-hibernate.target
  timers.target getty.target e2scrub_reap.service ldconfig.service modprobe@.service systemd-binfmt.service
  systemd-journal-catalog-update.service systemd-random-seed.service systemd-sysusers.service`.split(/\s+/)

export async function systemDisk(print: Print): Promise<string> {
  const debian = await debianArchive(print)
  const kubelet = kubeletProgram()
  const [kernel = ''] = readdirSync(MODULES)
  const files = [import.meta.dirname, OWN_FILES, RUN_VM, ...(PIRAEUS ? [PIRAEUS_MODULES] : [])]
  const parts = { files, texts: [debian, kubelet, kernel, imageHash(), LAUNCHER_ROOT, PIRAEUS, PREVIOUS_CHECKOUT] }
  const folder = await cached('system', parts, print, (to) =>
    inWorkFolder(async (work) => {
      const system = join(work, 'system')
      mkdirSync(system)
      await run('tar', ['--extract', '--file', debian, '--directory', system])
      await run('chmod', ['755', system])
      await importImage(system, AGENT_IMAGE, await podImage(), work)
      await importImage(system, VM_IMAGE, await vmImage(join(work, 'vm')), work)
      if (PREVIOUS_CHECKOUT) await importImage(system, AGENT_IMAGE.replace(/[^:]+$/, previousVersion()), await previousImage(), work)
      if (LAUNCHER_ROOT) await importImage(system, LAUNCHER_IMAGE, { rootfs: LAUNCHER_ROOT, config: {} }, work)
      await run('cp', ['--archive', MODULES, join(system, 'usr/lib')])
      if (PIRAEUS) {
        await importImage(system, PIRAEUS_IMAGE, { rootfs: PIRAEUS_ROOT, config: {} }, work)
        cpSync(PIRAEUS_MODULES, join(system, 'usr/lib/modules', kernel, 'updates'), { recursive: true })
      }
      await run('chroot', [system, 'depmod', kernel])
      cpSync(OWN_FILES, system, { recursive: true })
      cpSync(realpathSync(kubelet), join(system, 'usr/local/bin/kubelet'))
      // mmdebstrap copied these from this host.
      for (const file of ['etc/hostname', 'etc/resolv.conf']) rmSync(join(system, file), { force: true })
      await run('touch', [join(system, 'etc/resolv.conf')])
      await run('chroot', [system, 'systemctl', 'enable', ...ENABLED])
      await run('chroot', [system, 'systemctl', 'mask', ...MASKED])
      await run('mkfs.ext4', ['-q', '-d', system, join(to, 'disk'), '6G'])
    }),
  )
  return join(folder, 'disk')
}
