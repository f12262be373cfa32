/** From each VM to its claims, DRBD resources and replicas, as one agent knows them from the storage reports. It needs no API server. Pure. */
import { isCurrentReplica, type StorageEntry } from '../consensus/wire/storage-report.ts'
import type { Advice } from '../lib/problem.ts'
import type { AgentFacts } from './conditions/agent-facts.ts'
import { type Progress, type Replica, type ReplicaVerdict, stepFor } from './volume-steps.ts'

export interface Volume {
  /** `namespace/name`. Empty if no VM is known to use the volume. */
  readonly vm: string
  /** `namespace/name`. Empty if this agent does not know it. */
  readonly claim: string
  /** Empty if the claim is not known to be a DRBD volume. */
  readonly resource: string
  readonly replicas: readonly Replica[]
  readonly step?: Advice
}

export interface SiteVolumes {
  /** The agent that answers. */
  readonly node: string
  /** `outdated`: no API server answers, so the VMs and claims are those last seen. */
  readonly names: 'current' | 'outdated' | 'unread'
  readonly volumes: readonly Volume[]
  readonly resync: Resync | null
}

/** The resyncs of the whole site. */
export interface Resync {
  readonly count: number
  readonly leftKib: number
  /** Absent while a resync that is left makes no progress. */
  readonly seconds?: number
  /** The longest first, and at most `MAX_LISTED`. */
  readonly volumes: readonly (Progress & Pick<Volume, 'vm' | 'resource'> & { readonly node: string })[]
}

/** What an API server says when an operator asks. The agents keep only the instances, so this adds the VMs that are off. */
export interface Definitions {
  /** The claims in each VM's template, by `namespace/name` of the VM. */
  readonly vms: ReadonlyMap<string, { readonly namespace: string; readonly claims: readonly string[] }>
  /** The resource of each claim. */
  readonly resources: ReadonlyMap<string, string>
}

type Facts = Pick<AgentFacts, 'state' | 'inventory' | 'reported'>
type Ends = readonly { readonly node: string; readonly entry: StorageEntry }[]

const MAX_LISTED = 20

const endsOf = ({ state, reported }: Facts): Ends =>
  (state.durable.membership?.members ?? []).flatMap(({ node }) => (reported?.(node) ?? []).map((entry) => ({ node, entry })))

/** @param mayWriteAlone whether a peer may be writing its own replica without this one */
function verdictOf(
  own: readonly StorageEntry[],
  ofPeers: readonly StorageEntry[],
  mayWriteAlone: (peer: string) => boolean,
): ReplicaVerdict {
  const [entry] = own
  if (!entry) return ofPeers.every(({ verdict }) => verdict?.isPeerClient === true) ? 'diskless' : 'unknown'
  const isAccused = ofPeers.some(({ isPeerSkipped, repair }) => isPeerSkipped === true || repair?.accusation !== undefined)
  if (entry.isClient) return 'diskless'
  if (entry.isDetached === true) return 'failed'
  if (own.some(({ resync }) => resync !== undefined)) return 'resyncing'
  if (own.some(({ repair }) => repair?.suspicion !== undefined) || isAccused) return 'suspect'
  // An agent judges the writes of a lost peer only after its fence. Until then, only freeze mode rules them out.
  const mayLackWrites = own.some(
    ({ peer, isConnected, verdict }) => !isConnected && verdict?.survivesLoss === false && !verdict.isPeerClient && mayWriteAlone(peer),
  )
  if (isCurrentReplica(entry)) return mayLackWrites ? 'unproven' : 'current'
  return entry.isOwnUpToDate ? 'unproven' : 'behind'
}

