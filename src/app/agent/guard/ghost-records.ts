/** Lets the VMs that a fence has killed return to this node (docs/protocol/containment.md, "KubeVirt's ghost records"). Adapter. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { namesIn } from '../../../domain/containment/workloads.ts'
import type { Env } from '../../../domain/env.ts'
import { GRACEFUL_SECONDS } from '../../../domain/failover/plan/held-mounts.ts'
import { readSmallFileAsync } from '../../../lib/disk/files.ts'
import { ignoring, isKubeError } from '../../../lib/kubernetes/errors.ts'
import { listPodsOn, type PodView } from '../../../lib/kubernetes/pod.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'

/** Below the host's /proc. KubeVirt calls it /var/run, but that link would lead back into this container. */
const RECORDS = '1/root/run/kubevirt-private/ghost-records'

/** The uids of the pods that have processes. */
type ReadAlive = () => Promise<readonly string[]>

const isHandler = ({ labels, owner, isTerminating }: PodView): boolean =>
  labels['kubevirt.io'] === 'virt-handler' && owner?.kind === 'DaemonSet' && !isTerminating

/** A record names the socket in its launcher's pod. The pods are read last, so that a VM that has just started keeps its record. */
async function staleRecords(directory: string, readAlive: ReadAlive): Promise<readonly string[]> {
  const files = (await namesIn(directory)).map((name) => join(directory, name))
  // virt-handler may remove a record meanwhile.
  const texts = await Promise.all(files.map(async (file) => readSmallFileAsync(file).catch(() => '')))
  const alive = files.length > 0 ? await readAlive() : []
  return files.filter((_, index) => {
    const podUid = /\/pods\/([\w-]+)\//.exec(texts[index] ?? '')?.[1]
    return podUid !== undefined && !alive.includes(podUid)
  })
}

/** Call it after an un-fence. @throws KubeError only if another attempt can help, because the node is of use even if this fails. */
export async function clearGhostRecords({ configuration, client, signal, log }: Env, readAlive: ReadAlive): Promise<void> {
  if (configuration.isDryRun) return
  try {
    const stale = await staleRecords(join(configuration.drbd.hostProc, RECORDS), readAlive)
    if (stale.length === 0) return
    // virt-handler reads the files only when it starts. They go last, so that another attempt still finds them.
    for (const { namespace, name, uid } of (await listPodsOn(client, configuration.node, { signal })).filter(isHandler))
      await client
        .delete(paths.pod(namespace, name), { uid, gracePeriodSeconds: GRACEFUL_SECONDS, signal })
        .catch(ignoring('not-found', 'conflict'))
    await Promise.all(stale.map(async (file) => rm(file, { force: true })))
    log.info({ records: stale.length }, 'virt-handler restarts, so that the VMs that this fence has killed can return')
  } catch (error) {
    // A broken webhook must not keep the node in quarantine.
    if (isKubeError(error, 'unavailable', 'timeout', 'too-many-requests')) throw error
    log.warn(
      { error },
      'cannot clear KubeVirt’s ghost records: if this fence has killed VMs here, reboot this node so that they can return',
    )
  }
}
