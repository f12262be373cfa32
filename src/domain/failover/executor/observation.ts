/** Watches the pods of the fenced nodes and their related objects. */
import type { CallOptions, KubeClient } from '../../../lib/kubernetes/client.ts'
import { isKubeError, type KubeError } from '../../../lib/kubernetes/errors.ts'
import { createSharing, listAt, textAt } from '../../../lib/kubernetes/reading.ts'
import {
  type LeaseView,
  leaseView,
  nodeView,
  paths,
  persistentVolumeView,
  type PodView,
  podView,
  unboundPodView,
  virtualMachineInstanceView,
  virtualMachineView,
  volumeAttachmentView,
} from '../../../lib/kubernetes/resources.ts'
import { type Collection, startCollection, type WatchEnding } from '../../../lib/kubernetes/watch.ts'
import { sleep } from '../../../lib/time/clock.ts'
import { emptyFenceStatus, type FenceStatus } from '../fence/fence.ts'
import { fullName, type Medik8s } from '../fence/names.ts'
import { NODE_LEASE_NAMESPACE } from '../plan/leases.ts'
import type { Snapshot } from '../plan/snapshot.ts'
import { refusalReason } from './rbac.ts'

export interface Observation {
  /** Everything has been listed at least once: before that, absence means nothing. */
  isFresh(): boolean
  /** @param since creation time of the Fence object: pods without a node are of interest if they are not older */
  snapshot(recorded: FenceStatus, since: string): Snapshot
  /** Lists the leader Leases, which change too often to watch. It also looks for Medik8s once. */
  refreshLeases(signal: AbortSignal): Promise<void>
  /** Lists everything again after an API server rollback. */
  relist(): void
  stop(): void
}

interface ObservationOptions {
  readonly client: KubeClient
  readonly nodes: readonly string[]
  readonly onChange: () => void
  /** Reports each read error once, until the read succeeds. */
  readonly onNotSeen: (path: string, reason: string) => void
}

const MEDIK8S_WITHIN_MS = 1_000

export function startObservation(options: ObservationOptions): Observation {
  const sight = sightOf(options.onNotSeen)
  const kept = collectionsOf(options, sight)
  const all: readonly Watched[] = [kept.nodes, ...kept.pods, kept.unbound, kept.volumes, kept.attachments, kept.vms, kept.vmis]
  let leases: readonly LeaseView[] = []
  let areLeasesListed = false
  let medik8s: { readonly found: Snapshot['medik8s'] } | undefined
  return {
    isFresh: () => areLeasesListed && all.every((collection) => collection.isFresh()),
    snapshot: (recorded, since) => ({
      nodes: kept.nodes.items(),
      pods: kept.pods.flatMap((collection) => [...collection.items().values()]),
      unbound: [...kept.unbound.items().values()].filter((pod) => pod.createdAt >= since),
      volumes: kept.volumes.items(),
      vms: kept.vms.items(),
      vmis: kept.vmis.items(),
      volumeAttachments: [...kept.attachments.items().values()],
      since,
      leases,
      medik8s: medik8s?.found,
      recorded,
    }),
    refreshLeases: async (signal) => {
      const [listed, found] = await Promise.all([
        listLeases(options.client, sight, signal),
        medik8s ?? lookForMedik8s(options.client, sight, signal),
      ])
      leases = listed ?? leases
      medik8s = found
      areLeasesListed = true
    },
    relist: () => {
      for (const collection of all) collection.relist()
    },
    stop: () => {
      for (const collection of all) collection.stop()
    },
  }
}

type Watched = Pick<Collection<unknown>, 'isFresh' | 'relist' | 'stop'>

interface Sight {
  readonly seen: (path: string) => void
  readonly notSeen: (path: string, error: KubeError) => void
}

function sightOf(onNotSeen: ObservationOptions['onNotSeen']): Sight {
  const reportedOf = new Map<string, string>()
  return {
    seen: (path) => {
      reportedOf.delete(path)
    },
    notSeen: (path, error) => {
      // Pods are listed per node. Remove the node's name, so that the error is reported once.
      const reason = refusalReason(error).replace(error.path, path)
      if (reportedOf.get(path) === reason) return
      reportedOf.set(path, reason)
      onNotSeen(path, reason)
    },
  }
}

/** Routine watch endings are not problems. */
const isProblem = (ending: WatchEnding): boolean =>
  ending === 'refused' || ending === 'broken' || ending === 'throttled' || ending === 'garbled'

const only =
  <T>(project: (object: unknown) => T, belongs: (item: T) => boolean) =>
  (object: unknown): T | undefined => {
    const item = project(object)
    return belongs(item) ? item : undefined
  }

