/**
 * Finds the privileged pods that may serve storage, such as Longhorn's share manager. The kubelet's directory does not identify them, so
 * the agent asks the API server once for each new pod and saves the answer. Adapter.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isLauncher } from '../../../domain/containment/workloads.ts'
import { readServing, writeServing } from '../../../domain/containment/serving-file.ts'
import type { Env } from '../../../domain/env.ts'
import { listPodsOn, mayServeStorage } from '../../../lib/kubernetes/pod.ts'

const POLL_INTERVAL_MS = 5_000

export class ServingPods {
  /** By pod uid. */
  #known: ReadonlyMap<string, boolean> = new Map()

  constructor(env: Env) {
    void this.#run(env)
  }

  readonly isServing = (podUid: string): boolean => this.#known.get(podUid) === true

  async #run(env: Env): Promise<void> {
    this.#known = new Map((await readServing(env.configuration.stateDirectory)).map((uid) => [uid, true]))
    while (!env.signal.aborted) {
      await this.#update(env).catch((error: unknown) => env.log.debug({ error }, 'cannot ask which pods serve storage'))
      await env.sleep(POLL_INTERVAL_MS, env.signal)
    }
  }

  async #update({ configuration: { node, stateDirectory, containment }, client, signal }: Env): Promise<void> {
    const pods = join(containment.kubeletDirectory, 'pods')
    const here = (await readdir(pods)).filter((uid) => uid !== containment.podUid)
    const added = here.filter((uid) => !this.#known.has(uid))
    if (added.length === 0) return
    // A launcher serves no storage. During a failover, new launchers would cause a large list every few seconds.
    const areLaunchers = (await Promise.all(added.map((uid) => isLauncher(join(pods, uid))))).every(Boolean)
    const serving = areLaunchers ? [] : (await listPodsOn(client, node, { signal })).filter(mayServeStorage).map(({ uid }) => uid)
    // Keep the earlier answer for deleted and static pods, which the list lacks.
    this.#known = new Map(here.map((uid) => [uid, serving.includes(uid) || this.isServing(uid)]))
    if (!areLaunchers) await writeServing(stateDirectory, here.filter(this.isServing))
  }
}
