/**
 * An order to switch a node off is written down before it is sent: in the Fence, and as an event of the Node. Who looks for a machine that is off finds out
 * why. Adapter shell.
 */
import pRetry from 'p-retry'
import { fenceId } from '../failover/fence/names.ts'
import { startEventWriter } from '../failover/run/events.ts'
import { isKubeError, isTransient } from '../kubernetes/errors.ts'
import { paths } from '../kubernetes/resources.ts'
import type { Epoch, NodeId } from '../protocol/ids.ts'
import { isoTime, sleep } from '../time/clock.ts'
import type { Surroundings } from './surroundings.ts'

/** Most of the agents have it on their disks already: an API server that is away holds up no order. */
const WAIT_MS = 1_000
const FIRST_AGAIN_MS = 200
const LONGEST_AGAIN_MS = 5_000
/** A fence that is left to others has no object. */
const GIVE_UP_AFTER_MS = 60_000

/** @returns what writes an order down, and resolves when that is done or has to wait */
export function createPowerEvents({
  client,
  configuration,
  self,
  stopping: { signal },
}: Pick<Surroundings, 'client' | 'configuration' | 'self' | 'stopping'>): (node: NodeId, fence: Epoch, text: string) => Promise<void> {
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
