/** Hands the state directory from the host agent to the pod's agent (docs/protocol/containment.md, "The host agent"). */
import { type BootId, lifeOnHost, nodeId } from '../../../consensus/protocol/ids.ts'
import { memberOf } from '../../../consensus/protocol/membership.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import { DurableError } from '../../../lib/disk/state-file.ts'
import { PROCESS_ZERO_MS, realClock, sleep } from '../../../lib/time/clock.ts'
import { type OpenState, openState } from './store.ts'

/** Longer than the host agent needs to shut down. */
const GIVEN_TIMEOUT_MS = 30_000
const TRY_EVERY_MS = 100

const isLocked = (error: unknown): boolean => error instanceof DurableError && error.code === 'locked'

/** For the pod's agent. Throws DurableError `locked` if another agent keeps the directory. */
export async function takeState({ stateDirectory }: Pick<Configuration, 'stateDirectory'>, boot: BootId): Promise<OpenState> {
  const untilMs = realClock.nowMs() + GIVEN_TIMEOUT_MS
  for (;;) {
    try {
      return await openState(stateDirectory, { id: boot, zeroMs: PROCESS_ZERO_MS })
    } catch (error) {
      if (!isLocked(error) || realClock.nowMs() >= untilMs) throw error
    }
    await sleep(TRY_EVERY_MS)
  }
}

/** The host agent has nothing to do here. */
export class NotNeeded extends Error {}

/**
 * For the host agent. `giveWay` is called when another agent tries the lock. Throws NotNeeded if the pod's agent runs or has had a permit
 * in this boot, because pods may then run that the host agent cannot see.
 */
export async function takeStateOnHost({ stateDirectory, node }: Configuration, boot: BootId, giveWay: () => void): Promise<OpenState> {
  const opened = await openState(stateDirectory, { id: lifeOnHost(boot), zeroMs: PROCESS_ZERO_MS }, giveWay).catch((error: unknown) => {
    throw isLocked(error) ? new NotNeeded('the agent of this node’s pod runs') : error
  })
  const { durable } = opened
  const own = durable?.membership && memberOf(durable.membership, nodeId(node))
  const hasPodHadPermit = durable?.bootId === boot
  // A kill from before the boot does not cover pods that started since, because an operator may have released the boot guard.
  if (own && !hasPodHadPermit) return own.standing === 'fenced' ? { ...opened, durable: { ...durable, killedEpoch: -1 } } : opened
  await Promise.all([opened.store.close(), opened.replicaStore.close()])
  throw new NotNeeded(own ? 'the agent of this node’s pod has had a permit since the boot' : 'this node is no member')
}
