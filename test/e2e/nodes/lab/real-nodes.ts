/** Real nodes in two rooms, with a real control plane outside both. */
import { join } from 'node:path'
import { type ControlPlane, startControlPlane } from '../../cluster/control-plane/start.ts'
import type { Print } from '../../pod/image/run.ts'
import { until } from '../../../support/timing.ts'
import { LAUNCHER_IMAGE, LAUNCHER_ROOT } from '../build/images.ts'
import { type Controllers, runControllers } from '../piraeus/controllers.ts'
import { HAS_TIE_BREAKER, NAMESPACE, PIRAEUS } from '../piraeus/piraeus-folder.ts'
import { makeBackingDisks, openReplicaRecords } from '../piraeus/replica-records.ts'
import { publishEndpoint } from '../piraeus/service.ts'
import { makeSharedDisks, type SharedDisk, VMS } from '../vm/disks.ts'
import { type GuestRun, openRecords } from '../vm/records.ts'
import { type Machine, makeMachine } from './machines.ts'
import { API_NAME, API_PORT, layNetwork, nodePlaces } from './network.ts'
import { openWorkstation, type Workstation } from './workstation.ts'

export interface Lab {
  readonly cluster: ControlPlane
  readonly workstation: Workstation
  readonly print: Print
  readonly machines: readonly Machine[]
  readonly machine: (name: string) => Machine
  /** With DRBD: what the volumes are filled with, and LINSTOR's controllers. */
  readonly piraeus: { readonly images: readonly SharedDisk[]; readonly controllers: Controllers } | undefined
  /** With DRBD: judges the replicas of another node from now on. */
  readonly replaceReplicas: (lost: string, rebuilt: string) => void
  readonly runs: () => readonly GuestRun[]
  readonly takeDamage: () => readonly string[]
  /** Waits and prints its progress. @param knownWaitMs a wait by design, which does not count against the limit. @returns how long it took, in ms */
  readonly until: (what: string, isDone: () => boolean | Promise<boolean>, knownWaitMs?: number) => Promise<number>
  readonly stop: () => Promise<void>
}

const MAX_WAIT_MS = 240_000
const KUBEVIRT = {
  configuration: {
    developerConfiguration: { useEmulation: true, featureGates: ['HotplugVolumes'] },
    // The handlers have no certificates for each other.
    migrations: { disableTLS: true },
  },
  controllerFlags: [`--launcher-image=${LAUNCHER_IMAGE}`],
}

async function waitFor(print: Print, what: string, isDone: () => boolean | Promise<boolean>, knownWaitMs = 0): Promise<number> {
  const startedMs = performance.now()
  const progress = setInterval(() => print(`  still waiting until ${what}`), 30_000)
  await until(what, knownWaitMs + MAX_WAIT_MS, isDone, 1_000).finally(() => clearInterval(progress))
  const tookMs = performance.now() - startedMs
  if (tookMs > 1_000) print(`  after ${Math.round(tookMs / 1_000)} s: ${what}`)
  return tookMs
}

export async function startLab(systemDisk: string, nodesPerRoom: number, print: Print): Promise<Lab> {
  const places = HAS_TIE_BREAKER ? nodePlaces(2).filter(({ name }) => name !== 'a2') : nodePlaces(nodesPerRoom)
  await layNetwork(places)
  const cluster = await startControlPlane({
    // A node has one thread for all its disks, so one flush to a busy disk of this host would stall it for seconds.
    parentDirectory: '/dev/shm',
    port: API_PORT,
    kubevirt: LAUNCHER_ROOT !== '' && KUBEVIRT,
    flags: { apiServer: ['--bind-address=0.0.0.0', '--kubelet-preferred-address-types=InternalIP'] },
  })
  // That DaemonSet is for simulated nodes.
  if (cluster.kubevirt) await cluster.kubectl('--namespace=kubevirt', 'delete', 'ds/virt-handler')
  const { keeper } = cluster
  const kubeconfigFile = cluster.kubeconfigWith(cluster.adminToken, `https://${API_NAME}`)
  const sharedDisks = await makeSharedDisks(join(keeper.directory, 'storage'))
  const stopping = new AbortController()
  const options = { keeper, places, systemDisk, sharedDisks, kubeconfigFile, stopped: stopping.signal }
  const ownDisks = new Map(PIRAEUS ? places.map(({ name }) => [name, makeBackingDisks(join(keeper.directory, name), sharedDisks)]) : [])
  const machines = await Promise.all(
    places.map((node) => makeMachine({ ...options, sharedDisks: ownDisks.get(node.name) ?? sharedDisks }, node)),
  )
  for (const machine of machines) machine.powerOn()
  if (PIRAEUS) {
    await cluster.kubectl('create', 'namespace', NAMESPACE)
    await publishEndpoint(cluster, machines, stopping.signal)
  }
  const replicas = ['a1', 'b1'].flatMap((name) => ownDisks.get(name) ?? [])
  const replicated = PIRAEUS ? VMS.map((vm) => openReplicaRecords(replicas.filter((disk) => disk.vm === vm))) : []
  const disks = PIRAEUS ? replicated : sharedDisks.map(openRecords)
  const doubleMounts: string[] = []
  const polling = setInterval(() => {
    const mounting = machines.filter((machine) => machine.hasMounted()).map(({ name }) => name)
    // A fenced node may keep its mount of a DRBD device, which fails all I/O.
    if (mounting.length > 1 && !PIRAEUS) doubleMounts[0] = `the file system was mounted on ${mounting.join(' and ')} at once`
    for (const disk of disks) disk.poll(performance.now())
  }, 50)
  return {
    cluster,
    workstation: await openWorkstation(cluster),
    print,
    machines,
    machine: (name) => machines.find((one) => one.name === name) as Machine,
    piraeus: PIRAEUS ? { images: sharedDisks, controllers: runControllers(cluster, machines, stopping.signal) } : undefined,
    replaceReplicas: (lost, rebuilt) => {
      for (const [index, records] of replicated.entries()) {
        const [from, to] = [lost, rebuilt].map((name) => ownDisks.get(name)?.[index])
        if (from && to) records.replace(from, to)
      }
    },
    runs: () => disks.flatMap((disk) => disk.runs()),
    takeDamage: () => [...disks.flatMap((disk) => disk.takeDamage()), ...doubleMounts.splice(0)],
    until: (what, isDone, knownWaitMs) => waitFor(print, what, isDone, knownWaitMs),
    stop: async () => {
      stopping.abort()
      await cluster.stop().finally(() => clearInterval(polling))
      for (const disk of disks) disk.close()
    },
  }
}
