/** Writes storage alarms and power-off orders as Events on their Nodes. Adapter shell. */
import pRetry from 'p-retry'
import type { Epoch, NodeId } from '../../consensus/protocol/ids.ts'
import type { Alarm } from '../../domain/drbd/alarms.ts'
import { type EventWriter, startEventWriter } from '../../domain/failover/executor/events.ts'
import { fenceId } from '../../domain/failover/fence/names.ts'
import { isKubeError, isTransient } from '../../lib/kubernetes/errors.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import { isoTime, nowMs, sleep } from '../../lib/time/clock.ts'
import type { AgentContext } from './context.ts'

// Writes storage alarms as Node Events, one per kind and peer, because hundreds may occur at once.

const RETRY_AFTER_MS = 10 * 60_000

const reasons: Readonly<Record<Alarm['kind'], string>> = { 'path-cut': 'StoragePathCut', 'replica-skipped': 'ReplicaSkipped' }

export function createAlarmEvents({ client, configuration, self, stopping }: AgentContext): (alarm: Alarm) => void {
  const writer: EventWriter = startEventWriter({
    client,
    reporter: self.node,
    isoTime,
    signal: stopping.signal,
    isEnabled: configuration.failover.events,
  })
  const writtenAtMs = new Map<string, number>()
  return ({ kind, peer, text }) => {
    const key = `${kind} ${peer}`
    if (nowMs() - (writtenAtMs.get(key) ?? -Infinity) < RETRY_AFTER_MS) return
    writtenAtMs.set(key, nowMs())
    // kubectl describe finds events of a Node by its name in place of the uid, as kubelets write them.
    const subject = { apiVersion: 'v1', kind: 'Node', name: self.node, uid: self.node }
    writer.write({ subject, type: 'Warning', reason: reasons[kind], action: 'Alarm', note: text })
  }
}

// Records a power-off order in the Fence and as a Node Event before it is sent.

/** A majority has already saved the order, so an unavailable API server must not delay it. */
const WAIT_MS = 1_000
const FIRST_RETRY_MS = 200
const MAX_RETRY_MS = 5_000
/** A fence that Medik8s handles never gets an object. */
const GIVE_UP_AFTER_MS = 60_000

/** @returns a function that resolves when the order is recorded, or after `WAIT_MS`. */
export function createPowerEvents({
  client,
  configuration,
  self,
  stopping: { signal },
}: Pick<AgentContext, 'client' | 'configuration' | 'self' | 'stopping'>): (node: NodeId, fence: Epoch, text: string) => Promise<void> {
  const writer = startEventWriter({ client, reporter: self.node, isoTime, signal, isEnabled: configuration.failover.events })
  const record = async (node: NodeId, fence: Epoch): Promise<void> => {
    const body = { status: { powerOrders: { [node]: { [self.node]: isoTime() } } } }
    await pRetry(async () => client.patchMerge(`${paths.fence(fenceId(fence))}/status`, body, { signal, timeoutMs: WAIT_MS }), {
      retries: Infinity,
      minTimeout: FIRST_RETRY_MS,
      maxTimeout: MAX_RETRY_MS,
      maxRetryTime: GIVE_UP_AFTER_MS,
      shouldRetry: ({ error }) => isTransient(error) || isKubeError(error, 'not-found'),
      signal,
    }).catch(() => undefined)
  }
  return async (node, fence, text) => {
    const subject = { apiVersion: 'v1', kind: 'Node', name: node, uid: node }
    writer.write({ subject, type: 'Warning', reason: 'SwitchedOff', action: 'SwitchOff', note: text })
    await Promise.race([record(node, fence), sleep(WAIT_MS)])
  }
}
