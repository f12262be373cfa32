/** The machine under a simulated kubelet (src/testbed/stand-ins/cluster/node): its power, its network, and the processes that it really runs. */
import { randomUUID } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeHost } from '../../../../src/testbed/stand-ins/cluster/node/node-host.ts'
import { type PersistentVolume, readAll, type View } from '../../../../src/testbed/stand-ins/cluster/objects.ts'
import { sleep, stretched } from '../../../support/timing.ts'
import type { PodProcesses, ProcessState } from './pod-processes.ts'

export type Power = 'on' | 'off' | 'partitioned'

/** Milliseconds, before the time factor. */
export interface HostTimes {
  /** From SIGTERM to the end of a pod's processes. */
  readonly podStopMs: number
  /** A guest's own shutdown, before that. */
  readonly vmShutdownMs: number
}
export const defaultHostTimes: HostTimes = { podStopMs: 1_000, vmShutdownMs: 2_000 }

type PodToStart = Parameters<NodeHost['startPod']>[0]

export interface RunningPod {
  readonly namespace: string
  readonly name: string
  /** Undefined for what is no virtual machine, and for the target of a migration. */
  readonly vm: PodToStart['vm']
  readonly processes: ProcessState
}

/** What stands under the volumes of virtual machines. Without it each can always be written. */
export interface HostVolumes {
  /** Rejects with what forbids the node to write it. */
  readonly open: (node: string, podUid: string, volume: string) => Promise<void>
  readonly close: (podUid: string) => void
  /** False if the pod's writes stall or fail. */
  readonly canWrite: (podUid: string) => boolean
}

export interface FakeHost extends NodeHost {
  /** The node's disk: `kubelet/`, `boot_id`, and whatever the test keeps there (an agent's configuration and state). */
  readonly directory: string
  readonly kubeletDirectory: string
  /** As /proc/sys/kernel/random/boot_id; rewritten at every power-on. */
  readonly bootIdFile: string
  power(): Power
  /** @returns false if that changes nothing: a node that is off cannot be partitioned */
  setPower(to: Power): boolean
  /** What runs, by uid. */
  pods(): ReadonlyMap<string, RunningPod>
  /** A power cut: everything at once, while the disk stays. */
  killAll(): Promise<void>
}

export interface HostPlace {
  readonly name: string
  readonly room: string
  readonly directory: string
  readonly view: View
  readonly processes: PodProcesses
  readonly times: HostTimes
  readonly hostVolumes: HostVolumes | undefined
  /** Somebody else killed a pod's processes: an agent that contains this node, or the test. */
  readonly onPodDied: () => void
}

export const createFakeHost = ({ name, room, directory, view, processes, times, hostVolumes, onPodDied }: HostPlace): FakeHost => {
  const kubeletDirectory = join(directory, 'kubelet')
  const bootIdFile = join(directory, 'boot_id')
  mkdirSync(join(kubeletDirectory, 'pods'), { recursive: true })
  const running = new Map<string, PodToStart>()
  let power: Power = 'off'
  let bootId = ''
  const volumesOf = ({ volumes }: PodToStart): readonly PersistentVolume[] =>
    readAll(view, 'persistentvolumes').filter(({ spec }) => spec.csi !== undefined && volumes.includes(spec.csi.volumeHandle))

  const stateOf = (uid: string): ProcessState => {
    const state = processes.state(uid)
    return state === 'running' && hostVolumes?.canWrite(uid) === false ? 'paused' : state
  }

  return {
    name,
    room,
    directory,
    kubeletDirectory,
    bootIdFile,
    get bootId() {
      return bootId
    },
    isPowered: () => power !== 'off',
    reachesApi: () => power === 'on',
    power: () => power,
    setPower: (to) => {
      if (power === to || (power === 'off' && to === 'partitioned')) return false
      if (power === 'off') {
        bootId = randomUUID()
        writeFileSync(bootIdFile, `${bootId}\n`)
      }
      power = to
      return true
    },
    startPod: async (pod) => {
      const { uid } = pod
      const [volume] = pod.volumes
      if (hostVolumes && pod.vm && volume !== undefined) {
        const boot = bootId
        await hostVolumes.open(name, uid, volume)
        if (power === 'off' || bootId !== boot) throw new Error(`${name} lost its power`)
      }
      running.set(uid, pod)
      // one without a volume has nothing to write, and so no process
      if (pod.volumes.length > 0)
        processes.start(kubeletDirectory, uid, volumesOf(pod), () => {
          running.delete(uid)
          hostVolumes?.close(uid)
          onPodDied()
        })
    },
    stopPod: async (uid) => {
      const boot = bootId
      await sleep(stretched((running.get(uid)?.vm === undefined ? 0 : times.vmShutdownMs) + times.podStopMs))
      if (power === 'off' || bootId !== boot) return
      await processes.end(kubeletDirectory, uid)
      running.delete(uid)
      hostVolumes?.close(uid)
    },
    runningPods: () => new Set(running.keys()),
    pods: () =>
      new Map(
        [...running].map(([uid, { namespace, name: podName, vm, volumes }]) => [
          uid,
          { namespace, name: podName, vm, processes: volumes.length === 0 ? 'running' : stateOf(uid) },
        ]),
      ),
    killAll: async () => {
      const uids = [...running.keys()]
      running.clear()
      await Promise.all(uids.map(async (uid) => processes.end(kubeletDirectory, uid, true)))
    },
  }
}
