/** The queries that only read the cluster. Adapter shell. */
import type { State } from '../../../consensus/protocol/state.ts'
import type { Env } from '../../../domain/env.ts'
import { templateSpec } from '../../../domain/failover/capacity/next-start.ts'
import { readFences } from '../../../domain/failover/fence/fence-object.ts'
import type { Fence } from '../../../domain/failover/fence/fence.ts'
import { fullName } from '../../../domain/failover/fence/names.ts'
import { readInstances, readSite } from '../../../domain/migration/cluster.ts'
import { type Homecoming, planHomecoming, withReplicas } from '../../../domain/migration/home.ts'
import { type KubeClient } from '../../../lib/kubernetes/client.ts'
import { fullNameOf, namespaceOf, paths } from '../../../lib/kubernetes/resources.ts'
import { messageOf } from '../../../lib/problem.ts'
import { realClock } from '../../../lib/time/clock.ts'
import { CachedRead } from '../../../lib/time/poll.ts'
import type { AgentFacts } from '../../../report/conditions/agent-facts.ts'
import { mayBeInQuarantine } from '../../../report/conditions/quarantine.ts'
import { unsoundReplicas } from '../../../report/unsound-replicas.ts'
import type { Definitions } from '../../../report/volumes.ts'
import { resourcesByClaim } from '../report/vm-watch.ts'

// Reads the Fences for the status page, newest first.

export interface FencesRead {
  /** Finished older fences omit their workloads, to keep the answer small. */
  readonly fences: readonly Fence[]
  /** Why the list may be stale, or empty. */
  readonly problem: string
}

/** All callers share one read. */
const EVERY_MS = 2_000
const LIMIT_MS = 3_000

const isOver = ({ status }: Fence): boolean => status.phase === 'Finished' || status.phase === 'Unfenced'

export class FenceReader {
  readonly read: () => Promise<FencesRead>
  #known: readonly Fence[] = []

  constructor(env: Pick<Env, 'client' | 'nowMs' | 'signal'>) {
    this.read = new CachedRead(EVERY_MS, env.nowMs, async () => this.#list(env)).get
  }

  async #list({ client, signal }: Pick<Env, 'client' | 'signal'>): Promise<FencesRead> {
    try {
      const fences = (await readFences(client, { signal, timeoutMs: LIMIT_MS })).toSorted((a, b) => b.spec.epoch - a.spec.epoch)
      this.#known = fences.map((one, place) => (place > 0 && isOver(one) ? { ...one, status: { ...one.status, workloads: [] } } : one))
      return { fences: this.#known, problem: '' }
    } catch (error) {
      return { fences: this.#known, problem: `no API server gives them: ${messageOf(error)}` }
    }
  }
}

// Where VMs run, for `roomfence rebalance --plan` and for the warning of `roomfence maintenance`. Changes nothing.

/** Rejects with `KubeError`. */
export async function planReturn(client: KubeClient, facts: AgentFacts, roomLabel: string, signal: AbortSignal): Promise<Homecoming> {
  const { state } = facts
  const [site, fences] = await Promise.all([readSite(client, roomLabel, { signal }), readFences(client, { signal })])
  const members = state.durable.membership?.members.map((member) => ({
    ...member,
    mayBeInQuarantine: mayBeInQuarantine(state, member, realClock.nowMs()),
  }))
  const { vms } = planHomecoming({ site, fences, members: withReplicas(members ?? [], unsoundReplicas(facts)) })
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
    instances.filter((one) => one.nodeName === node || one.nextNode === node).map((one) => ({ vm: fullName(one), node, room })),
  )
}

// The VMs that are defined, for `roomfence volumes`.

const DEFINITIONS_PAGE = 250

/** Undefined if no API server answers. The agent then shows what it has kept. */
export async function readDefinitions({ client, cluster, state, signal }: Env): Promise<Definitions | undefined> {
  if (!state().process.isApiReachable) return undefined
  const call = { signal, limit: DEFINITIONS_PAGE, timeoutMs: PLACED_TIMEOUT_MS }
  const project = (vm: unknown) =>
    [fullNameOf(vm), { namespace: namespaceOf(vm), claims: templateSpec(vm).disks.map(({ claim }) => claim) }] as const
  try {
    const [vms, volumes] = await Promise.all([client.list(paths.virtualMachines, { ...call, project }), cluster.volumes.list(call)])
    return { vms: new Map(vms.items), resources: resourcesByClaim(volumes) }
  } catch {
    return undefined
  }
}
