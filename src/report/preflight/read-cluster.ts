/** Reads the cluster for `roomfence check --pre` and `roomfence init`. Each function rejects with `KubeError`. Adapter shell. */
import { parseDocument } from 'yaml'
import { nodeId } from '../../consensus/protocol/ids.ts'
import { configurationSchema } from '../../domain/config/schema.ts'
import { forecast } from '../../domain/failover/capacity/forecast.ts'
import { rehearsalSnapshot } from '../../domain/failover/executor/observation.ts'
import { LINSTOR_DRIVER } from '../../domain/piraeus/objects.ts'
import { readPiraeus } from '../../domain/piraeus/read.ts'
import type { AskLinstor } from '../../domain/storage/linstor.ts'
import type { KubeClient } from '../../lib/kubernetes/client.ts'
import { ignoring, isKubeError } from '../../lib/kubernetes/errors.ts'
import { nodeView } from '../../lib/kubernetes/node.ts'
import { podView } from '../../lib/kubernetes/pod.ts'
import { at, listAt, textAt, texts } from '../../lib/kubernetes/reading.ts'
import { paths } from '../../lib/kubernetes/resources.ts'
import { persistentVolumeView, volumeAttachmentView } from '../../lib/kubernetes/volumes.ts'
import { messageOf } from '../../lib/problem.ts'
import type { ControlPlaneSettings } from '../room-loss/control-plane.ts'
import { problem, type RoomProblem } from '../room-loss/problems.ts'
import { clusterProblems, type Prediction, predictLoss, readSurvey, rehearsedFence, type Survey } from '../room-loss/survey.ts'
import { ADD_ONS, type Cluster, type Nodes, type Pod, roomsOf } from './cluster.ts'
import { readLinstor } from './read-linstor.ts'

export async function readNodes(client: KubeClient, roomLabel: string): Promise<Nodes> {
  const { items: nodes } = await client.list(paths.nodes, { project: (object) => ({ ...nodeView(object), object }) })
  const rooms = new Map(nodes.flatMap(({ name, labels: { [roomLabel]: room = '' } }) => (room === '' ? [] : [[name, room] as const])))
  return { roomLabel, nodes, rooms }
}

export const podOf = (object: unknown): Pod => ({
  ...podView(object),
  spec: at(object, 'spec'),
  migration: textAt(object, 'metadata', 'annotations', 'kubevirt.io/migrationJobName'),
})

/** What the operator states, or else what the installed agents use. */
interface PreflightSettings extends Omit<ControlPlaneSettings, 'rooms'> {
  readonly compatibleSchedulers?: readonly string[]
  readonly drbdDrivers?: readonly string[]
}

/** Nothing is stated if roomfence is not installed, or its configuration may not be read. */
export async function readInstalledSettings(client: KubeClient, namespace: string): Promise<Omit<PreflightSettings, 'roomLabel'>> {
  const stored = await client.get(`/api/v1/namespaces/${namespace}/configmaps/roomfence`).catch(ignoring('not-found', 'forbidden'))
  const document = parseDocument(textAt(stored, 'data', 'roomfence.yaml'))
  const configuration: unknown = document.errors.length === 0 ? document.toJS() : undefined
  const listed = (...path: readonly string[]): readonly string[] => texts(listAt(configuration, ...path))
  const drbdDrivers = listed('failover', 'drbdDrivers')
  return {
    stated: { etcd: listed('cluster', 'controlPlane', 'etcd'), apiServers: listed('cluster', 'controlPlane', 'apiServers') },
    hasTakeover: !['', 'none'].includes(textAt(configuration, 'datastore', 'kind')),
    compatibleSchedulers: listed('failover', 'compatibleSchedulers'),
    ...(drbdDrivers.length > 0 && { drbdDrivers }),
  }
}