function collectionsOf(options: ObservationOptions, { seen, notSeen }: Sight) {
  const nodes = new Set(options.nodes)
  const share = createSharing()
  const onePod = (object: unknown): PodView => podView(object, share)
  const collect = <T>(path: string, project: (object: unknown) => T | undefined, keyOf: (item: T) => string, fieldSelector?: string) =>
    startCollection({
      client: options.client,
      path,
      project,
      keyOf,
      onChange: (change) => {
        if (change.type === 'listed') seen(path)
        options.onChange()
      },
      ...(fieldSelector === undefined ? {} : { fieldSelector }),
      onEnding: (ending, error) => {
        if (error !== undefined && isProblem(ending)) notSeen(path, error)
      },
    })
  return {
    nodes: collect(
      paths.nodes,
      only(nodeView, (node) => nodes.has(node.name)),
      (node) => node.name,
    ),
    pods: options.nodes.map((node) => collect(paths.pods, onePod, (pod) => pod.uid, `spec.nodeName=${node}`)),
    unbound: collect(paths.pods, unboundPodView, (pod) => pod.uid, 'spec.nodeName='),
    volumes: collect(paths.persistentVolumes, persistentVolumeView, (volume) => volume.name),
    attachments: collect(
      paths.volumeAttachments,
      only(volumeAttachmentView, (attachment) => nodes.has(attachment.nodeName)),
      (attachment) => attachment.uid,
    ),
    vms: collect(paths.virtualMachines, virtualMachineView, fullName),
    vmis: collect(paths.virtualMachineInstances, virtualMachineInstanceView, fullName),
  }
}

/** Undefined without permission. That only delays leader election, so it causes a warning. */
async function listLeases(client: KubeClient, { seen, notSeen }: Sight, signal: AbortSignal): Promise<readonly LeaseView[] | undefined> {
  try {
    const { items } = await client.list(paths.leases, {
      project: only(leaseView, (lease) => lease.namespace !== NODE_LEASE_NAMESPACE && lease.holder !== ''),
      signal,
    })
    seen(paths.leases)
    return items
  } catch (error) {
    if (!isKubeError(error, 'forbidden', 'not-found')) throw error
    notSeen(paths.leases, error)
    return undefined
  }
}

/** Never delays a fence. Undefined means that the read failed and will be repeated. */
async function lookForMedik8s(
  client: KubeClient,
  { seen, notSeen }: Sight,
  signal: AbortSignal,
): Promise<{ readonly found: Snapshot['medik8s'] } | undefined> {
  try {
    const found = await readMedik8s(client, { signal, timeoutMs: MEDIK8S_WITHIN_MS })
    seen(TEMPLATES)
    return { found }
  } catch (error) {
    if (isKubeError(error, 'forbidden')) notSeen(TEMPLATES, error)
    return undefined
  }
}

// Reads the Medik8s settings that affect a running failover.

export const REMEDIATION_GROUP = 'remediation.medik8s.io'
export const SELF_REMEDIATION_GROUP = 'self-node-remediation.medik8s.io'
export const TEMPLATES = `/apis/${SELF_REMEDIATION_GROUP}/v1alpha1/selfnoderemediationtemplates`

/** The `namespace/name` of a template, if it deletes all pods of a node. */
export const deletingTemplate = (template: unknown): string | undefined =>
  textAt(template, 'spec', 'template', 'spec', 'remediationStrategy') === 'ResourceDeletion'
    ? `${textAt(template, 'metadata', 'namespace')}/${textAt(template, 'metadata', 'name')}`
    : undefined

/** Undefined: it is not installed. Rejects with `KubeError`. */
async function readMedik8s(client: KubeClient, call: CallOptions): Promise<Medik8s | undefined> {
  const groups = listAt(await client.get('/apis', call), 'groups').map((group) => textAt(group, 'name'))
  if (!groups.includes(REMEDIATION_GROUP)) return undefined
  if (!groups.includes(SELF_REMEDIATION_GROUP)) return { deletesPodsBy: undefined }
  const { items } = await client.list(TEMPLATES, { project: deletingTemplate, ...call })
  return { deletesPodsBy: items[0] }
}

// Reads what a failover of some nodes would see. It reads the cluster once, and writes nothing.

const LOOK_EVERY_MS = 50
const SEEN_TIMEOUT_MS = 8_000

/** Rejects if the cluster cannot be read. */
export async function rehearsalSnapshot(client: KubeClient, nodes: readonly string[], signal: AbortSignal): Promise<Snapshot> {
  const missing: string[] = []
  const observation = startObservation({
    client,
    nodes,
    onChange: () => undefined,
    onNotSeen: (path, reason) => missing.push(`${path}: ${reason}`),
  })
  try {
    await observation.refreshLeases(signal)
    for (let waitedMs = 0; !observation.isFresh(); waitedMs += LOOK_EVERY_MS) {
      if (waitedMs > SEEN_TIMEOUT_MS || signal.aborted)
        throw new Error(`the API server does not show what runs there. ${missing.join('; ')}`)
      await sleep(LOOK_EVERY_MS, signal)
    }
    // There is no fence, so no unscheduled pod counts.
    return { ...observation.snapshot(emptyFenceStatus, ''), unbound: [] }
  } finally {
    observation.stop()
  }
}
