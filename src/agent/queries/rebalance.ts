/** `roomfence rebalance --plan`: which VMs run in another room than before a fence, and whether each could be migrated home now. Starts nothing. */
import type { Fence } from '../../failover/fence/fence.ts'
import { fullName } from '../../failover/fence/names.ts'
import { readFences } from '../../failover/fence/fence-object.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { at, listAt, textAt } from '../../kubernetes/reading.ts'
import { paths } from '../../kubernetes/resources.ts'
import { contactOf } from '../../protocol/contact.ts'
import { type Member, memberOf } from '../../protocol/membership.ts'
import { nodeId } from '../../protocol/ids.ts'
import type { State } from '../../protocol/state.ts'

export interface AwayVm {
  readonly namespace: string
  readonly name: string
  readonly runsOn: string
  readonly home: string
  /** Empty if it can migrate now. */
  readonly waitsFor: string
}

export interface Homecoming {
  readonly vms: readonly AwayVm[]
  /** The label kubernetes.io/hostname of each Node. It can differ from the Node's name. */
  readonly hostnames?: Readonly<Record<string, string>>
}

export interface RunningInstance {
  readonly namespace: string
  readonly name: string
  readonly node: string
  /** Why KubeVirt cannot migrate it, or empty. */
  readonly obstacle: string
}

export interface HomecomingInput {
  readonly fences: readonly Pick<Fence, 'spec' | 'status'>[]
  readonly instances: readonly RunningInstance[]
  readonly members: readonly Member[]
  /** Whether the node's replicas are in sync again. */
  readonly isInSync: (node: string) => boolean
}

/** A VM's home is the node from which the newest fence moved it. Pure. */
export function homecoming({ fences, instances, members, isInSync }: HomecomingInput): Homecoming {
  const homes = new Map<string, string>()
  for (const { status } of fences.toSorted((a, b) => b.spec.epoch - a.spec.epoch))
    for (const workload of status.workloads)
      if (workload.kind !== 'Pod' && workload.state === 'running' && !homes.has(fullName(workload)))
        homes.set(fullName(workload), workload.node)
  const roomOf = (name: string): string | undefined => members.find(({ node }) => node === name)?.room
  return {
    vms: instances.flatMap((instance) => {
      const home = homes.get(fullName(instance))
      const member = members.find(({ node }) => node === home)
      if (home === undefined || !member || roomOf(instance.node) === member.room) return []
      const waitsFor =
        member.standing === 'fenced'
          ? `${home} is fenced`
          : isInSync(home)
            ? instance.obstacle
            : `the replicas on ${home} are being resynchronised`
      return [{ namespace: instance.namespace, name: instance.name, runsOn: instance.node, home, waitsFor }]
    }),
  }
}

function instanceOf(object: unknown): RunningInstance | undefined {
  const node = textAt(object, 'status', 'nodeName')
  if (node === '' || textAt(object, 'status', 'phase') !== 'Running') return undefined
  const migratable = listAt(object, 'status', 'conditions').find((condition) => textAt(condition, 'type') === 'LiveMigratable')
  const obstacle =
    textAt(migratable, 'status') === 'False' ? `no live migration: ${textAt(migratable, 'message') || 'KubeVirt says no'}` : ''
  const isMigrating = at(object, 'status', 'migrationState') !== undefined && at(object, 'status', 'migrationState', 'completed') !== true
  return {
    namespace: textAt(object, 'metadata', 'namespace'),
    name: textAt(object, 'metadata', 'name'),
    node,
    obstacle: isMigrating ? 'it is being migrated' : obstacle,
  }
}

const hostnameOf = (node: unknown) =>
  [textAt(node, 'metadata', 'name'), textAt(node, 'metadata', 'labels', 'kubernetes.io/hostname')] as const

/** Rejects with `KubeError`. */
export async function planReturn(client: KubeClient, state: State, signal: AbortSignal): Promise<Homecoming> {
  const { membership } = state.durable
  const [fences, { items: instances }, { items: hostnames }] = await Promise.all([
    readFences(client, { signal }),
    client.list(paths.virtualMachineInstances, { project: instanceOf, signal }),
    client.list(paths.nodes, { project: hostnameOf, signal }),
  ])
  const isInSync = (name: string): boolean => {
    const node = nodeId(name)
    // A voter is in sync. For other nodes, use their own statement.
    const isVoting = membership !== undefined && memberOf(membership, node)?.standing === 'voting'
    return isVoting || contactOf(state, node).statement?.isInSync === true
  }
  return { ...homecoming({ fences, instances, members: membership?.members ?? [], isInSync }), hostnames: Object.fromEntries(hostnames) }
}
