/**
 * Nodes on a real control plane whose kubelet, virt-handler and CSI attacher are the demo's (src/testbed/stand-ins/cluster/node), in the test's own process.
 * Their power can be cut and their network parted by room or by node.
 */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { CSI_DRIVER } from '../../../../src/testbed/stand-ins/cluster/fixtures.ts'
import {
  type AttacherTimes,
  defaultAttacherTimes,
  startExternalAttacher,
} from '../../../../src/testbed/stand-ins/cluster/node/external-attacher.ts'
import { type Kubelet, startKubelet } from '../../../../src/testbed/stand-ins/cluster/node/kubelet.ts'
import { defaultNodeTimes, type NodeTimes } from '../../../../src/testbed/stand-ins/cluster/node/node-api.ts'
import { isReady, readAll } from '../../../../src/testbed/stand-ins/cluster/objects.ts'
import { systemClock } from '../../../../src/testbed/stand-ins/cluster/work-queue.ts'
import { type ApiClient, isApiError } from '../../../support/api-client.ts'
import { stretched, until } from '../../../support/timing.ts'
import type { LabPlaces } from '../../pod/lab.ts'
import type { ProcessKeeper } from '../processes.ts'
import {
  createFakeHost,
  defaultHostTimes,
  type FakeHost,
  type HostTimes,
  type HostVolumes,
  type Power,
  type RunningPod,
} from './fake-host.ts'
import { podProcesses, removeDirectoriesExcept } from './pod-processes.ts'
import { realApi, startCopies } from './real-api.ts'

/** A whole room, or nodes by name. */
type Where = { readonly room: string } | { readonly nodes: readonly string[] }

/** What a test may know of a node. */
export type NodePlace = Pick<FakeHost, 'name' | 'room' | 'directory' | 'kubeletDirectory' | 'bootIdFile' | 'bootId'>

/** Called with each power change of each node; power changes wait for them. The node's own processes are gone, or not yet there. */
interface PowerHooks {
  readonly onPowerOff?: (node: NodePlace) => void | Promise<void>
  readonly onPowerOn?: (node: NodePlace) => void | Promise<void>
  readonly onPartition?: (node: NodePlace) => void | Promise<void>
  /** The network is back; the node was never off. */
  readonly onHeal?: (node: NodePlace) => void | Promise<void>
}

interface NodeState {
  readonly name: string
  readonly room: string
  readonly power: Power
  readonly bootId: string
  /** What really runs there, whatever the API says. */
  readonly pods: readonly (RunningPod & { readonly uid: string })[]
}

export interface FakeNodesOptions {
  /** Room to number of nodes, called `<room>-n1` and so on. */
  readonly rooms: Readonly<Record<string, number>>
  readonly hasKubeVirt?: boolean
  readonly timings?: Partial<NodeTimes & AttacherTimes & HostTimes>
  readonly hostVolumes?: HostVolumes
  /** Pods run in cgroups of their nodes, where agents in containers find them. */
  readonly lab?: LabPlaces | undefined
}

export interface FakeNodes {
  readonly nodes: readonly NodePlace[]
  /** All at one moment, then resolves when their processes are gone. */
  powerOff(where: Where): Promise<void>
  /** No traffic of these nodes reaches the API, nor the other way; their pods run on. */
  partition(where: Where): Promise<void>
  /** Boots what was off (new boot id), heals what was partitioned. */
  powerOn(where: Where): Promise<void>
  state(): readonly NodeState[]
  /** What runs on more than one node at this moment, `vm NAMESPACE/NAME` or `pod NAMESPACE/NAME`: there must be none. */
  runningTwice(): readonly string[]
  addHooks(hooks: PowerHooks): void
  stop(): Promise<void>
}

export const DEFAULT_ROOM_LABEL = 'topology.kubernetes.io/zone'

/** By name, since a second copy of a VM is another instance, and that of a StatefulSet's pod another pod. */
export const runningTwice = (nodes: readonly Pick<NodeState, 'name' | 'pods'>[]): readonly string[] => {
  const places = new Map<string, Set<string>>()
  for (const node of nodes)
    for (const { namespace, name, vm, processes } of node.pods) {
      if (processes !== 'running') continue
      const id = vm === undefined ? `pod ${namespace}/${name}` : `vm ${namespace}/${vm.name}`
      places.set(id, (places.get(id) ?? new Set()).add(node.name))
    }
  return [...places].filter(([, on]) => on.size > 1).map(([id]) => id)
}

const makeSurroundings = async (client: ApiClient): Promise<void> => {
  const csiDriver = { metadata: { name: CSI_DRIVER }, spec: { attachRequired: true, podInfoOnMount: false } }
  for (const [path, object] of [
    ['/apis/storage.k8s.io/v1/csidrivers', csiDriver],
    ['/api/v1/namespaces', { metadata: { name: 'kube-node-lease' } }],
  ] as const)
    await client.create(path, object).catch((error: unknown) => {
      if (!isApiError(error, 409)) throw error
    })
}

/** virt-handler's ServiceAccount on this node, which virt-api's webhook asks for. */
const virtHandlerOf = (client: ApiClient, node: string): ApiClient =>
  client.as(
    'system:serviceaccount:kubevirt:kubevirt-handler',
    ['system:serviceaccounts', 'system:serviceaccounts:kubevirt', 'system:authenticated'],
    { 'authentication.kubernetes.io/node-name': node },
  )

