/** Whether a node's agent reports that its workloads are contained. */
import { readStatus } from '../../../app/agent/requests/client.ts'
import type { DemoNode } from '../../stand-ins/nodes/node.ts'

const ASK_TIMEOUT_MS = 1_000

/** Also true while the agent does not answer, because frozen workloads stay frozen. */
export async function isContained({ paths }: DemoNode): Promise<boolean> {
  try {
    const status = (await readStatus(paths.agentState, ASK_TIMEOUT_MS)) as { readonly containment: { readonly target: string } }
    return status.containment.target !== 'none'
  } catch {
    return true
  }
}
