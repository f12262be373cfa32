/** What the agent writes, by its own code, with the token of the agent on a1. */
import { ClusterRequests } from '../../../../src/app/agent/requests/cluster-requests.ts'
import { missingPolicies } from '../../../../src/app/agent/requests/policies.ts'
import { publishIdentity } from '../../../../src/app/agent/state/membership-source.ts'
import { clusterId, epoch, incarnation, nodeId, room } from '../../../../src/consensus/protocol/ids.ts'
import { Executor } from '../../../../src/domain/failover/executor/execute.ts'
import { ensureFence, writeFenceStatus } from '../../../../src/domain/failover/fence/fence-object.ts'
import type { CommittedFence } from '../../../../src/domain/failover/fence/fence.ts'
import { fencedTaint, immuneTolerations, outOfServiceTaint } from '../../../../src/domain/failover/fence/taints.ts'
import type { Step } from '../../../../src/domain/failover/plan/steps.ts'
import { writeUnfenceRequest } from '../../../../src/domain/unfence/annotations.ts'
import { finishUnfence } from '../../../../src/domain/unfence/unfence.ts'
import { createKubeClient, type KubeClient } from '../../../../src/lib/kubernetes/client.ts'
import { type PodView, podView } from '../../../../src/lib/kubernetes/pod.ts'
import { paths } from '../../../../src/lib/kubernetes/resources.ts'
import { createLog } from '../../../../src/lib/observe/log.ts'
import { realClock } from '../../../../src/lib/time/clock.ts'
import type { ApiObject } from '../../../support/api-client.ts'
import { defaultFailoverConfig, exampleRecord } from '../../../support/failover-examples.ts'
import { agent, fencing, first } from '../../../support/protocol-states.ts'
import { until } from '../../../support/timing.ts'
import { fenced, outOfService, type Setting } from './admission-setting.ts'

const clock = realClock
const committed: CommittedFence = {
  id: 'fence-12',
  epoch: epoch(12),
  clusterId: clusterId('test'),
  nodes: [nodeId('b1')],
  rooms: [room('room-b')],
  reason: 'room-b silent for 3 s',
  carriedOutBy: nodeId('a1'),
  isDryRun: false,
}
const INSTANCES_PATH = '/apis/kubevirt.io/v1/namespaces/default/virtualmachineinstances'

/** The steps of a fence of b1, one after the other. */
async function steps(setting: Setting): Promise<readonly Step[]> {
  const { admin } = setting.writers
  const podOnB1 = async (name: string): Promise<PodView> =>
    podView(
      await admin.create('/api/v1/namespaces/default/pods', {
        metadata: { name },
        spec: { nodeName: 'b1', containers: [{ name: 'c', image: 'registry.example/c:1' }] },
      }),
    )
  const [held, job, lost, mounted] = [await podOnB1('held'), await podOnB1('job'), await podOnB1('lost'), await podOnB1('mounted')]
  const { metadata } = await admin.get(`${INSTANCES_PATH}/vmi-b`)
  const workload = { ...exampleRecord('vmi-b', { namespace: 'default' }), uid: metadata.uid }
  const machine = exampleRecord('vm', { namespace: 'default' })
  return [
    { kind: 'taint', key: 'fenced', why: '', node: 'b1', taint: fencedTaint(12) },
    { kind: 'release-volumes', key: 'volumes', why: '', node: 'b1', volumes: ['one'] },
    { kind: 'tolerate', key: 'tolerate', why: '', pod: held, tolerations: immuneTolerations(held.tolerations) ?? [] },
    { kind: 'taint', key: 'out of service', why: '', node: 'b1', taint: outOfServiceTaint },
    { kind: 'back-in-service', key: 'back in service', why: '', node: 'b1' },
    { kind: 'delete-pod', key: 'graceful delete', why: '', pod: mounted, proof: 'timed', vm: undefined, isGraceful: true },
    { kind: 'taint', key: 'out of service again', why: '', node: 'b1', taint: outOfServiceTaint },
    {
      kind: 'release-lease',
      key: 'lease',
      why: '',
      lease: { namespace: 'default', name: 'leader', holder: 'web-b_1', node: 'b1', released: false },
    },
    { kind: 'fail-pod', key: 'fail', why: '', pod: job },
    { kind: 'delete-pod', key: 'delete', why: '', pod: lost, proof: 'timed', vm: undefined },
    { kind: 'vm', key: 'touch', why: '', workload, action: { kind: 'touch-vmi', count: 0 } },
    { kind: 'vm', key: 'back-off', why: '', workload: machine, action: { kind: 'skip-backoff' } },
    { kind: 'vm', key: 'once', why: '', workload, action: { kind: 'delete-vmi', uid: metadata.uid } },
  ]
}

const clientOfAgent = ({ controlPlane, agentToken }: Setting): KubeClient =>
  createKubeClient({
    credentials: {
      server: controlPlane.url,
      tls: () => ({ ca: Buffer.from(controlPlane.caPem) }),
      authorization: async () => `Bearer ${agentToken}`,
    },
  })

