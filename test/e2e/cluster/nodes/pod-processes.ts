/**
 * The part of a pod that can write shared storage, for real: a process group, and the kubelet's directory by which an agent
 * finds it without the API server (`pods/<uid>/volumeDevices/kubernetes.io~csi/<volume>`, and `pgid`, a decimal number).
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PersistentVolume } from '../../../../src/testbed/stand-ins/cluster/objects.ts'
import { groupStates, type ProcessKeeper, type Program } from '../processes.ts'
import { isFrozen, type NodeCgroup } from '../../pod/cgroups.ts'
import { OWN_POD_UID } from '../../../support/own-pod.ts'

/** Where the kernel has the pod's processes: `paused` when all are stopped (SIGSTOP) or their cgroup is frozen, `gone` when none is left. */
export type ProcessState = 'running' | 'paused' | 'gone'

export interface PodProcesses {
  /** `onDeath` is called if the processes exit without a call of `end`. */
  start(kubeletDirectory: string, podUid: string, volumes: readonly PersistentVolume[], onDeath: () => void): void
  /** SIGKILL; then the directory goes unless `keepsDirectory`, as after a power cut. */
  end(kubeletDirectory: string, podUid: string, keepsDirectory?: boolean): Promise<void>
  state(podUid: string): ProcessState
}

const podDirectory = (kubeletDirectory: string, podUid: string): string => join(kubeletDirectory, 'pods', podUid)

/** @param cgroup where agents run in containers, which see no process groups of others */
export const podProcesses = (keeper: ProcessKeeper, cgroup?: NodeCgroup): PodProcesses => {
  const groups = new Map<string, Program>()
  return {
    start: (kubeletDirectory, podUid, volumes, onDeath) => {
      const directory = podDirectory(kubeletDirectory, podUid)
      for (const { metadata, spec } of volumes) {
        const parent = join(directory, spec.volumeMode === 'Block' ? 'volumeDevices' : 'volumes', 'kubernetes.io~csi')
        mkdirSync(parent, { recursive: true })
        if (spec.volumeMode === 'Block') writeFileSync(join(parent, metadata.name), '')
        else mkdirSync(join(parent, metadata.name, 'mount'), { recursive: true })
      }
      // two processes, so that pausing only the first would be seen
      const enter = cgroup === undefined ? '' : `echo $$ > ${cgroup.workloadFolder(podUid)}/cgroup.procs && `
      const args = ['-c', `${enter}{ sleep infinity & wait; }`]
      const program = keeper.start({ name: `pod-${podUid}`, command: 'sh', args, logFile: null })
      groups.set(podUid, program)
      writeFileSync(join(directory, 'pgid'), `${program.pid}\n`)
      void program.ended.then(async () => {
        if (groups.get(podUid) !== program) return
        groups.delete(podUid)
        await program.kill()
        rmSync(join(directory, 'pgid'), { force: true })
        onDeath()
      })
    },
    end: async (kubeletDirectory, podUid, keepsDirectory = false) => {
      const program = groups.get(podUid)
      groups.delete(podUid)
      await program?.kill()
      await cgroup?.remove(podUid)
      const directory = podDirectory(kubeletDirectory, podUid)
      // the number may be another group's from now on
      rmSync(keepsDirectory ? join(directory, 'pgid') : directory, { recursive: true, force: true })
    },
    state: (podUid) => {
      const program = groups.get(podUid)
      const states = program === undefined ? [] : groupStates(program.pid)
      if (states.length === 0) return 'gone'
      const isPaused = cgroup === undefined ? states.every((state) => state === 'T') : isFrozen(cgroup.workloadFolder(podUid))
      return isPaused ? 'paused' : 'running'
    },
  }
}

/** kubelet's housekeeping after a boot: directories of pods it does not know. */
export const removeDirectoriesExcept = (kubeletDirectory: string, podUids: ReadonlySet<string>): void => {
  for (const podUid of readdirSync(join(kubeletDirectory, 'pods')))
    if (!podUids.has(podUid) && podUid !== OWN_POD_UID) rmSync(podDirectory(kubeletDirectory, podUid), { recursive: true, force: true })
}
