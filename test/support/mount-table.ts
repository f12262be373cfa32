/** A stand-in for the kernel's mount table, for tests that do not run as root. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { KernelFiles } from '../../src/domain/containment/open-volumes.ts'

/** Gives the pod an NFS volume named `data`. */
export function mountNfs(folder: string, podDirectory: string): KernelFiles {
  const path = join(podDirectory, 'volumes/kubernetes.io~nfs/data')
  mkdirSync(path, { recursive: true })
  const mountinfo = join(folder, 'mountinfo')
  writeFileSync(mountinfo, `91 90 0:50 / ${path} rw - nfs4 nas:/ rw\n`)
  return { mountinfo, sysfs: join(folder, 'sys') }
}
