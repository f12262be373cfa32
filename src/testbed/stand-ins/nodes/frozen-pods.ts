/**
 * Simulates frozen cgroups. On a real node, a pod's cgroup stays frozen after a kill, so restarted containers do not run until the agent
 * thaws it. The demo uses process groups, which lack that behaviour.
 */
import type { NodeHost } from './node.ts'

/** @param isContained whether the node's agent holds what runs there now */
export function withFrozenPods(host: NodeHost, isContained: () => Promise<boolean>): NodeHost {
  const hasRun = new Set<string>()
  return Object.create(host, {
    startPod: {
      value: async (pod: Parameters<NodeHost['startPod']>[0]): Promise<void> => {
        const life = `${host.bootId} ${pod.uid}`
        if (hasRun.has(life) && (await isContained())) throw new Error(`pod ${pod.namespace}/${pod.name}: its cgroup is frozen`)
        hasRun.add(life)
        await host.startPod(pod)
      },
    },
  }) as NodeHost
}
