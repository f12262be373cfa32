/** Records a power-off order in the Fence and as a Node Event before it is sent. Adapter shell. */
import pRetry from 'p-retry'
import { fenceId } from '../failover/fence/names.ts'
import { startEventWriter } from '../failover/run/events.ts'
import { isKubeError, isTransient } from '../kubernetes/errors.ts'
import { paths } from '../kubernetes/resources.ts'
import type { Epoch, NodeId } from '../protocol/ids.ts'
import { isoTime, sleep } from '../time/clock.ts'
import type { AgentContext } from './context.ts'

/** A majority has already saved the order, so an unavailable API server must not delay it. */
const WAIT_MS = 1_000
const FIRST_AGAIN_MS = 200
const LONGEST_AGAIN_MS = 5_000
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
      minTimeout: FIRST_AGAIN_MS,
      maxTimeout: LONGEST_AGAIN_MS,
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