/** `keeper` gives the directory and keeps the pods' processes: the control plane's. */
export const startFakeNodes = async (
  { client, keeper }: { readonly client: ApiClient; readonly keeper: ProcessKeeper },
  { rooms, hasKubeVirt = false, timings, hostVolumes, lab }: FakeNodesOptions,
): Promise<FakeNodes> => {
  // With the kubelet's default, every start would wait up to 10 s for a status report.
  const times = { ...defaultNodeTimes, statusMs: 500, ...defaultAttacherTimes, ...defaultHostTimes, ...timings }
  const logFile = join(keeper.directory, 'logs', 'fake-nodes.log')
  const report = (who: string, line: string): void => appendFileSync(logFile, `${new Date().toISOString()} ${who}: ${line}\n`)
  const timing = { clock: systemClock, timeFactor: stretched(1), report }
  await makeSurroundings(client)
  const kinds = ['pods', 'nodes', 'volumeattachments', 'persistentvolumes', 'persistentvolumeclaims'] as const
  const copies = await startCopies(client, hasKubeVirt ? [...kinds, 'virtualmachineinstances'] : kinds)
  const api = realApi(copies, client)
  const stopAttacher = startExternalAttacher({ ...timing, api }, CSI_DRIVER, times)

  const kubelets = new Map<string, Kubelet>()
  const names = Object.entries(rooms).flatMap(([room, count]) =>
    Array.from({ length: count }, (_, i) => ({ room, name: `${room}-n${i + 1}` })),
  )
  const hosts = names.map(({ room, name }, index) => {
    const onPodDied = (): void => void kubelets.get(name)?.hostChanged()
    const directory = join(keeper.directory, 'nodes', name)
    const processes = podProcesses(keeper, lab?.cgroupOf(name))
    const host = createFakeHost({ name, room, directory, view: copies, processes, times, hostVolumes, onPodDied })
    const virtHandlerApi = hasKubeVirt ? realApi(copies, virtHandlerOf(client, name)) : undefined
    kubelets.set(name, startKubelet({ ...timing, api, virtHandlerApi, times }, host, index + 1))
    return host
  })
  const power = createPower(hosts, {
    report,
    onChange: async (host) => {
      await kubelets.get(host.name)?.hostChanged()
      const bound = readAll(copies, 'pods').flatMap(({ metadata, spec }) => (spec.nodeName === host.name ? [metadata.uid] : []))
      removeDirectoriesExcept(host.kubeletDirectory, new Set([...bound, ...host.runningPods()]))
    },
  })

  await power.powerOn({ nodes: names.map(({ name }) => name) })
  await until('all fake nodes are Ready without taints', 60_000, () => {
    const known = readAll(copies, 'nodes').filter(({ metadata }) => kubelets.has(metadata.name))
    return known.length === hosts.length && known.every((node) => !node.spec.taints?.length && isReady(node))
  })
  const state = (): readonly NodeState[] =>
    hosts.map((host) => ({
      name: host.name,
      room: host.room,
      power: host.power(),
      bootId: host.bootId,
      pods: [...host.pods()].map(([uid, pod]) => ({ uid, ...pod })),
    }))
  return {
    nodes: hosts,
    ...power,
    state,
    runningTwice: () => runningTwice(state()),
    stop: async () => {
      for (const kubelet of kubelets.values()) kubelet.stop()
      stopAttacher()
      copies.stop()
      await power.powerOff({ nodes: hosts.map(({ name }) => name) })
    },
  }
}

interface PowerListener {
  readonly report: (who: string, line: string) => void
  /** The node has booted, or its network is back; its hooks were called. */
  readonly onChange: (host: FakeHost) => Promise<void>
}

const createPower = (
  hosts: readonly FakeHost[],
  { report, onChange }: PowerListener,
): Pick<FakeNodes, 'powerOff' | 'partition' | 'powerOn' | 'addHooks'> => {
  const hooks: PowerHooks[] = []
  const call = async (name: keyof PowerHooks, host: FakeHost): Promise<void> => {
    await Promise.all(hooks.map(async (hook) => hook[name]?.(host)))
  }
  /** All at one moment. @returns those that changed, with what they were */
  const setPower = (where: Where, to: Power): readonly (readonly [FakeHost, Power])[] => {
    const chosen = hosts.filter(({ name, room }) => ('room' in where ? where.room === room : where.nodes.includes(name)))
    if (chosen.length === 0)
      throw new Error(`no node matches ${JSON.stringify(where)}; there are ${hosts.map(({ name }) => name).join(', ')}`)
    return chosen.flatMap((host) => {
      const was = host.power()
      if (!host.setPower(to)) return []
      report(host.name, `${was} -> ${to}`)
      return [[host, was] as const]
    })
  }
  return {
    powerOff: async (where) => {
      await Promise.all(setPower(where, 'off').map(async ([host]) => Promise.all([host.killAll(), call('onPowerOff', host)])))
    },
    partition: async (where) => {
      await Promise.all(setPower(where, 'partitioned').map(async ([host]) => call('onPartition', host)))
    },
    powerOn: async (where) => {
      await Promise.all(
        setPower(where, 'on').map(async ([host, was]) => {
          await call(was === 'off' ? 'onPowerOn' : 'onHeal', host)
          await onChange(host)
        }),
      )
    },
    addHooks: (added) => void hooks.push(added),
  }
}
