/** Reads what the capacity count needs, page by page, and keeps only a few fields. Adapter shell. */
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { ignoring } from '../../../lib/kubernetes/errors.ts'
import { nodeView, type NodeView } from '../../../lib/kubernetes/node.ts'
import { claimsOf, isLauncher, mustRunOnce, podView, type PodView } from '../../../lib/kubernetes/pod.ts'
import { listAt, textAt } from '../../../lib/kubernetes/reading.ts'
import { type Share, SharedParts } from '../../../lib/kubernetes/sharing.ts'
import { type Amounts, fullNameOf, namespaceOf, paths } from '../../../lib/kubernetes/resources.ts'
import { constraintsOf, type NodeTerms, volumeNodeAffinity } from '../../../lib/kubernetes/scheduling.ts'
import { persistentVolumeView } from '../../../lib/kubernetes/volumes.ts'
import type { CountedPod } from '../../scheduling/placement.ts'
import { fullName, isOptedOut } from '../fence/names.ts'
import { skipReason } from '../plan/classify.ts'
import { additionsOf, type GuestSpec, guestSpec, isPredictable, type Launcher, nextConstraints, templateSpec } from './next-start.ts'

/** What a VM needs at its next start, besides a place for its launcher. */
export interface NextStart extends Pick<GuestSpec, 'references' | 'hostDisks'> {
  readonly isPredictable: boolean
  /** The claims of its disks and of its TPM and EFI state. */
  readonly claims: readonly string[]
  /** The claims of the disks that only the running instance has. */
  readonly lostClaims: readonly string[]
  /** The node affinities of its hot-plugged disks. The scheduler ignores them when it places the launcher. */
  readonly hotplugAffinities: readonly NodeTerms[]
  /** The network definitions that do not exist. Undefined without the right to list them. */
  readonly missingNetworks: readonly string[] | undefined
}

/** What the count keeps of each pod in the cluster. */
export interface SeenPod extends CountedPod, Pick<PodView, 'owner'> {
  readonly claims: readonly string[]
  /** Only for launchers. */
  readonly createdAt?: string
  readonly nextStart?: NextStart
  /** Its condition Ready is not true. */
  readonly isUnready?: true
}

export interface SeenCluster {
  readonly nodes: readonly NodeView[]
  /** In the order in which a failover moves them: pods that need no proof first, and then by priority. */
  readonly pods: readonly SeenPod[]
}

/** A page of this many pods takes one or two megabytes. */
const PAGE = 250
const NETWORK_DEFINITIONS = '/apis/k8s.cni.cncf.io/v1/network-attachment-definitions'

export interface ReadOptions {
  readonly roomLabel?: string
  /** The schedulers that keep the rules of the default one. */
  readonly compatibleSchedulers?: readonly string[] | undefined
  /**
   * Given for a live migration: the claims, as `namespace/name`, whose volumes do not bind the new pod to a node. A migration keeps the
   * running instance, so the template does not count then.
   */
  readonly replacedClaims?: Iterable<string>
}

export async function readCluster(client: KubeClient, call: CallOptions = {}, options: ReadOptions = {}): Promise<SeenCluster> {
  const { roomLabel = 'topology.kubernetes.io/zone', compatibleSchedulers, replacedClaims } = options
  const { share } = new SharedParts()
  const list = async <T>(path: string, project: (object: unknown) => T | undefined, fieldSelector?: string): Promise<readonly T[]> =>
    (await client.list(path, { project, limit: PAGE, ...(fieldSelector !== undefined && { fieldSelector }), ...call })).items
  const nodes = await list(paths.nodes, nodeView)
  const running = 'spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed'
  const pods = await list(paths.pods, (object) => seenPod(object, share, compatibleSchedulers), running)
  const specs = async (path: string, specOf: (object: unknown) => GuestSpec) => {
    const project = (object: unknown) => [fullNameOf(object), sharedSpec(specOf(object), share)] as const
    return new Map(pods.some(isLauncher) ? await list(path, project).catch(ignoring('not-found', 'forbidden')) : [])
  }
  const instances = await specs(paths.virtualMachineInstances, (one) => guestSpec(one, namespaceOf(one), compatibleSchedulers))
  const templates = replacedClaims
    ? new Map<string, GuestSpec>()
    : await specs(paths.virtualMachines, (vm) => templateSpec(vm, compatibleSchedulers))
  const guests = [...instances.values(), ...templates.values()]
  const hasClaims = pods.some(({ claims }) => claims.length > 0) || guests.some(({ disks }) => disks.length > 0)
  const volumes = new Map(hasClaims ? await list(paths.persistentVolumes, (one) => affinityOfClaim(one, share)) : [])
  for (const claim of replacedClaims ?? []) volumes.delete(claim)
  const definitions = guests.some(({ references }) => references.networks.length > 0)
    ? await list(NETWORK_DEFINITIONS, fullNameOf)
        .catch(ignoring('not-found'))
        .then((names) => new Set(names), ignoring('forbidden'))
    : new Set<string>()
  const complete = withNextStarts(pods, { instances, templates, volumes, definitions, roomLabel, share })
  return { nodes, pods: complete.toSorted((a, b) => Number(needsProof(a)) - Number(needsProof(b)) || b.priority - a.priority) }
}

