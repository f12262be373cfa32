/** Asks all agents which peers they hear, for `roomfence init`, and waits until everybody hears everybody. Adapter shell. */
import { randomUUID } from 'node:crypto'
import type { KubeClient } from '../../kubernetes/client.ts'
import { isKubeError } from '../../kubernetes/errors.ts'
import { AGENT_ANNOTATION, nodeView, paths } from '../../kubernetes/resources.ts'
import { nowMs, sleep } from '../../time/clock.ts'
import { type CalledAgent, doAllHear, type Hearing, hearingOf, type RollCall, ROLL_CALL_NAME, rollCallPath } from '../state/roll-call.ts'

const LOOK_EVERY_MS = 500

/** @returns the last answers, once all agents hear each other or `withinMs` has passed. Rejects with `KubeError`. */
export async function callRoll(
  client: KubeClient,
  namespace: string,
  agents: readonly CalledAgent[],
  withinMs: number,
): Promise<readonly Hearing[]> {
  const call: RollCall = { id: randomUUID(), agents: agents.map(({ node, addresses }) => ({ node, addresses })) }
  const uid = await writeCall(client, namespace, call)
  try {
    const untilMs = nowMs() + withinMs
    for (;;) {
      const hearings = await readHearings(client, call)
      if (doAllHear(hearings) || nowMs() > untilMs) return hearings
      await sleep(LOOK_EVERY_MS)
    }
  } finally {
    await removeCall(client, namespace, uid)
  }
}

async function readHearings(client: KubeClient, { id, agents }: RollCall): Promise<readonly Hearing[]> {
  const { items } = await client.list(paths.nodes, { project: nodeView })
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
  const create = async (): Promise<string> => uidOf(await client.create(rollCallPath(namespace).replace(`/${ROLL_CALL_NAME}`, ''), body))
  try {
    return await create()
  } catch (error) {
    if (!isKubeError(error, 'already-exists') && !isKubeError(error, 'conflict')) throw error
    // Left over from an init that was stopped.
    await removeCall(client, namespace, uidOf(await client.get(rollCallPath(namespace))))
    return create()
  }
}

async function removeCall(client: KubeClient, namespace: string, uid: string): Promise<void> {
  try {
    await client.delete(rollCallPath(namespace), { uid })
  } catch (error) {
    if (!isKubeError(error, 'not-found') && !isKubeError(error, 'conflict')) throw error
  }
}

const uidOf = (object: unknown): string => (object as { readonly metadata: { readonly uid: string } }).metadata.uid