/** @param direct a connection to LINSTOR that bypasses the API server */
export async function readForPreflight(client: KubeClient, settings: PreflightSettings, direct?: AskLinstor): Promise<Cluster> {
  const nodes = await readNodes(client, settings.roomLabel)
  const [survey, { items: pods }, addOns, volumes, piraeus] = await Promise.all([
    readSurvey(client, { ...settings, rooms: roomsOf(nodes) }),
    client.list(paths.pods, { project: podOf, fieldSelector: 'status.phase!=Succeeded,status.phase!=Failed' }),
    readAddOns(client),
    readVolumes(client),
    readPiraeus(client).catch(messageOf),
  ])
  const linstor = await readLinstor(client, direct, typeof piraeus === 'object' ? piraeus.cluster : undefined)
  const resources = new Set(linstor?.resources.filter(({ isWithoutDrbd }) => isWithoutDrbd !== true).map(({ name }) => name))
  const problems = new Map<string, readonly RoomProblem[]>()
  for (const room of survey.rooms) {
    const lost = new Set([...nodes.rooms].flatMap(([node, its]) => (its === room ? node : [])))
    const unread: RoomProblem[] = []
    const prediction = await predictLoss(survey, lost, new Set(), async () =>
      forecastWithoutAgents(client, survey, lost, { ...settings, resources }).catch(
        (error: unknown) => void unread.push(problem('VmsNotChecked', [], messageOf(error))),
      ),
    )
    problems.set(room, [...clusterProblems(room, lost, survey, prediction), ...unread])
  }
  return { ...nodes, ...addOns, ...volumes, pods, problems, piraeus, linstor }
}

/** The drill's own forecast, with the default settings. Only agents know the proofs and the replicas, so it assumes that they hold. */
async function forecastWithoutAgents(
  client: KubeClient,
  cluster: Survey,
  lost: ReadonlySet<string>,
  { drbdDrivers, resources }: PreflightSettings & { readonly resources: ReadonlySet<string> },
): Promise<Prediction> {
  const nodes = [...lost].map(nodeId)
  const { capacity, vms, unlistedDrivers } = forecast({
    committed: rehearsedFence(nodes),
    snapshot: await rehearsalSnapshot(client, nodes, new AbortController().signal),
    dataGate: () => ({ isOpen: true }),
    config: { ...configurationSchema.shape.failover.parse({ drbdDrivers }), apiCallMs: 0, localDrivers: [] },
    cluster,
    fenced: new Set(),
    fenceMs: 0,
    provedAfterMs: () => 0,
    isFreezing: () => false,
    unaskedDrivers: [],
    mayReleaseVolumes: true,
    obstacleFor: () => undefined,
    isDrbdResource: (resource) => resources.has(resource),
  })
  return { capacity, vms, unlistedDrivers, operator: undefined }
}

export async function readAddOns(client: KubeClient): Promise<Pick<Cluster, keyof typeof ADD_ONS | 'rookSettings'>> {
  const groups = listAt(await client.get('/apis'), 'groups').map((group) => textAt(group, 'name'))
  const read = async (key: string, path: string, selector = {}) =>
    [key, (await client.list(path, { project: (object) => object, ...selector })).items] as const
  const rook = { fieldSelector: 'metadata.name=rook-ceph-operator-config' }
  const lists = await Promise.all([
    ...Object.entries(ADD_ONS).flatMap(([key, [group, path]]) => (groups.includes(group) ? [read(key, `/apis/${group}/${path}`)] : [])),
    ...(groups.includes('csiaddons.openshift.io') ? [read('rookSettings', '/api/v1/configmaps', rook)] : []),
  ])
  return Object.fromEntries(lists)
}

async function readVolumes(client: KubeClient): Promise<Pick<Cluster, 'volumes' | 'attachments'>> {
  try {
    const { items } = await client.list(paths.persistentVolumes, { project: persistentVolumeView })
    const { items: attachments } = await client.list(paths.volumeAttachments, { project: volumeAttachmentView })
    return { volumes: items.filter(({ driver }) => driver === LINSTOR_DRIVER), attachments }
  } catch (error) {
    if (isKubeError(error, 'forbidden')) return {}
    throw error
  }
}
