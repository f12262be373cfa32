/** Reads Longhorn's objects periodically, because replica modes are outdated after a loss. Two agents per room do this. Adapter shell. */
import { isHeard } from '../../../consensus/protocol/contact.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { at, mapAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { messageOf } from '../../../lib/problem.ts'
import { CachedRead, Poll } from '../../../lib/time/poll.ts'
import type { Env } from '../../env.ts'
import { refusalReason } from '../../failover/executor/rbac.ts'
import { readFence } from '../../failover/fence/fence-object.ts'
import type { CommittedFence } from '../../failover/fence/fence.ts'
import type { DataAnswer, Plugin, StorageSystem } from '../../plugin.ts'
import { unknownData } from '../hook.ts'
import { isReader } from '../readers.ts'
import {
  judgeVolume,
  type LonghornEngine,
  type LonghornReplica,
  noteModes,
  type ReplicaAtFence,
  replicasAtFence,
  type SeenModes,
} from './judge.ts'

export const LONGHORN_DRIVER = 'driver.longhorn.io'
const ENGINES = '/apis/longhorn.io/v1beta2/engines'
const REPLICAS = '/apis/longhorn.io/v1beta2/replicas'
const READ_EVERY_MS = 60_000
/** How often to check whether Longhorn was installed. */
const ABSENT_FOR_MS = 600_000
const FRESH_MS = 5_000

const engineOf = (object: unknown): LonghornEngine => ({
  volume: textAt(object, 'spec', 'volumeName'),
  node: textAt(object, 'spec', 'nodeID'),
  isRunning: textAt(object, 'status', 'currentState') === 'running',
  modes: mapAt(object, 'status', 'replicaModeMap'),
})

function dataIdOf(replica: unknown): string | undefined {
  const parts = [textAt(replica, 'spec', 'diskID'), textAt(replica, 'spec', 'dataDirectoryName')]
  return parts.includes('') ? undefined : parts.join('/')
}

const replicaOf = (object: unknown): LonghornReplica => ({
  name: textAt(object, 'metadata', 'name'),
  dataId: dataIdOf(object),
  volume: textAt(object, 'spec', 'volumeName'),
  node: textAt(object, 'spec', 'nodeID'),
  isActive: at(object, 'spec', 'active') !== false,
  failedAt: textAt(object, 'spec', 'failedAt'),
  healthyAt: textAt(object, 'spec', 'healthyAt'),
})

export const longhornPlugin: Plugin = { storage: (env) => new LonghornVolumes(env) }

export class LonghornVolumes implements StorageSystem {
  readonly drivers = [LONGHORN_DRIVER]
  readonly #env: Env
  readonly #seen: SeenModes = new Map()
  readonly #poll
  readonly #replicas
  #isLogged = false

  constructor(env: Env) {
    const { client, nowMs } = env
    this.#env = env
    this.#poll = new Poll(async () => this.#read(), { nowMs, everyMs: READ_EVERY_MS, onError: (error) => this.#onError(error) })
    this.#replicas = new CachedRead(FRESH_MS, nowMs, async () => (await client.list(REPLICAS, { project: replicaOf })).items)
  }

  review(): void {
    if (isReader(this.#env.state(), this.#env.nowMs())) this.#poll.runIfDue()
  }

  forFence({ id, nodes }: CommittedFence, guarded: KubeClient) {
    const isLost = (node: string): boolean => nodes.some((one) => one === node) || !this.#isAlive(node)
    const record = new ReplicaRecord(id, guarded, async () => replicasAtFence(await this.#replicas.get(), this.#seen, isLost))
    return {
      /** Stores what is known in the Fence, before any pod is touched. No requests are made without Longhorn volumes. */
      onRecorded: (): void => {
        if (this.#seen.size > 0)
          record.ensure().catch((error: unknown) => this.#env.log.debug({ error }, "Longhorn's replicas are not in the Fence yet"))
      },
      isDataCurrent: async (volume: string): Promise<DataAnswer> => {
        try {
          const atFence = await record.ensure()
          return judgeVolume(volume, await this.#replicas.get(), atFence, isLost)
        } catch (error) {
          return unknownData(`its replicas cannot be read: ${messageOf(error)}`)
        }
      },
    }
  }

  #isAlive(node: string): boolean {
    const [state, id] = [this.#env.state(), nodeId(node)]
    const { membership } = state.durable
    return membership !== undefined && memberOf(membership, id)?.standing !== 'fenced' && isHeard(state, id, this.#env.nowMs())
  }

  async #read(): Promise<void> {
    const engines = await this.#env.client.list(ENGINES, { project: engineOf })
    const replicas = await this.#env.client.list(REPLICAS, { project: replicaOf })
    noteModes(this.#seen, engines.items, (node) => node !== '' && this.#isAlive(node), replicas.items)
  }

  #onError(error: unknown): number {
    if (isKubeError(error, 'not-found')) return ABSENT_FOR_MS
    if (isKubeError(error, 'forbidden') && !this.#isLogged) {
      this.#isLogged = true
      this.#env.log.warn({ error }, `if Longhorn is installed, its workloads will not fail over: ${refusalReason(error)}`)
    } else this.#env.log.debug({ error }, "cannot read Longhorn's engines")
    return READ_EVERY_MS
  }
}

/** A record in the Fence is final: a restarted agent has seen nothing, and the failover itself changes Longhorn's objects. */
class ReplicaRecord {
  readonly #fence: string
  readonly #client: KubeClient
  readonly #look: () => Promise<readonly ReplicaAtFence[]>
  #recorded: Promise<readonly ReplicaAtFence[]> | undefined

  constructor(fence: string, client: KubeClient, look: () => Promise<readonly ReplicaAtFence[]>) {
    this.#fence = fence
    this.#client = client
    this.#look = look
  }

  async ensure(): Promise<readonly ReplicaAtFence[]> {
    this.#recorded ??= this.#write().catch((error: unknown) => {
      this.#recorded = undefined
      throw error
    })
    return this.#recorded
  }

  async #write(): Promise<readonly ReplicaAtFence[]> {
    const found = await readFence(this.#client, this.#fence)
    if (!found) throw new Error(`${this.#fence} is not written yet`)
    const { longhorn: written = [] } = found.status
    const volumes = new Set(written.map(({ volume }) => volume))
    // The writer may have just started. Volumes that it did not know are still untouched.
    const more = (await this.#look()).filter(({ volume }) => !volumes.has(volume))
    if (more.length === 0) return written
    const longhorn = [...written, ...more]
    try {
      await this.#client.patchMerge(`${paths.fence(this.#fence)}/status`, {
        metadata: { resourceVersion: found.resourceVersion },
        status: { longhorn },
      })
      return longhorn
    } catch (error) {
      if (isKubeError(error, 'conflict')) return this.#write()
      throw error
    }
  }
}
