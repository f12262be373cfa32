/** What a fence puts on its nodes. Adapter. */
import type { KubeClient } from '../../kubernetes/client.ts'
import { isKubeError } from '../../kubernetes/errors.ts'
import { type NodeView, nodeView, paths } from '../../kubernetes/resources.ts'
import { nodeWithVolumes } from '../../kubernetes/volumes-in-use.ts'
import { EXCLUDE_LABEL, mayExclude } from '../fence/medik8s.ts'
import { EXCLUDED_ANNOTATION } from '../fence/names.ts'
import { type FencedIn, fencedEpoch, hasTaint, isUnfencedSince, outOfServiceTaint, staleUnfencePatch, withTaint } from '../fence/taints.ts'
import type { Step } from '../plan/steps.ts'
import { type CallLimits, type StepOutcome, unlessReplaced } from './outcome.ts'

/** A node carries the taint of a later fence: this one is out of date and must do nothing more. */
export class SupersededError extends Error {
  constructor(node: string, byEpoch: number) {
    super(`node ${node} is already fenced by the later epoch ${byEpoch}`)
    this.name = 'SupersededError'
  }
}

const TAINT_ATTEMPTS = 10

type Tainting = Pick<Extract<Step, { kind: 'taint' }>, 'node' | 'taint' | 'bootId'>

/** Retries on conflicts, because other controllers also write taints during an outage. */
export async function taintNode(
  client: KubeClient,
  { node: name, taint, bootId }: Tainting,
  fence: FencedIn,
  call: CallLimits,
): Promise<StepOutcome> {
  for (let attempt = 1; ; attempt++) {
    let node: NodeView
    try {
      node = nodeView(await client.get(paths.node(name), call))
    } catch (error) {
      if (isKubeError(error, 'not-found')) return 'gone'
      throw error
    }
    const fencedBy = fencedEpoch(node.taints)
    if (fencedBy !== undefined && fencedBy > fence.epoch) throw new SupersededError(name, fencedBy)
    // The resource version makes this atomic: a concurrent un-fence causes a 409.
    if (isUnfencedSince(node.annotations, fence)) return 'replaced'
    const taints = withTaint(node.taints, taint)
    if (taints === node.taints) return 'done'
    // After an outage of the API server, the plan may predate a reboot in which the kubelet has mounted the volumes again.
    if (bootId !== undefined && bootId !== node.bootId) return 'replaced'
    const metadata = { resourceVersion: node.resourceVersion, ...staleUnfencePatch(node, fence) }
    try {
      await client.patchMerge(paths.node(name), { metadata, spec: { taints } }, call)
      return 'done'
    } catch (error) {
      if (!isKubeError(error, 'conflict') || attempt >= TAINT_ATTEMPTS) throw error
    }
  }
}

export async function checkBoot(client: KubeClient, { node, bootId }: Omit<Tainting, 'taint'>, call: CallLimits): Promise<StepOutcome> {
  return nodeView(await client.get(paths.node(node), call)).bootId === bootId ? 'done' : 'replaced'
}

/** `replaced` means that the Node changed meanwhile. */
export async function putBackInService(client: KubeClient, name: string, call: CallLimits): Promise<StepOutcome> {
  const { resourceVersion, taints } = nodeView(await client.get(paths.node(name), call))
  const kept = taints.filter((taint) => !hasTaint([taint], outOfServiceTaint))
  return unlessReplaced(client.patchMerge(paths.node(name), { metadata: { resourceVersion }, spec: { taints: kept } }, call))
}

/** `replaced` means that the node no longer belongs to this fence, or that it kept changing. */
export async function releaseVolumes(
  client: KubeClient,
  { node: name, volumes }: Pick<Extract<Step, { kind: 'release-volumes' }>, 'node' | 'volumes'>,
  fence: FencedIn,
  call: CallLimits,
): Promise<StepOutcome> {
  let outcome: StepOutcome = 'replaced'
  for (let attempt = 1; attempt <= TAINT_ATTEMPTS && outcome === 'replaced'; attempt++) {
    const { resourceVersion, taints, annotations, volumesInUse = [] } = nodeWithVolumes(await client.get(paths.node(name), call))
    // The resource version makes this atomic: a concurrent un-fence causes a 409.
    if (fencedEpoch(taints) !== fence.epoch || isUnfencedSince(annotations, fence)) return 'replaced'
    const status = { volumesInUse: volumesInUse.filter((volume) => !volumes.includes(volume)) }
    outcome = await unlessReplaced(client.patchMerge(`${paths.node(name)}/status`, { metadata: { resourceVersion }, status }, call))
  }
  return outcome
}

/** Sets Medik8s' exclude label. `replaced` means that a remediation has begun, or that the label exists. */
export async function excludeNode(client: KubeClient, name: string, fence: FencedIn, call: CallLimits): Promise<StepOutcome> {
  const node = nodeView(await client.get(paths.node(name), call))
  if (isUnfencedSince(node.annotations, fence) || !mayExclude(node)) return 'replaced'
  // The resource version prevents stopping a remediation that starts concurrently.
  const { resourceVersion } = node
  const metadata = { resourceVersion, labels: { [EXCLUDE_LABEL]: 'true' }, annotations: { [EXCLUDED_ANNOTATION]: String(fence.epoch) } }
  return unlessReplaced(client.patchMerge(paths.node(name), { metadata }, call))
}
