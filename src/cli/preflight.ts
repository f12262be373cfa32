/** `roomfence check --pre`, from a workstation. */
import { readSmallFile } from '../disk/limited-read.ts'
import type { CheckResult } from '../conditions/report.ts'
import { linstorAt } from '../storage/linstor/rest.ts'
import type { Cluster } from '../preflight/preflight-lines.ts'
import { judgeCluster, readForPreflight } from '../preflight/preflight.ts'
import { createKubeClient } from '../kubernetes/client.ts'
import { kubeconfigCredentials } from '../kubernetes/credentials.ts'
import { isKubeError } from '../kubernetes/errors.ts'
import { defaultKubeconfig } from './options.ts'

export interface PreflightArguments {
  readonly kubeconfig?: string
  readonly context?: string
  readonly roomLabel: string
  readonly linstor?: string
  readonly linstorSecret?: string
}

export async function runPreflight({
  kubeconfig = defaultKubeconfig(),
  context,
  roomLabel,
  linstor: url,
  linstorSecret: file,
}: PreflightArguments): Promise<{ readonly results: readonly CheckResult[]; readonly cluster: Cluster }> {
  const linstor =
    url === undefined ? undefined : linstorAt({ url, secret: file === undefined ? undefined : readSmallFile(file).toString() })
  const client = createKubeClient({ credentials: kubeconfigCredentials(kubeconfig, context) })
  try {
    const cluster = await readForPreflight(client, roomLabel, true, linstor?.ask)
    return { results: judgeCluster(cluster), cluster }
  } catch (cause) {
    if (!isKubeError(cause)) throw cause
    throw new Error(`${cause.message}. Check that kubectl can list Nodes and pods with the same kubeconfig and context.`, { cause })
  } finally {
    client.close()
    linstor?.close()
  }
}
