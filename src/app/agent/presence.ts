/** What this agent tells the cluster about itself through its Node: that it has exited. Adapter shell. */
import { fullVersion } from '../../domain/config/version.ts'
import type { Env } from '../../domain/env.ts'
import { sleep } from '../../lib/time/clock.ts'
import { identityOf } from './genesis/introduce.ts'
import { publishIdentity } from './state/membership-source.ts'

const API_TIMEOUT_MS = 3_000

/** For an agent that leaves its workloads running. From now on, the kubelet's Lease protects this node from a fence. */
export async function announceExit({ client, state, log }: Env): Promise<void> {
  const writing = publishIdentity(client, state().self.node, identityOf(state(), fullVersion(), true)).then(
    () => true,
    () => false,
  )
  if ((await Promise.race([writing, sleep(API_TIMEOUT_MS)])) !== true)
    log.warn('could not record the exit on the Node: without a successor, this node will be fenced')
}
