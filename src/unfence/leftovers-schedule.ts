/** Schedules the removal of taints that an interrupted un-fence left behind. Adapter shell. */
import { isAnyClosed } from '../failover/fence/network-fence.ts'
import type { Configuration } from '../config/schema.ts'
import { fenceId } from '../failover/fence/names.ts'
import type { FailoverClock } from '../failover/run/clock.ts'
import { type LeftOver, takeAwayLeftovers } from './leftovers.ts'
import type { KubeClient } from '../kubernetes/client.ts'
import type { Log } from '../observe/log.ts'
import type { NodeId } from '../protocol/ids.ts'
import type { State } from '../protocol/state.ts'

export interface Leftovers {
  /** Called frequently. It checks periodically, and soon after `expect`. */
  readonly review: (isMine: boolean) => void
  readonly expect: () => void
}

/** The agent that asked has a head start. */
const SOON_MS = 5_000
const EVERY_MS = 300_000

export function createLeftovers(options: {
  readonly configuration: Configuration
  readonly client: KubeClient
  readonly clock: FailoverClock
  readonly state: () => State
  readonly isUnderWay: (node: NodeId) => boolean
  readonly signal: AbortSignal
  readonly log: Log
}): Leftovers {
  const { client, clock, isUnderWay, signal, log } = options
  const isClosingStorage = isAnyClosed(options.configuration.networkFence.classes)
  let wasMine = false
  /** Nodes that are still being released. Blocked storage delays only its own node. */
  const found = new Set<NodeId>()
  /** Taints whose epoch was unknown at an earlier look. */
  const unknown = new Set<string>()
  let lookAtMs = Infinity
  const expect = (): void => {
    lookAtMs = Math.min(lookAtMs, clock.nowMs() + SOON_MS)
  }
  return {
    expect,
    review: (mine) => {
      if (mine && !wasMine) expect()
      wasMine = mine
      const { membership } = options.state().durable
      if (!mine || !membership || options.configuration.isDryRun || clock.nowMs() < lookAtMs) return
      lookAtMs = clock.nowMs() + EVERY_MS
      const onFound = (one: LeftOver): void => {
        // Another agent may taint a node a moment before this one learns of its fence.
        const taint = `${one.node} ${one.lastFence}`
        if (!one.isKnown && one.lastFence !== undefined && !unknown.has(taint)) {
          unknown.add(taint)
          return expect()
        }
        logFound(one, log)
        if (one.isKnown) found.add(one.node)
      }
      const onOver = (nodes: readonly NodeId[]): void => {
        for (const node of nodes) found.delete(node)
      }
      const isTaken = (node: NodeId): boolean => isUnderWay(node) || found.has(node)
      takeAwayLeftovers({ client, clock, membership, isClosingStorage, isUnderWay: isTaken, onFound, onOver, signal }).catch(
        (error: unknown) => {
          log.debug({ error }, 'cannot check the Nodes for leftover taints')
          expect()
        },
      )
    },
  }
}

function logFound({ node, lastFence, isKnown }: LeftOver, log: Log): void {
  if (!isKnown) {
    log.warn({ node, lastFence }, `${node} has a roomfence taint from an unknown fence, so the taint is kept`)
    return
  }
  const fence = fenceId(lastFence)
  log.warn({ node, fence }, `${node} is no longer fenced: removing the taint or network fence that is left from ${fence}`)
}
