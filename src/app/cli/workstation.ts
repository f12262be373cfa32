/** How a command on a workstation reaches the cluster and the agents, with the operator's own credentials. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter } from 'node:path'
import { promisify } from 'node:util'
import { createKubeClient, type KubeClient } from '../../lib/kubernetes/client.ts'
import { kubeconfigCredentials } from '../../lib/kubernetes/credentials.ts'
import type { AgentStatus } from '../agent/queries/status.ts'
import { type ClusterOptions, defaultKubeconfig, PLUGIN } from './options.ts'

const PLUGIN_TIMEOUT_MS = 60_000

export function connect({ kubeconfig = defaultKubeconfig(), context }: ClusterOptions): KubeClient {
  if (!kubeconfig.split(delimiter).some((file) => existsSync(file)))
    throw new Error(`there is no kubeconfig at ${kubeconfig}. Run this command on a workstation where kubectl works, or use --kubeconfig.`)
  return createKubeClient({ credentials: kubeconfigCredentials(kubeconfig, context) })
}

/** The plugin ran and failed, so another attempt may succeed. */
export class AgentUnavailableError extends Error {}

/** Reads the status of one agent through the kubectl plugin. By default, the plugin chooses the agent. */
export async function statusByPlugin(
  { kubeconfig, context }: ClusterOptions,
  agent?: { readonly namespace: string; readonly node: string },
): Promise<AgentStatus> {
  const flags = Object.entries({ kubeconfig, context }).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}=${value}`]))
  const env = { ...process.env, ...(agent && { ROOMFENCE_NAMESPACE: agent.namespace, ROOMFENCE_NODE: agent.node }) }
  const options = { env, timeout: PLUGIN_TIMEOUT_MS, maxBuffer: 64 * 2 ** 20 }
  const { stdout } = await promisify(execFile)(PLUGIN, ['status', '-o', 'json', ...flags], options).catch((cause: unknown) => {
    const { code, stderr = '', message } = cause as NodeJS.ErrnoException & { readonly stderr?: string }
    if (code === 'ENOENT') throw new Error(`${PLUGIN} is not on your PATH. It comes with the npm package (docs/install.md).`, { cause })
    throw new AgentUnavailableError(`kubectl roomfence status failed: ${stderr.trim() || message}`, { cause })
  })
  const status = JSON.parse(stdout) as Partial<AgentStatus>
  // Without that right, the plugin prints the published status, which has no members.
  if (status.members === undefined) throw new Error('asking an agent needs the right to create pods/exec in its namespace (docs/access.md)')
  return status as AgentStatus
}
