/**
 * A real control plane with KubeVirt and fake nodes. So that a test can outlast the eviction, a silent node is NotReady after 20 s instead
 * of 50, and its pods are evicted 20 s later instead of 300.
 */
import { type ControlPlane, ensureNamespace, startControlPlane } from '../../../e2e/cluster/control-plane/start.ts'
import { type FakeNodes, startFakeNodes } from '../../../e2e/cluster/nodes/fake-nodes.ts'
import { markedProcesses } from '../../../e2e/cluster/processes.ts'
import { isApiError } from '../../../support/api-client.ts'
import { defaultFailoverConfig } from '../../../support/failover-examples.ts'
import { stretched } from '../../../support/timing.ts'
import { type Backend, type ClusterKind, LOST_ROOM, SURVIVING_ROOM } from './backend.ts'

/** Without the second KubeVirt knows no VM that waits for a migration from another cluster. */
const featureGates = ['HotplugVolumes', 'DecentralizedLiveMigration']
const NOT_READY_AFTER_MS = 20_000
const TOLERATED_FOR_MS = 20_000
/** A zone without a ready node: its nodes are tainted 10 s apart. And 5 s are the controller manager's own round. */
const SECOND_NODE_MS = 15_000

const seconds = (ms: number): string => String(Math.round(stretched(ms) / 1_000))

export async function openReal(kind?: ClusterKind): Promise<Backend> {
  const hasKubeVirt = kind !== 'without-kubevirt'
  const controlPlane = await startControlPlane({
    kubevirt: hasKubeVirt && { configuration: { developerConfiguration: { featureGates } } },
    flags: {
      apiServer: ['not-ready', 'unreachable'].map((key) => `--default-${key}-toleration-seconds=${seconds(TOLERATED_FOR_MS)}`),
      controllerManager: [`--node-monitor-grace-period=${seconds(NOT_READY_AFTER_MS)}s`],
    },
  })
  try {
    const fakeNodes = await startFakeNodes(controlPlane, {
      rooms: { [SURVIVING_ROOM]: 2, [LOST_ROOM]: 2 },
      hasKubeVirt,
      timings: {
        leaseMs: 3_000,
        podStartMs: 200,
        podStopMs: 200,
        attachMs: 100,
        detachMs: 100,
        vmBootMs: 300,
        vmShutdownMs: 300,
      },
    })
    return await backendOf(controlPlane, fakeNodes, kind)
  } catch (error) {
    await controlPlane.stop()
    throw error
  }
}

async function backendOf(controlPlane: ControlPlane, fakeNodes: FakeNodes, kind: ClusterKind | undefined): Promise<Backend> {
  const { client, url, caPem, adminToken } = controlPlane
  await ensureNamespace(client, 'roomfence')
  return {
    name: 'real',
    kind,
    access: { url, caPem, token: adminToken },
    nodes: fakeNodes.nodes.map(({ name, room }) => ({ name, room })),
    config: {
      ...defaultFailoverConfig,
      lookEveryMs: 1_000,
      touchAfterMs: 3_000,
      startSafetyNetMs: 8_000,
      volumeAttachmentDeadlineMs: stretched(15_000),
      vmDeadlineMs: stretched(180_000),
    },
    pollMs: 100,
    evictedAfterMs: stretched(NOT_READY_AFTER_MS + SECOND_NODE_MS + TOLERATED_FOR_MS),
    tokenOf: async (name) => {
      await client.create('/api/v1/namespaces/roomfence/serviceaccounts', { metadata: { name } }).catch((error: unknown) => {
        if (!isApiError(error, 409)) throw error
      })
      return controlPlane.tokenFor('roomfence', name)
    },
    power: async (nodes, to) => (to === 'on' ? fakeNodes.powerOn({ nodes }) : fakeNodes.powerOff({ nodes })),
    bootId: (node) => fakeNodes.nodes.find(({ name }) => name === node)?.bootId ?? '',
    real: { controlPlane, fakeNodes },
    close: async () => {
      await fakeNodes.stop()
      await controlPlane.stop()
      const left = markedProcesses(controlPlane.keeper.directory)
      if (left.length > 0) throw new Error(`still running: ${JSON.stringify(left)}`)
    },
  }
}
