/**
 * Finds the privileged pods that may serve storage, such as Longhorn's share manager. The kubelet's directory does not identify them, so
 * the agent asks the API server once for each new pod and saves the answer. Adapter.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Configuration } from '../../../domain/config/schema.ts'
import { isLauncher, readServing, writeServing } from '../../../domain/containment/workloads.ts'
import type { KubeClient } from '../../../lib/kubernetes/client.ts'
import { mayServeStorage, podView } from '../../../lib/kubernetes/pod.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import type { Log } from '../../../lib/observe/log.ts'

export interface ServingPods {
  readonly isServing: (podUid: string) => boolean
  readonly stop: () => void
}

export interface ServingPodsOptions {
  readonly configuration: Pick<Configuration, 'node' | 'stateDirectory' | 'containment'>
  /** Without a client, only saved answers are used. */
  readonly client: KubeClient | undefined
  readonly log: Log
}

const LOOK_EVERY_MS = 5_000

export function watchServingPods({ configuration, client, log }: ServingPodsOptions): ServingPods {
  const { node, stateDirectory, containment } = configuration
  const stopping = new AbortController()
  /** By pod uid. */
  let known: ReadonlyMap<string, boolean> = new Map()

  const look = async (): Promise<void> => {
    const pods = join(containment.kubeletDirectory, 'pods')
    const here = (await readdir(pods)).filter((uid) => uid !== containment.podUid)
    const added = here.filter((uid) => !known.has(uid))
    if (client === undefined || added.length === 0) return
    // A launcher serves no storage. During a failover, new launchers would cause a large list every few seconds.
    if ((await Promise.all(added.map((uid) => isLauncher(join(pods, uid))))).every(Boolean)) {
      known = new Map(here.map((uid) => [uid, known.get(uid) === true]))
      return
    }
    const { items } = await client.list(paths.pods, {
      project: (object) => {
        const pod = podView(object)
        return [pod.uid, mayServeStorage(pod)] as const
      },
      fieldSelector: `spec.nodeName=${node}`,
      signal: stopping.signal,
    })
    const bound = new Map(items)
    // Keep the earlier answer for deleted and static pods, which the list lacks.
    known = new Map(here.map((uid) => [uid, (bound.get(uid) ?? false) || known.get(uid) === true]))
    await writeServing(
      stateDirectory,
      here.filter((uid) => known.get(uid)),
    )
  }
  const lookOn = async (): Promise<void> => {
    known = new Map((await readServing(stateDirectory)).map((uid) => [uid, true]))
    while (!stopping.signal.aborted) {
      await look().catch((error: unknown) => log.debug({ error }, 'cannot ask which pods serve storage'))
      await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS).unref())
    }
  }
  void lookOn()
  return { isServing: (podUid) => known.get(podUid) === true, stop: () => stopping.abort() }
}
