/** Both sides of the roll call of `roomfence init`. Adapter shell. */
import { randomUUID } from 'node:crypto'
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import { type Peer } from '../../../consensus/wire/peer-addresses.ts'
import type { Env } from '../../../domain/env.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { ignoring, isKubeError } from '../../../lib/kubernetes/errors.ts'
import { AGENT_ANNOTATION, listNodes } from '../../../lib/kubernetes/node.ts'
import { named, paths } from '../../../lib/kubernetes/resources.ts'
import { realClock, sleep } from '../../../lib/time/clock.ts'
import type { Network } from '../peers/network.ts'
import {
  doAllHear,
  type Hearing,
  hearingOf,
  ROLL_CALL_NAME,
  type RollCall,
  type RollCallAnswer,
  rollCallPath,
} from '../state/membership-source.ts'

// Asks all agents which peers they hear, for `roomfence init`, and waits until everybody hears everybody.

const LOOK_EVERY_MS = 500

/** @returns the last answers, once all agents hear each other or `timeoutMs` has passed. Rejects with `KubeError`. */
export async function callRoll(
  client: KubeClient,
  namespace: string,
  agents: readonly Peer[],
  timeoutMs: number,
): Promise<readonly Hearing[]> {
  const call: RollCall = { id: randomUUID(), agents: agents.map(({ node, addresses }) => ({ node, addresses })) }
  const uid = await writeCall(client, namespace, call)
  try {
    const untilMs = realClock.nowMs() + timeoutMs
    for (;;) {
      const hearings = await readHearings(client, call)
      if (doAllHear(hearings) || realClock.nowMs() > untilMs) return hearings
      await sleep(LOOK_EVERY_MS)
    }
  } finally {
    await removeCall(client, namespace, uid)
  }
}

async function readHearings(client: KubeClient, { id, agents }: RollCall): Promise<readonly Hearing[]> {
  const items = await listNodes(client)
  const identities = new Map(items.map(({ name, annotations }) => [name, annotations[AGENT_ANNOTATION]]))
  return agents.map(({ node }) => hearingOf(node, identities.get(node), id))
}

async function writeCall(client: KubeClient, namespace: string, call: RollCall): Promise<string> {
  const body = {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: ROLL_CALL_NAME, namespace },
    data: { call: JSON.stringify(call) },
  }
  const create = async (): Promise<string> => named(await client.create(paths.configMaps(namespace), body)).uid
  try {
    return await create()
  } catch (error) {
    if (!isKubeError(error, 'already-exists', 'conflict')) throw error
    // Left over from an init that was stopped.
    await removeCall(client, namespace, named(await client.get(rollCallPath(namespace))).uid)
    return create()
  }
}

async function removeCall(client: KubeClient, namespace: string, uid: string): Promise<void> {
  await client.delete(rollCallPath(namespace), { uid }).catch(ignoring('not-found', 'conflict'))
}

/** A killed `init` leaves its roll call behind, so the answers end after this time. */
const ANSWER_FOR_MS = 60_000

/** Answers a roll call with the peers that this agent hears. Before that, an agent without a membership sends nothing. */
export class RollCallAnswers {
  readonly #env: Env
  readonly #network: Network
  readonly #failingChecks: () => readonly string[]
  #call = { id: '', sinceMs: 0 }

  constructor(env: Env, network: Network, failingChecks: () => readonly string[]) {
    this.#env = env
    this.#network = network
    this.#failingChecks = failingChecks
  }

  /** Call it once a second. @returns undefined if there is nothing to report yet */
  answer({ id, agents }: RollCall): RollCallAnswer | undefined {
    const nowMs = this.#env.nowMs()
    const { self, process, timings } = this.#env.state()
    const others = agents.filter(({ node }) => node !== self.node)
    if (id !== this.#call.id) {
      this.#call = { id, sinceMs: nowMs }
      this.#network.introduce(others)
    }
    const ageMs = nowMs - this.#call.sinceMs
    if (ageMs > ANSWER_FOR_MS) return undefined
    // Sends the same join request as any node that is not a member.
    for (const { node } of others) this.#network.send(node, { kind: 'join', room: self.room, addresses: self.addresses })
    const heardAtMs = (node: NodeId): number =>
      Math.max(this.#network.unverifiedAtMs.get(node) ?? -Infinity, process.contacts.get(node)?.heardAtMs ?? -Infinity)
    const unheard = others.map(({ node }) => node).filter((node) => nowMs - heardAtMs(node) > timings.detectMs)
    // The other agents need time to see the roll call.
    return unheard.length > 0 && ageMs < timings.detectMs ? undefined : { id, unheard, failing: this.#failingChecks() }
  }
}
