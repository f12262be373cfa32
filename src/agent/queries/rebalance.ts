/** Where VMs run, for `roomfence rebalance --plan` and for the warning of `roomfence maintenance`. Changes nothing. */
import { mayBeInQuarantine } from '../../conditions/quarantine.ts'
import { readFences } from '../../failover/fence/fence-object.ts'
import { fullName } from '../../failover/fence/names.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { readInstances, readSite } from '../../migration/cluster.ts'
import { type Homecoming, planHomecoming } from '../../migration/home.ts'
import type { State } from '../../protocol/state.ts'
import { nowMs } from '../../time/clock.ts'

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
const PLACED_WITHIN_MS = 3_000

/** The VMs on nodes that are in service. A migrating VM appears on both of its nodes. Rejects with `KubeError`. */
export async function placedVms(client: KubeClient, state: State, signal: AbortSignal): Promise<readonly PlacedVm[]> {
  const instances = await readInstances(client, { signal, timeoutMs: PLACED_WITHIN_MS })
  const inService = state.durable.membership?.members.filter(({ standing }) => standing !== 'fenced') ?? []
  return inService.flatMap(({ node, room }) =>
    instances.filter((one) => one.node === node || one.nextNode === node).map((one) => ({ vm: fullName(one), node, room })),
  )
}
