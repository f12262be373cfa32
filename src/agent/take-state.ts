/**
 * Whose the node's state directory is: one agent's at a time. After a boot it may be the host agent's, until the agent of the node's pod tries to take it
 * (docs/protocol/containment.md, "The host agent"). Adapter shell.
 */
import type { Configuration } from '../config/schema.ts'
import { DurableError } from '../disk/durable-error.ts'
import { type BootId, bootId, nodeId } from '../protocol/ids.ts'
import { memberOf } from '../protocol/membership.ts'
import { nowMs, PROCESS_ZERO_MS, sleep } from '../time/clock.ts'
import { type OpenState, openState } from './state/kept-state.ts'

/** Longer than the host agent takes to end in order. */
const GIVEN_WITHIN_MS = 30_000
const TRY_EVERY_MS = 100

const isLocked = (error: unknown): boolean => error instanceof DurableError && error.code === 'locked'

/**
 * For the agent of the node's pod.
 *
 * @throws DurableError: `locked` where another agent stays
 */
export async function takeState({ stateDirectory }: Pick<Configuration, 'stateDirectory'>, boot: BootId): Promise<OpenState> {
  const untilMs = nowMs() + GIVEN_WITHIN_MS
  for (;;) {
    try {
      return await openState(stateDirectory, { id: boot, zeroMs: PROCESS_ZERO_MS })
    } catch (error) {
      if (!isLocked(error) || nowMs() >= untilMs) throw error
    }
    await sleep(TRY_EVERY_MS)
  }
}

/** The host agent has nothing to do here. */
export class NotNeeded extends Error {}

/**
 * A life of its own, as if the host booted once more after it: nothing has run in it, and the agent of the pod must not take a permit of the host agent for one
 * under which it finds its pods.
 */
export const lifeOnHost = (boot: BootId): BootId => bootId(`${boot}-host`)

/**
 * For the host agent.
 *
 * @param giveWay another agent tries to take it: one of an earlier version does not ask otherwise
 * @throws NotNeeded where the agent of the node's pod runs, or has had a permit since the boot: from then on pods run here that the host agent does not see
 */
export async function takeStateOnHost({ stateDirectory, node }: Configuration, boot: BootId, giveWay: () => void): Promise<OpenState> {
  const opened = await openState(stateDirectory, { id: lifeOnHost(boot), zeroMs: PROCESS_ZERO_MS }, giveWay).catch((error: unknown) => {
    throw isLocked(error) ? new NotNeeded('the agent of this node’s pod runs') : error
  })
  const { durable } = opened
  const own = durable?.membership && memberOf(durable.membership, nodeId(node))
  const hasPodHadPermit = durable?.bootId === boot
  // What a fenced node had killed before the boot says nothing of what the kubelet has started since: an operator may have released it.
  if (own && !hasPodHadPermit) return own.standing === 'fenced' ? { ...opened, durable: { ...durable, killedEpoch: -1 } } : opened
  await Promise.all([opened.store.close(), opened.replicaStore.close()])
  throw new NotNeeded(own ? 'the agent of this node’s pod has had a permit since the boot' : 'this node is no member')
}
