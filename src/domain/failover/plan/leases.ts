/** Releases the leader-election Leases of fenced nodes, so that the next candidate leads without a wait of its own. Pure. */
import type { NodeId } from '../../../consensus/protocol/ids.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import type { LeaseView } from '../../../lib/kubernetes/resources.ts'
import type { FenceStatus, RecordedLease } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import { isOff } from '../fence/proofs.ts'
import type { AgeMs, PlanInput } from './plan-input.ts'
import type { Step } from './steps.ts'

/** The kubelets' Leases are not for leader election, and are never changed. */
export const NODE_LEASE_NAMESPACE = 'kube-node-lease'

/** These owners give their pods unique names with a random suffix. */
const namesAtRandom = ['ReplicaSet', 'DaemonSet', 'Job', 'ReplicationController']

/**
 * The leases held by a pod of these, or by a process on one of the nodes. Holders call themselves by pod name, or by host name, followed by `_` and
 * a random part or not (client-go, KubeVirt, CSI sidecars). A host name may have capitals, and a domain that the Node's name lacks; a pod name may have a fixed
 * end (cert-manager). `web-0` is a name in every namespace: such a pod is only taken for a holder in its own.
 */
export function leasesOfNodes(nodes: readonly string[], pods: readonly PodView[], leases: readonly LeaseView[]): readonly RecordedLease[] {
  const held = leases.flatMap((lease) => {
    if (lease.namespace === NODE_LEASE_NAMESPACE || lease.holder === '') return []
    const holder = lease.holder.toLowerCase()
    const [host = ''] = holder.split('_')
    return [{ lease, names: [holder, host, host.split('.')[0] ?? ''], beginnings: beginningsOf(holder) }]
  })
  // A large room has thousands of pods, and few of them lead.
  const asked = new Set(held.flatMap(({ names, beginnings }) => [...names, ...beginnings]))
  const nodeByName = new Map<string, string>(nodes.map((node) => [node, node]))
  const neverTwice = new Map<string, string>()
  for (const pod of pods) {
    if (!asked.has(pod.name)) continue
    nodeByName.set(`${pod.namespace}/${pod.name}`, pod.nodeName)
    if (!namesAtRandom.includes(pod.owner?.kind ?? '')) continue
    nodeByName.set(pod.name, pod.nodeName)
    neverTwice.set(pod.name, pod.nodeName)
  }
  return held.flatMap(({ lease: { namespace, name, holder }, names, beginnings }) => {
    const node =
      names.flatMap((one) => nodeByName.get(`${namespace}/${one}`) ?? nodeByName.get(one) ?? [])[0] ??
      beginnings.flatMap((one) => neverTwice.get(one) ?? [])[0]
    return node === undefined ? [] : [{ namespace, name, holder, node, released: false }]
  })
}

/** Every prefix that ends before a hyphen. */
const beginningsOf = (holder: string): readonly string[] => [...holder.matchAll(/-/g)].map(({ index }) => holder.slice(0, index))

/** The leases recorded before and those that are new; those that another holder has by now need no release. */
export function mergeLeases({ snapshot, committed }: PlanInput): FenceStatus['leases'] {
  const known = snapshot.recorded.leases
  const isKnown = new Set(known.map((lease) => `${fullName(lease)} ${lease.holder}`))
  const found = leasesOfNodes(committed.nodes, snapshot.pods, snapshot.leases).filter(
    (lease) => !isKnown.has(`${fullName(lease)} ${lease.holder}`),
  )
  // A Lease whose holder has changed needs no release.
  const holders = new Map(snapshot.leases.map((lease) => [fullName(lease), lease.holder]))
  return [...known, ...found].map((lease) => {
    const holder = holders.get(fullName(lease))
    return holder === undefined || holder === lease.holder ? lease : { ...lease, released: true }
  })
}

export interface LeaseReleases {
  readonly steps: readonly Step[]
  /** The time until the next Lease has expired. */
  readonly dueInMs: number | undefined
}

/**
 * Containment leaves static pods and Deployments running, so a leader outlives every proof but a power-off. Without that proof, a Lease is
 * released only when this agent has seen the same version of it for its whole duration. A standby would take it over at that moment, so
 * this assumes no more than the election itself. It helps a candidate that starts later, which would count from its own first look.
 */
export function leaseReleases({ snapshot, proofs }: PlanInput, leases: readonly RecordedLease[], ageMs: AgeMs): LeaseReleases {
  const listed = new Map(snapshot.leases.map((lease) => [fullName(lease), lease]))
  const steps: Step[] = []
  let dueInMs: number | undefined
  for (const lease of leases) {
    if (lease.released) continue
    const step = { kind: 'release-lease', key: `lease ${fullName(lease)} ${lease.holder}`, lease } as const
    const { resourceVersion = '', durationMs = 0 } = listed.get(fullName(lease)) ?? {}
    if (isOff(proofs.node(lease.node as NodeId))) steps.push({ ...step, why: `its holder ${lease.holder} stopped with node ${lease.node}` })
    else if (durationMs > 0) {
      const leftMs = durationMs - ageMs(`${step.key} ${resourceVersion}`)
      if (leftMs > 0) dueInMs = Math.min(dueInMs ?? Infinity, leftMs)
      else steps.push({ ...step, resourceVersion, why: `its holder ${lease.holder} has not renewed it for ${durationMs / 1_000} s` })
    }
  }
  return { steps, dueInMs }
}
