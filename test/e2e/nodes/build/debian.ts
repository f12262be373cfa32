/** Debian's part of a node's root file system. It is slow to make and rarely changes, so it is cached separately. */
import { join } from 'node:path'
import { machineSources } from '../../pod/image/machine.ts'
import { type Print, run } from '../../pod/image/run.ts'
import { cached, inWorkFolder } from './cached.ts'

const SUITE = 'bookworm'
const PACKAGES = 'systemd,systemd-sysv,dbus,kmod,iproute2,procps,e2fsprogs,containerd,runc,containernetworking-plugins'

/** @returns a tar archive */
export async function debianArchive(print: Print): Promise<string> {
  const folder = await cached('debian', { files: [], texts: [SUITE, PACKAGES] }, print, (to) =>
    inWorkFolder(async (work) => {
      print(`debian: running mmdebstrap for ${SUITE}`)
      const options = ['--variant=essential', `--include=${PACKAGES}`, '--hook-dir=/usr/share/mmdebstrap/hooks/merged-usr']
      await run('unshare', ['--mount', 'mmdebstrap', ...options, SUITE, work, machineSources(SUITE).debian])
      await run('tar', ['--create', '--file', join(to, 'system.tar'), '--directory', work, '.'])
    }),
  )
  return join(folder, 'system.tar')
}
