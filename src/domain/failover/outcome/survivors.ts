/** The VMs that ran outside the fenced nodes when a fence began. The Fence does not list them, but the loss can stop them too. Pure. */
import type { Fence } from '../fence/fence.ts'
import type { LiveVms } from './live-vms.ts'

export interface Survivor {
  readonly namespace: string
  readonly name: string
  readonly node: string
  /** The wall clock when it was first seen not to run. Absent while it runs. */
  readonly stoppedAtMs?: number
}

/** @param before the previous result for this fence. Without one, the VMs that run now are taken. */
export function followSurvivors(before: readonly Survivor[] | undefined, fence: Fence, live: LiveVms, nowMs: number): readonly Survivor[] {
  const { spec, status } = fence
  const running =
    before ??
    (status.phase === 'Unfenced'
      ? []
      : [...live.instances.values()].filter(({ phase, node }) => phase === 'Running' && !spec.nodes.includes(node)))
  return running.map(({ namespace, name, node, stoppedAtMs = nowMs }: Survivor) => {
    const instance = live.instances.get(`${namespace}/${name}`)
    return instance?.phase === 'Running' ? { namespace, name, node: instance.node } : { namespace, name, node, stoppedAtMs }
  })
}
