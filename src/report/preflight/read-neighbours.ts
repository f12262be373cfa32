/** Reads the settings of other tools that delete the pods of silent nodes. Adapter shell. */
import { deletingTemplate, REMEDIATION_GROUP, SELF_REMEDIATION_GROUP, TEMPLATES } from '../../domain/failover/executor/observation.ts'
import { toleratesFence, toleratesTaint } from '../../domain/failover/fence/taints.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { isKubeError } from '../../lib/kubernetes/errors.ts'
import { at, listAt, mapAt, numberAt, textAt, texts } from '../../lib/kubernetes/reading.ts'
import { nodeView, paths, persistentVolumeView, type Toleration, volumeAttachmentView } from '../../lib/kubernetes/resources.ts'
import { inUseName, resourceOfHandle, volumeFormOf } from '../../lib/kubernetes/volumes.ts'
import type { OddVolume, Stored } from './linstor-lines.ts'
import type { LonghornSettings } from './longhorn-lines.ts'
import type { HealthCheck, Medik8sSettings } from './medik8s-lines.ts'
import { type FencingRook, fencingVersion, isOptionalDeleter, type NeighbourPod, type Neighbours } from './neighbour-lines.ts'

const UNREACHABLE = 'node.kubernetes.io/unreachable'

/** A pod is bound by a node selector, or by a spread constraint that counts lost nodes. */
function isBoundToRoom(pod: unknown, roomLabel: string): boolean {
  const constraints = listAt(pod, 'spec', 'topologySpreadConstraints')
  const terms = listAt(pod, 'spec', 'affinity', 'nodeAffinity', 'requiredDuringSchedulingIgnoredDuringExecution', 'nodeSelectorTerms')
  const isOfOneRoom = (term: unknown): boolean =>
    listAt(term, 'matchExpressions').some((one) => textAt(one, 'key') === roomLabel && listAt(one, 'values').length === 1)
  // The selector that `rebalance` gave a migration stays on its launcher, but does not apply to a restart.
  const isRebalanced = textAt(pod, 'metadata', 'annotations', 'kubevirt.io/migrationJobName').startsWith('roomfence-home-')
  return (
    (mapAt(pod, 'spec', 'nodeSelector')[roomLabel] !== undefined && !isRebalanced) ||
    (terms.length > 0 && terms.every(isOfOneRoom)) ||
    constraints.some(
      (one) =>
        textAt(one, 'topologyKey') === roomLabel &&
        textAt(one, 'whenUnsatisfiable') === 'DoNotSchedule' &&
        textAt(one, 'nodeTaintsPolicy') !== 'Honor',
    )
  )
}

function podOf(pod: unknown, roomLabel: string): NeighbourPod {
  const tolerations = listAt(pod, 'spec', 'tolerations') as readonly Toleration[]
  const labels = mapAt(pod, 'metadata', 'labels')
  // Eviction uses the first toleration that matches.
  const first = tolerations.find((one) => toleratesTaint([one], { key: UNREACHABLE, effect: 'NoExecute' }))
  return {
    name: `${textAt(pod, 'metadata', 'namespace')}/${textAt(pod, 'metadata', 'name')}`,
    images: listAt(pod, 'spec', 'containers').map((container) => textAt(container, 'image')),
    options: listAt(pod, 'spec', 'containers')
      .filter((container) => isOptionalDeleter(textAt(container, 'image')))
      .flatMap((container) => texts([...listAt(container, 'command'), ...listAt(container, 'args')])),
    isVm: labels['kubevirt.io'] === 'virt-launcher',
    isAgent: labels['app.kubernetes.io/name'] === 'roomfence' && labels['app.kubernetes.io/component'] === 'agent',
    isInHostNetwork: at(pod, 'spec', 'hostNetwork') === true,
    livenessSeconds: Math.min(...listAt(pod, 'spec', 'containers').map((container) => probeSeconds(at(container, 'livenessProbe')))),
    node: textAt(pod, 'spec', 'nodeName'),
    isToleratingFence: toleratesFence(tolerations),
    isBoundToRoom: isBoundToRoom(pod, roomLabel),
    unreachableSeconds: first ? first.tolerationSeconds : 0,
  }
}

/** Missing fields have the defaults of Kubernetes. */
const probeSeconds = (probe: unknown): number =>
  probe === undefined ? Infinity : (numberAt(probe, 'periodSeconds') ?? 10) * (numberAt(probe, 'failureThreshold') ?? 3)

const LONGHORN = '/apis/longhorn.io/v1beta2'
const HARVESTER = '/apis/harvesterhci.io/v1beta1/settings/vm-force-reset-policy'

