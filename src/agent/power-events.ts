/**
 * An order to switch a node off is written down before it is sent: in the Fence, and as an event of the Node. Who looks for a machine that is off finds out
 * why. Adapter shell.
 */
import { fenceId } from '../failover/fence/names.ts'
import { startEventWriter } from '../failover/run/events.ts'
import { isKubeError, isTransient } from '../kubernetes/errors.ts'
import { paths } from '../kubernetes/resources.ts'
import type { Epoch, NodeId } from '../protocol/ids.ts'
import { isoTime, nowMs, sleep } from '../time/clock.ts'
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
    const untilMs = nowMs() + GIVE_UP_AFTER_MS
    const body = { status: { powerOrders: { [node]: { [self.node]: isoTime() } } } }
    for (let againMs = FIRST_AGAIN_MS; !signal.aborted && nowMs() < untilMs; againMs = Math.min(LONGEST_AGAIN_MS, 2 * againMs)) {
      try {
        await client.patchMerge(`${paths.fence(fenceId(fence))}/status`, body, { signal, timeoutMs: WAIT_MS })
        return
      } catch (error) {
        if (!isTransient(error) && !isKubeError(error, 'not-found')) return
        await sleep(againMs)
      }
    }
  }
  return async (node, fence, text) => {
    const subject = { apiVersion: 'v1', kind: 'Node', name: node, uid: node }
    writer.write({ subject, type: 'Warning', reason: 'SwitchedOff', action: 'SwitchOff', note: text })
    await Promise.race([record(node, fence), sleep(WAIT_MS)])
  }
}