/** Policies that the agent does not find in force. */
export async function missingOnes(setting: Setting): Promise<readonly string[]> {
  const client = clientOfAgent(setting)
  return missingPolicies(client, {}).finally(() => client.close())
}

/** An operator confirms a death on a Fence, and another one by a request; the agent's own code finds both. @returns who is confirmed dead, by whom */
export async function confirmedDeaths(setting: Setting): Promise<readonly string[]> {
  const { admin, ada } = setting.writers
  const api = '/apis/roomfence.io/v1'
  const kindOf = (kind: string) => ({ apiVersion: 'roomfence.io/v1', kind })
  await admin.create(`${api}/fences`, {
    ...kindOf('Fence'),
    metadata: { name: 'fence-1' },
    spec: { epoch: 1, clusterId: 'test', nodes: ['b1'] },
  })
  await ada.patch(`${api}/fences/fence-1`, { confirmation: { nodes: ['b1'], by: 'ada', at: new Date().toISOString() } })
  await ada.create(`${api}/operatorrequests`, {
    ...kindOf('OperatorRequest'),
    metadata: { generateName: 'confirm-dead-' },
    spec: { verb: 'confirm-dead', nodes: ['b2'], epoch: 1, clusterId: 'test', by: 'ada' },
  })
  const { state } = agent('a1', { durable: { membership: fencing(first, 'b1') } })
  state.process.isApiReachable = true
  const confirmed: string[] = []
  const over = new AbortController()
  const client = clientOfAgent(setting)
  const written = new ClusterRequests({
    client,
    nowMs: () => performance.now() + 60_000,
    isoTime: () => clock.isoTime(),
    state: () => state,
    feed: (input) => void (input.kind === 'confirm-dead' && confirmed.push(`${input.nodes.join()} by ${input.by}`)),
    reported: () => undefined,
    onUnfenceWritten: () => {},
    configuration: { isDryRun: false },
    signal: over.signal,
    log: createLog('fatal', 'test'),
  })
  try {
    await until('both are found', 30_000, () => {
      written.review()
      return confirmed.length >= 2
    })
    return [...new Set(confirmed)].toSorted()
  } finally {
    over.abort()
    client.close()
  }
}

/** @returns what was refused, or did not come to pass */
export async function legitimateWrites(setting: Setting): Promise<readonly string[]> {
  const { writers } = setting
  const client = clientOfAgent(setting)
  const signal = new AbortController().signal
  const refused: string[] = []
  const attempt = async (what: string, write: () => Promise<unknown>): Promise<void> => {
    try {
      await write()
    } catch (error) {
      refused.push(`${what}: ${error instanceof Error ? error.message : String(error)}`)
    }
  }
  try {
    await attempt('its addresses', async () => publishIdentity(client, nodeId('a1'), { incarnation: incarnation('i1'), addresses: [] }))
    await attempt('a Fence and its status', async () => {
      const { fence } = await ensureFence(client, committed)
      await writeFenceStatus(client, fence, { ...fence.status, phase: 'Acting', carriedOutBy: 'a1' })
    })
    const done: string[] = []
    const executor = new Executor({
      client,
      config: defaultFailoverConfig,
      clock,
      fence: committed,
      isDryRun: false,
      signal,
      onDone: ({ key }, outcome) => done.push(`${key} ${outcome}`),
      onFailed: ({ key }, error) => refused.push(`${key}: ${error.message}`),
    })
    const wanted = await steps(setting)
    for (const step of wanted) await executor.run([{ name: step.key, isBarrier: false, steps: [step] }])
    refused.push(...wanted.map(({ key }) => `${key} done`).filter((line) => !done.includes(line)))
    const log = { warn: (fields: { readonly error?: Error }, text: string) => refused.push(`${text}: ${fields.error?.message}`) }
    await writeUnfenceRequest(nodeId('b1'), 'true,ada', { client, signal, log: log as never })
    // Of another node, and of its own after the API server was set back.
    await writers.admin.patch(paths.node('a1'), { spec: { taints: [fenced, outOfService] } })
    for (const node of ['b1', 'b2', 'a1'].map(nodeId)) {
      await finishUnfence({
        clusterId: committed.clusterId,
        lastFence: epoch(node === 'b2' ? 7 : 12),
        nodes: [node],
        by: 'ada',
        client,
        clock,
        epoch: epoch(13),
        overridden: [],
        signal: AbortSignal.timeout(20_000),
        onProgress: (event) => {
          if (event.kind === 'api-unavailable') refused.push(`un-fence of ${node}: ${event.reason}`)
        },
      })
      const { metadata, spec } = await writers.admin.get<
        ApiObject & { readonly spec: { readonly taints?: readonly { readonly key: string }[] } }
      >(paths.node(node))
      if (metadata.annotations?.['roomfence.io/unfenced-epoch'] !== '13') refused.push(`the record of the un-fence of ${node}`)
      if (spec.taints?.some(({ key }) => key === fenced.key)) refused.push(`the taint of ${node}`)
    }
  } finally {
    client.close()
  }
  return refused
}