const HEALTH_CHECKS = `/apis/${REMEDIATION_GROUP}/v1alpha1/nodehealthchecks`
const REMEDIATION_CONFIGS = `/apis/${SELF_REMEDIATION_GROUP}/v1alpha1/selfnoderemediationconfigs`

const unitsMs: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** `5m0s`, as Go writes it. */
export const durationMs = (text: string): number =>
  [...text.matchAll(/([\d.]+)(h|ms|m|s)/g)].reduce((sum, [, count, unit = '']) => sum + Number(count) * (unitsMs[unit] ?? 0), 0)

/** A share, or a number. */
const shareAt = (object: unknown, field: string): string => {
  const value = at(object, 'spec', field)
  return typeof value === 'string' || typeof value === 'number' ? String(value) : ''
}

const healthCheckOf = (object: unknown): HealthCheck => ({
  name: textAt(object, 'metadata', 'name'),
  minHealthy: shareAt(object, 'minHealthy'),
  maxUnhealthy: shareAt(object, 'maxUnhealthy'),
  afterMs: Math.min(...listAt(object, 'spec', 'unhealthyConditions').map((condition) => durationMs(textAt(condition, 'duration')))),
  hasCooldown: durationMs(textAt(object, 'spec', 'stormCooldownDuration')) > 0,
})

async function readSettings(client: KubeClient, apiGroups: readonly string[]): Promise<Medik8sSettings | undefined> {
  if (!apiGroups.includes(REMEDIATION_GROUP)) return undefined
  const hasSelfRemediation = apiGroups.includes(SELF_REMEDIATION_GROUP)
  const listed = async <T>(path: string, project: (object: unknown) => T | undefined): Promise<readonly T[]> =>
    path === HEALTH_CHECKS || hasSelfRemediation ? (await client.list(path, { project })).items : []
  const [healthChecks, deletingTemplates, watchdogFiles] = await Promise.all([
    listed(HEALTH_CHECKS, healthCheckOf),
    listed(TEMPLATES, deletingTemplate),
    listed(REMEDIATION_CONFIGS, (config) => textAt(config, 'spec', 'watchdogFilePath') || '/dev/watchdog'),
  ])
  return { healthChecks, deletingTemplates, watchdogFiles }
}

/** Nodes for which Kubernetes wants the volume. */
const ticketNodes = (attachment: unknown): readonly string[] =>
  Object.values(mapAt(attachment, 'spec', 'attachmentTickets') as Readonly<Record<string, unknown>>)
    .filter((ticket) => textAt(ticket, 'type') === 'csi-attacher')
    .map((ticket) => textAt(ticket, 'nodeID'))

async function readLonghorn(client: KubeClient): Promise<LonghornSettings> {
  const [settings, replicas, volumes, attachments] = await Promise.all([
    client.list(`${LONGHORN}/settings`, {
      project: (setting): readonly [string, string] => [textAt(setting, 'metadata', 'name'), textAt(setting, 'value')],
    }),
    client.list(`${LONGHORN}/replicas`, {
      project: (replica) => ({
        volume: textAt(replica, 'spec', 'volumeName'),
        node: textAt(replica, 'spec', 'failedAt') === '' ? textAt(replica, 'spec', 'nodeID') : '',
      }),
    }),
    client.list(`${LONGHORN}/volumes`, {
      project: (volume) => ({
        name: textAt(volume, 'metadata', 'name'),
        isMigratable: at(volume, 'spec', 'migratable') === true,
        isCareless: textAt(volume, 'spec', 'replicaZoneSoftAntiAffinity') === 'enabled',
        isShared: textAt(volume, 'spec', 'accessMode') === 'rwx',
      }),
    }),
    client.list(`${LONGHORN}/volumeattachments`, {
      project: (attachment): readonly [string, readonly string[]] => [textAt(attachment, 'spec', 'volume'), ticketNodes(attachment)],
    }),
  ])
  const migratable = volumes.items.filter(({ isMigratable }) => isMigratable).map(({ name }) => name)
  const byVolume = Map.groupBy(replicas.items, ({ volume }) => volume)
  return {
    settings: Object.fromEntries(settings.items),
    nodesByVolume: new Map([...byVolume].map(([volume, ones]) => [volume, ones.map(({ node }) => node)])),
    careless: volumes.items.filter(({ isCareless }) => isCareless).map(({ name }) => name),
    shared: volumes.items.filter(({ isMigratable, isShared }) => isShared && !isMigratable).map(({ name }) => name),
    attachedTwice: new Map(attachments.items.filter(([volume, nodes]) => nodes.length > 1 && migratable.includes(volume))),
  }
}

