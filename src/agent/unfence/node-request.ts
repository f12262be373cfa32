/** Writes an un-fence request from the control socket to the Node, where the coordinator answers it. */
import { writeRequest } from '../../failover/unfence/annotations.ts'
import type { KubeClient } from '../../kubernetes/client.ts'
import type { Log } from '../../observe/log.ts'
import type { NodeId } from '../../protocol/ids.ts'

/** Tries once, because the client repeats its request. @returns the coordinator's reply, once there is one */
export async function writeUnfenceRequest(
  node: NodeId,
  value: string,
  { client, signal, log }: { readonly client: KubeClient; readonly signal: AbortSignal; readonly log: Log },
): Promise<string | undefined> {
  try {
    return await writeRequest(client, node, value, signal)
  } catch (error) {
    log.warn({ error, node }, `the un-fence of ${node} is not on its Node yet: it needs the API server`)
    return undefined
  }
}
