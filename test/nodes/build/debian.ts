/** Debian's part of a node's root file system. It is slow to make and rarely changes, so it is cached separately. */
import { join } from 'node:path'
import { machineSources } from '../../pod/image/machine.ts'
import { type Print, run } from '../../pod/image/run.ts'
import { cached, inWorkFolder } from './cached.ts'

const SUITE = 'bookworm'
const PACKAGES = 'systemd,systemd-sysv,dbus,kmod,iproute2,procps,containerd,runc,containernetworking-plugins'

/** @returns a tar archive */
export async function debianArchive(print: Print): Promise<string> {
  const folder = await cached('debian', { files: [], texts: [SUITE, PACKAGES] }, print, (to) =>
    inWorkFolder(async (work) => {
      print(`debian: running debootstrap for ${SUITE}`)
      const args = ['--variant=minbase', `--include=${PACKAGES}`, SUITE, work, machineSources(SUITE).debian]
      await run('unshare', ['--mount', 'debootstrap', ...args])
      await run('tar', ['--create', '--file', join(to, 'system.tar'), '--exclude=*.deb', '--directory', work, '.'])
    }),
  )
  return join(folder, 'system.tar')
}