/** A node that does not report is still named by its peers. */
function replicasOf(ends: Ends, { state }: Facts): readonly Replica[] {
  const peers = ends.flatMap(({ entry }) => (entry.peer === '' || entry.verdict?.isPeerRemoved === true ? [] : [entry.peer]))
  const memberOf = (node: string) => state.durable.membership?.members.find((one) => one.node === node)
  const mayWriteAlone = (peer: string): boolean =>
    memberOf(peer)?.standing !== 'fenced' && ends.every(({ node, entry }) => node !== peer || entry.isPrimary)
  return [...new Set([...ends.map(({ node }) => node), ...peers])].toSorted().map((node) => {
    const own = ends.flatMap((end) => (end.node === node ? [end.entry] : []))
    const ofPeers = ends.flatMap(({ entry }) => (entry.peer === node ? [entry] : []))
    const member = memberOf(node)
    const resync = own.find((entry) => entry.resync !== undefined)?.resync
    return {
      node,
      room: member?.room ?? '',
      verdict: verdictOf(own, ofPeers, mayWriteAlone),
      isFenced: member?.standing === 'fenced',
      isWriter: own.some(({ isPrimary }) => isPrimary),
      isFrozen: own.some(({ isPrimary, isFrozen }) => isPrimary && isFrozen),
      lostPeers: own.flatMap(({ peer, isConnected }) => (isConnected || !peers.includes(peer) ? [] : [peer])),
      ...(resync && { resync }),
    }
  })
}

type Use = Pick<Volume, 'vm' | 'claim' | 'resource'>

/** Each claim of each VM. An instance takes the place of its template. */
const usesOf = ({ inventory }: Facts, defined?: Definitions): readonly Use[] =>
  [...new Map([...(defined?.vms ?? []), ...(inventory?.instances ?? [])])].flatMap(([vm, { namespace, claims }]) =>
    claims
      .map((name) => `${namespace}/${name}`)
      .map((claim) => ({ vm, claim, resource: (defined ?? inventory)?.resources.get(claim) ?? '' })),
  )

/** A node's resyncs share its disks and its link, so their rates add up. The node that needs longest decides. */
function secondsLeft(targets: Resync['volumes']): number {
  const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0)
  const ofNodes = [...Map.groupBy(targets, ({ node }) => node).values()].map(
    (ofNode) => sum(ofNode.map(({ leftKib }) => leftKib)) / sum(ofNode.map(({ kibPerSecond = 0 }) => kibPerSecond)),
  )
  return Math.ceil(Math.max(...ofNodes))
}

/** Undefined if no node reports a resync. */
export function resyncOf(facts: Facts): Resync | undefined {
  const targets = new Map<string, Progress & { readonly node: string; readonly resource: string }>()
  for (const { node } of facts.state.durable.membership?.members ?? [])
    for (const { resource, resync } of facts.reported?.(node) ?? [])
      if (resync) targets.set(`${node} ${resource}`, { ...resync, node, resource })
  if (targets.size === 0) return undefined
  const vms = new Map(usesOf(facts).map(({ resource, vm }) => [resource, vm]))
  const volumes = [...targets.values()].map((one) => ({ ...one, vm: vms.get(one.resource) ?? '' })).sort((a, b) => b.leftKib - a.leftKib)
  const seconds = secondsLeft(volumes)
  return {
    count: new Set(volumes.map(({ resource }) => resource)).size,
    leftKib: volumes.reduce((sum, { leftKib }) => sum + leftKib, 0),
    ...(Number.isFinite(seconds) && { seconds }),
    volumes: volumes.slice(0, MAX_LISTED),
  }
}

export function volumesOf(facts: Facts, defined?: Definitions): SiteVolumes {
  const { state, inventory } = facts
  const byResource = Map.groupBy(endsOf(facts), ({ entry }) => entry.resource)
  const used = usesOf(facts, defined)
  const inUse = new Set(used.map(({ resource }) => resource))
  const claims = new Map([...((defined ?? inventory)?.resources ?? [])].map(([claim, resource]) => [resource, claim]))
  const others = [...byResource.keys()].flatMap((resource) =>
    inUse.has(resource) ? [] : [{ vm: '', claim: claims.get(resource) ?? '', resource }],
  )
  const volumes = [...used, ...others].map((use): Volume => {
    const replicas = replicasOf(byResource.get(use.resource) ?? [], facts)
    const step = stepFor(use.resource, replicas)
    return { ...use, resource: replicas.length === 0 ? '' : use.resource, replicas, ...(step && { step }) }
  })
  const keyOf = ({ vm, claim, resource }: Volume): string => `${vm === '' ? 1 : 0} ${vm} ${claim} ${resource}`
  return {
    node: state.self.node,
    names: inventory ? (state.process.isApiReachable && inventory.isOutdated !== true ? 'current' : 'outdated') : 'unread',
    volumes: volumes.sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1)),
    resync: resyncOf(facts) ?? null,
  }
}