const sharedSpec = (spec: GuestSpec, share: Share): GuestSpec => ({
  ...spec,
  rules: share(spec.rules),
  demands: share(spec.demands),
  references: share(spec.references),
  hostDisks: share(spec.hostDisks),
})

/** All maps are by `namespace/name`. */
interface Related {
  readonly instances: ReadonlyMap<string, GuestSpec>
  readonly templates: ReadonlyMap<string, GuestSpec>
  /** The node affinity of each claim's volume. */
  readonly volumes: ReadonlyMap<string, NodeTerms>
  readonly definitions: ReadonlySet<string> | undefined
  readonly roomLabel: string
  readonly share: Share
}

const sumOf = (amounts: readonly Amounts[]): Amounts =>
  Object.fromEntries(
    [...new Set(amounts.flatMap((one) => Object.keys(one)))].map((key) => [key, amounts.reduce((sum, one) => sum + (one[key] ?? 0), 0)]),
  )

/** Makes each VM one unit: its launcher is replaced by that of its next start, which also takes the space of its hot-plug pods. */
function withNextStarts(pods: readonly SeenPod[], related: Related): readonly SeenPod[] {
  const { instances, templates, volumes, definitions, roomLabel, share } = related
  const ownerOf = ({ namespace, owner }: SeenPod): string => `${namespace}/${owner?.name}`
  const launchers = new Map(
    pods.filter(isLauncher).flatMap((pod): (readonly [SeenPod, Launcher])[] => {
      const running = instances.get(ownerOf(pod))
      return running ? [[pod, { createdAt: pod.createdAt ?? '', constraints: pod.constraints, running }]] : []
    }),
  )
  const byNamespace = Map.groupBy(launchers, ([pod]) => pod.namespace)
  const additions = new Map([...byNamespace].map(([namespace, all]) => [namespace, additionsOf([...new Map(all).values()], roomLabel)]))
  const launcherNames = new Set(pods.filter(isLauncher).map(fullName))
  const isFollower = (pod: SeenPod): boolean => pod.owner?.kind === 'Pod' && launcherNames.has(ownerOf(pod))
  const followers = Map.groupBy(pods.filter(isFollower), ownerOf)
  return pods.map((pod): SeenPod => {
    const affinitiesOf = (claims: readonly string[]): readonly NodeTerms[] =>
      claims.map((claim) => volumes.get(`${pod.namespace}/${claim}`)).filter((terms) => terms !== undefined)
    const present = { ...pod, volumeAffinities: affinitiesOf(pod.claims), ...(isFollower(pod) && { isStayingBehind: true }) }
    const [launcher, added] = [launchers.get(pod), additions.get(pod.namespace)]
    if (!launcher || !added) return present
    const { running } = launcher
    const next = templates.get(ownerOf(pod)) ?? running
    const [before, after] = [running.disks.map(({ claim }) => claim), next.disks.map(({ claim }) => claim)]
    const claims = [...new Set([...after, ...pod.claims.filter((claim) => !before.includes(claim))])]
    const hotplugged = next.disks.filter(({ isHotplugged }) => isHotplugged).map(({ claim }) => claim)
    const constraints = nextConstraints(launcher, next, added)
    const following = hotplugged.length === 0 ? [] : (followers.get(fullName(pod)) ?? [])
    const requests = sumOf([constraints, ...following.map((one) => one.constraints)].map((one) => one.requests))
    return {
      ...present,
      replacement: {
        labels: share({ ...pod.labels, ...next.labels }),
        constraints: share({ ...constraints, requests }),
        volumeAffinities: affinitiesOf(claims),
      },
      nextStart: {
        references: next.references,
        hostDisks: next.hostDisks,
        isPredictable: isPredictable(running, next),
        claims,
        lostClaims: before.filter((claim) => !after.includes(claim)),
        hotplugAffinities: affinitiesOf(hotplugged),
        missingNetworks: definitions && next.references.networks.filter((name) => !definitions.has(name)),
      },
    }
  })
}

const needsProof = (pod: SeenPod): boolean => mustRunOnce(pod) || pod.claims.length > 0

function affinityOfClaim(object: unknown, share: Share): readonly [string, NodeTerms] | undefined {
  const { claim } = persistentVolumeView(object)
  const terms = volumeNodeAffinity(object)
  return claim && terms && [fullName(claim), share(terms)]
}

function seenPod(object: unknown, share: Share, compatibleSchedulers: ReadOptions['compatibleSchedulers']): SeenPod {
  const pod = podView(object, share)
  const { namespace, name, nodeName, priority, labels, owner, tolerations } = pod
  const parsed = constraintsOf(object, compatibleSchedulers)
  const isUnready = listAt(object, 'status', 'conditions').some(
    (one) => textAt(one, 'type') === 'Ready' && textAt(one, 'status') !== 'True',
  )
  const constraints = share({ ...parsed, requests: share(parsed.requests), tolerations })
  return {
    namespace,
    name,
    nodeName,
    priority,
    labels,
    owner,
    constraints,
    volumeAffinities: [],
    isStayingBehind: skipReason(pod, isOptedOut(pod)) !== undefined,
    claims: claimsOf(pod),
    ...(isLauncher(pod) && { createdAt: textAt(object, 'metadata', 'creationTimestamp') }),
    ...(isUnready && { isUnready }),
  }
}
