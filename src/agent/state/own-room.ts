/** Determines this node's room: from the membership, or from its label before genesis and during maintenance. Adapter. */
import pRetry from 'p-retry'
import type { KubeClient } from '../../kubernetes/client.ts'
import type { Log } from '../../observe/log.ts'
import type { NodeId, Room } from '../../protocol/ids.ts'
import { isMovable, memberOf } from '../../protocol/membership.ts'
import type { Durable, Input, State } from '../../protocol/state.ts'
import { createPoll } from '../../time/poll.ts'
import { readRoom } from './membership-source.ts'

const FIRST_RETRY_MS = 250
const LONGEST_RETRY_MS = 5_000
const LOG_EVERY_TRIES = 10
const LOOK_EVERY_MS = 5_000

export interface Labelled {
  readonly client: KubeClient
  readonly node: NodeId
  readonly roomLabel: string
  readonly log: Log
}

/** Retries indefinitely, because an agent cannot work without its room. */
export async function learnOwnRoom(durable: Durable | undefined, { client, node, roomLabel, log }: Labelled): Promise<Room> {
  const known = durable?.membership && memberOf(durable.membership, node)
  if (known) return known.room
  return pRetry(() => readRoom(client, node, roomLabel), {
    retries: Infinity,
    factor: 1.5,
    minTimeout: FIRST_RETRY_MS,
    maxTimeout: LONGEST_RETRY_MS,
    shouldRetry: () => true,
    onFailedAttempt: ({ attemptNumber, error }) => {
      if (attemptNumber % LOG_EVERY_TRIES === 1) log.warn(`waiting to learn this node's room: ${error.message}`)
    },
  })
}

/**
 * During maintenance the room follows the label. The node may have been off when that began, so the label is polled. @returns a function to
 * call about twice a second
 */
export function createFollowLabel(
  { client, node, roomLabel, log }: Labelled,
  { state, feed, nowMs }: { readonly state: () => State; readonly feed: (input: Input) => void; readonly nowMs: () => number },
): () => void {
  const look = async (): Promise<void> => {
    const room = await readRoom(client, node, roomLabel)
    if (room === state().self.room) return
    log.warn({ room }, `this node is in maintenance, and its room label has changed: it is in ${room} now`)
    feed({ kind: 'room', room })
  }
  const poll = createPoll(look, { nowMs, everyMs: LOOK_EVERY_MS, onError: (error) => log.debug({ error }, 'cannot read the room label') })
  return () => {
    const { durable, process } = state()
    const member = durable.membership && memberOf(durable.membership, node)
    if (member && isMovable(member) && process.isApiReachable) poll.runIfDue()
  }
}
