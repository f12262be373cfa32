/** What this agent tells the cluster about itself through its Node: that it has exited, or is inert. Adapter shell. */
import pRetry from 'p-retry'
import { nodeId } from '../../consensus/protocol/ids.ts'
import { UNKNOWN_NODE } from '../../domain/config/last-valid.ts'
import type { Configuration } from '../../domain/config/schema.ts'
import { fullVersion } from '../../domain/config/version.ts'
import type { Env } from '../../domain/env.ts'
import type { Log } from '../../lib/observe/log.ts'
import type { Metrics } from '../../lib/observe/metrics.ts'
import { sleep } from '../../lib/time/clock.ts'
import { createClient } from './context.ts'
import { identityOf } from './genesis/introduce.ts'
import { type InertReason, runInert, type RunningAgent } from './guard/inert.ts'
import { publishIdentity, withdrawExit } from './state/membership-source.ts'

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

/** An inert agent pauses the workloads, so the Lease must stop protecting the node: only a fence lets them run elsewhere. */
export async function runInertAgent(configuration: Configuration, error: InertReason, log: Log, metrics: Metrics): Promise<RunningAgent> {
  const inert = await runInert(configuration, error, log, metrics)
  if (configuration.isDryRun || configuration.node === UNKNOWN_NODE) return inert
  const stopping = new AbortController()
  const withdraw = async (): Promise<void> => {
    const client = createClient(configuration, { metrics, isOnHost: false, servers: () => [] })
    await withdrawExit(client, nodeId(configuration.node)).finally(() => client.close())
  }
  pRetry(withdraw, { retries: Infinity, maxTimeout: 10_000, unref: true, signal: stopping.signal }).catch(() => {})
  return {
    ...inert,
    stop: async () => {
      stopping.abort()
      await inert.stop()
    },
  }
}
