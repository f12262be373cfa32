/** `roomfence check --pre`, from a workstation. */
import { linstorAt } from '../../domain/storage/linstor.ts'
import { readSmallFile } from '../../lib/disk/files.ts'
import { createKubeClient } from '../../lib/kubernetes/client.ts'
import { kubeconfigCredentials } from '../../lib/kubernetes/credentials.ts'
import { isKubeError } from '../../lib/kubernetes/errors.ts'
import type { CheckResult } from '../../report/conditions/report.ts'
import type { Cluster } from '../../report/preflight/preflight-lines.ts'
import { judgeCluster, readForPreflight } from '../../report/preflight/preflight.ts'
import { defaultKubeconfig } from './options.ts'

export interface PreflightArguments {
  readonly kubeconfig?: string
  readonly context?: string
  readonly roomLabel: string
  readonly linstor?: string
  readonly linstorSecret?: string
  readonly etcdRooms?: string
  readonly apiServerRooms?: string
}

const listOf = (text = ''): readonly string[] => text.split(/[\s,]+/).filter((word) => word !== '')

export async function runPreflight({
  kubeconfig = defaultKubeconfig(),
  context,
  roomLabel,
  linstor: url,
  linstorSecret: file,
  etcdRooms,
  apiServerRooms,
}: PreflightArguments): Promise<{ readonly results: readonly CheckResult[]; readonly cluster: Cluster }> {
  const linstor =
    url === undefined ? undefined : linstorAt({ url, secret: file === undefined ? undefined : readSmallFile(file).toString() })
  const client = createKubeClient({ credentials: kubeconfigCredentials(kubeconfig, context) })
  try {
    const read = await readForPreflight(client, roomLabel, true, linstor?.ask)
    const stated = { etcd: listOf(etcdRooms), apiServers: listOf(apiServerRooms) }
    const cluster = { ...read, controlPlane: { found: read.controlPlane?.found, stated, hasTakeover: etcdRooms === 'takeover' } }
    return { results: judgeCluster(cluster), cluster }
  } catch (cause) {
    if (!isKubeError(cause)) throw cause
    throw new Error(`${cause.message}. Check that kubectl can list Nodes and pods with the same kubeconfig and context.`, { cause })
  } finally {
    client.close()
    linstor?.close()
  }
}
