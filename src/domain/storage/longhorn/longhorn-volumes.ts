/** Reads Longhorn's objects periodically, because replica modes are outdated after a loss. Two agents per room do this. Adapter shell. */
import { isHeard } from '../../../consensus/protocol/contact.ts'
import { type NodeId, nodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import type { State } from '../../../consensus/protocol/state.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError } from '../../../lib/kubernetes/errors.ts'
import { at, mapAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { cachedFor, createPoll } from '../../../lib/time/poll.ts'
import { refusalReason } from '../../failover/executor/rbac.ts'
import { readFence } from '../../failover/fence/fence-object.ts'
import type { CommittedFence } from '../../failover/fence/fence.ts'
import type { DataAnswer, Plugin } from '../../plugin.ts'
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

export interface LonghornOptions {
  readonly client: KubeClient
  readonly state: () => State
  readonly nowMs: () => number
  readonly log: Log
}

export interface LonghornVolumes {
  readonly review: () => void
  /** @param client writes only while this agent may */
  readonly forFence: (committed: CommittedFence, client: KubeClient) => VolumesOfFence
}

interface VolumesOfFence {
  /** Stores what is known in the Fence, before any pod is touched. */
  readonly keep: () => void
  /** For the data gate. */
  readonly judge: (volume: string) => Promise<DataAnswer>
}

const LONGHORN_DRIVER = 'driver.longhorn.io'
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

export const longhornPlugin: Plugin = {
  storage: (context) => {
    const { review, forFence } = createLonghornVolumes({ ...context, nowMs: () => context.clock.nowMs() })
    return {
      drivers: [LONGHORN_DRIVER],
      review,
      forFence: (fence, client) => {
        const { keep, judge } = forFence(fence, client)
        return { onRecorded: keep, isDataCurrent: judge }
      },
    }
  },
}

export function createLonghornVolumes({ client, state, nowMs, log }: LonghornOptions): LonghornVolumes {
  const seen: SeenModes = new Map()
  let isLogged = false
  const isAlive = (node: string): boolean => {
    const { membership } = state().durable
    const id: NodeId = nodeId(node)
    return membership !== undefined && memberOf(membership, id)?.standing !== 'fenced' && isHeard(state(), id, nowMs())
  }
  const read = async (): Promise<void> => {
    const { items } = await client.list(ENGINES, { project: engineOf })
    const listed = await client.list(REPLICAS, { project: replicaOf })
    noteModes(seen, items, (node) => node !== '' && isAlive(node), listed.items)
  }
  const onError = (error: unknown): number => {
    if (isKubeError(error, 'not-found')) return ABSENT_FOR_MS
    if (isKubeError(error, 'forbidden') && !isLogged) {
      isLogged = true
      log.warn({ error }, `if Longhorn is installed, its workloads will not fail over: ${refusalReason(error)}`)
    } else log.debug({ error }, "cannot read Longhorn's engines")
    return READ_EVERY_MS
  }
  const poll = createPoll(read, { nowMs, everyMs: READ_EVERY_MS, onError })
  const replicas = cachedFor(FRESH_MS, nowMs, async () => (await client.list(REPLICAS, { project: replicaOf })).items)
  const forFence = ({ id, nodes }: CommittedFence, guarded: KubeClient): VolumesOfFence => {
    const isLost = (node: string): boolean => nodes.some((one) => one === node) || !isAlive(node)
    const keep = createKeeping(id, guarded, async () => replicasAtFence(await replicas(), seen, isLost))
    return {
      keep: () => {
        // No requests are made without Longhorn volumes.
        if (seen.size > 0) keep().catch((error: unknown) => log.debug({ error }, "Longhorn's replicas are not in the Fence yet"))
      },
      judge: async (volume) => {
        try {
          const atFence = await keep()
          return judgeVolume(volume, await replicas(), atFence, isLost)
        } catch (error) {
          return unknownData(`its replicas cannot be read: ${error instanceof Error ? error.message : String(error)}`)
        }
      },
    }
  }
  return {
    review: () => {
      if (isReader(state(), nowMs())) poll.runIfDue()
    },
    forFence,
  }
}

/** A record in the Fence is final: a restarted agent has seen nothing, and the failover itself changes Longhorn's objects. */
function createKeeping(
  fence: string,
  client: KubeClient,
  look: () => Promise<readonly ReplicaAtFence[]>,
): () => Promise<readonly ReplicaAtFence[]> {
  const keep = async (): Promise<readonly ReplicaAtFence[]> => {
    const found = await readFence(client, fence)
    if (!found) throw new Error(`${fence} is not written yet`)
    const { longhorn: written = [] } = found.status
    const volumes = new Set(written.map(({ volume }) => volume))
    // The writer may have just started. Volumes that it did not know are still untouched.
    const more = (await look()).filter(({ volume }) => !volumes.has(volume))
    if (more.length === 0) return written
    const longhorn = [...written, ...more]
    try {
      await client.patchMerge(`${paths.fence(fence)}/status`, {
        metadata: { resourceVersion: found.resourceVersion },
        status: { longhorn },
      })
      return longhorn
    } catch (error) {
      if (isKubeError(error, 'conflict')) return keep()
      throw error
    }
  }
  let kept: Promise<readonly ReplicaAtFence[]> | undefined
  return async () => {
    kept ??= keep().catch((error: unknown) => {
      kept = undefined
      throw error
    })
    return kept
  }
}