/** Rook fences only with CSI-Addons, and only if the feature is enabled. */
async function readRook(client: KubeClient, apiGroups: readonly string[], pods: readonly NeighbourPod[]): Promise<FencingRook | undefined> {
  if (!apiGroups.includes('csiaddons.openshift.io')) return undefined
  const [operator] = pods.flatMap(({ name, images }) => {
    const version = name.includes('/rook-ceph-operator') ? images.map(fencingVersion).find((one) => one !== undefined) : undefined
    return version === undefined ? [] : [{ version, namespace: name.slice(0, name.indexOf('/')) }]
  })
  if (!operator) return undefined
  const path = `/api/v1/namespaces/${operator.namespace}/configmaps/rook-ceph-operator-config`
  const settings = await client.get(path).catch((error: unknown) => {
    if (isKubeError(error, 'not-found')) return undefined
    throw error
  })
  return mapAt(settings, 'data')['ROOK_WATCH_FOR_NODE_FAILURE']?.toLowerCase() === 'false' ? undefined : operator
}

export async function readNeighbours(client: KubeClient, roomLabel: string): Promise<Neighbours & VolumeFacts> {
  const apiGroups = listAt(await client.get('/apis'), 'groups').map((group) => textAt(group, 'name'))
  const settingOf = async (group: string, read: () => Promise<string>): Promise<string | undefined> => {
    if (!apiGroups.includes(group)) return undefined
    try {
      return await read()
    } catch (error) {
      // A version without this setting.
      if (isKubeError(error, 'not-found')) return undefined
      throw error
    }
  }
  const [pods, medik8s, longhorn, harvesterResets] = await Promise.all([
    client.list(paths.pods, { project: (pod) => podOf(pod, roomLabel) }),
    readSettings(client, apiGroups),
    apiGroups.includes('longhorn.io') ? readLonghorn(client) : undefined,
    settingOf('harvesterhci.io', async () => {
      const setting = await client.get(HARVESTER)
      return textAt(setting, 'value') || textAt(setting, 'default')
    }),
  ])
  const longhornDeletes = longhorn && (longhorn.settings['node-down-pod-deletion-policy'] ?? 'do-nothing')
  const rook = await readRook(client, apiGroups, pods.items)
  return { medik8s, pods: pods.items, longhorn, longhornDeletes, harvesterResets, rook, ...(await readVolumes(client)) }
}

// Reads the PersistentVolumes of LINSTOR, and what the kubelets report of them.

const DRIVER = 'linstor.csi.linbit.com'

export type VolumeFacts = Pick<Stored, 'oddVolumes' | 'attachedTwice'>

/** Empty without the permission to list them. */
export async function readVolumes(client: KubeClient): Promise<VolumeFacts> {
  try {
    const { items } = await client.list(paths.persistentVolumes, { project: persistentVolumeView })
    const volumes = items.filter(({ driver }) => driver === DRIVER)
    if (volumes.length === 0) return { attachedTwice: new Set() }
    const nodes = await client.list(paths.nodes, { project: nodeView })
    const attachments = await client.list(paths.volumeAttachments, { project: volumeAttachmentView })
    const attached = new Set(attachments.items.map(({ nodeName, persistentVolume }) => `${nodeName} ${persistentVolume}`))
    const byInUseName = new Map(volumes.map((volume) => [inUseName(volume), volume.name]))
    const unknown = volumes.flatMap(({ name, handle, attributes = [] }): readonly OddVolume[] => {
      const form = volumeFormOf(handle, attributes)
      return form.kind === 'unknown' ? [{ kind: 'unknown-form', volume: name, unknown: form.unknown }] : []
    })
    const stale = nodes.items.flatMap(({ name: node, isReady, volumesInUse }) =>
      (isReady ? volumesInUse : [])
        .flatMap((name) => byInUseName.get(name) ?? [])
        .filter((volume) => !attached.has(`${node} ${volume}`))
        .map((volume): OddVolume => ({ kind: 'stale-in-kubelet', volume, node })),
    )
    const attachedNodes = Map.groupBy(attachments.items, ({ persistentVolume }) => persistentVolume)
    const migrating = volumes.filter(({ name }) => (attachedNodes.get(name)?.length ?? 0) > 1).map(({ handle }) => resourceOfHandle(handle))
    return { oddVolumes: [...unknown, ...stale], attachedTwice: new Set(migrating) }
  } catch (error) {
    if (isKubeError(error, 'forbidden')) return {}
    throw error
  }
}
