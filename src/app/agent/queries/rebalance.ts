/** Where VMs run, for `roomfence rebalance --plan` and for the warning of `roomfence maintenance`. Changes nothing. */
import type { State } from '../../../consensus/protocol/state.ts'
import { readFences } from '../../../domain/failover/fence/fence-object.ts'
import { fullName } from '../../../domain/failover/fence/names.ts'
import { readInstances, readSite } from '../../../domain/migration/cluster.ts'
import { type Homecoming, planHomecoming } from '../../../domain/migration/home.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { nowMs } from '../../../lib/time/clock.ts'
import { mayBeInQuarantine } from '../../../report/conditions/quarantine.ts'

/** Rejects with `KubeError`. */
export async function planReturn(client: KubeClient, state: State, roomLabel: string, signal: AbortSignal): Promise<Homecoming> {
  const [site, fences] = await Promise.all([readSite(client, roomLabel, { signal }), readFences(client, { signal })])
  const members = state.durable.membership?.members.map((member) => ({
    ...member,
    mayBeInQuarantine: mayBeInQuarantine(state, member, nowMs()),
  }))
  const { vms } = planHomecoming({ site, fences, members: members ?? [] })
  return { roomLabel, vms }
}

export interface PlacedVm {
  readonly vm: string
  readonly node: string
  readonly room: string
}

/** A maintenance works without an API server, and must not wait long for one. */
const PLACED_TIMEOUT_MS = 3_000

/** The VMs on nodes that are in service. A migrating VM appears on both of its nodes. Rejects with `KubeError`. */
export async function placedVms(client: KubeClient, state: State, signal: AbortSignal): Promise<readonly PlacedVm[]> {
  const instances = await readInstances(client, { signal, timeoutMs: PLACED_TIMEOUT_MS })
  const inService = state.durable.membership?.members.filter(({ standing }) => standing !== 'fenced') ?? []
  return inService.flatMap(({ node, room }) =>
    instances.filter((one) => one.node === node || one.nextNode === node).map((one) => ({ vm: fullName(one), node, room })),
  )
}
