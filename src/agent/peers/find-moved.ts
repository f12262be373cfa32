/** Reads the Nodes of silent peers, whose addresses may have changed (docs/protocol/membership.md, "Addresses"). Adapter shell. */
import { createPoll } from '../../time/poll.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import { AGENT_ANNOTATION, nodeView, paths } from '../../kubernetes/resources.ts'
import type { Log } from '../../observe/log.ts'
import { isHeard } from '../../protocol/contact.ts'
import { nodeId } from '../../protocol/ids.ts'
import { hasPermit } from '../../protocol/running.ts'
import type { State } from '../../protocol/state.ts'
import type { Network } from './network.ts'
import { parseIdentity } from '../state/membership-source.ts'

export interface FindMovedOptions {
  readonly client: KubeClient
  readonly nowMs: () => number
  readonly state: () => State
  readonly isCoordinator: () => boolean
  readonly introduce: Network['introduce']
  readonly log: Log
}

const LOOK_EVERY_MS = 10_000

/** @returns a function to call several times a second. */
export function createFindMoved({ client, nowMs, state, isCoordinator, introduce, log }: FindMovedOptions): () => void {
  const isMissed = (node: string): boolean => !isHeard(state(), nodeId(node), nowMs())
  const look = async (): Promise<void> => {
    const { items } = await client.list(paths.nodes, { project: nodeView })
    const missed = items.filter(({ name }) => isMissed(name))
    introduce(
      missed.flatMap(({ name, annotations }) => {
        const identity = parseIdentity(annotations[AGENT_ANNOTATION])
        return typeof identity === 'string' ? [] : [{ node: nodeId(name), addresses: identity.addresses }]
      }),
    )
  }
  const poll = createPoll(look, { nowMs, everyMs: LOOK_EVERY_MS, onError: (error) => log.debug({ error }, 'cannot list the Nodes') })
  return () => {
    const { durable, process } = state()
    if (!process.isApiReachable) return
    if (durable.membership?.members.some(({ node }) => isMissed(node)) !== true) return
    // One agent with a permit is enough, because the next epoch informs the others.
    if (hasPermit(state(), nowMs()) && !isCoordinator()) return
    poll.runIfDue()
  }
}
