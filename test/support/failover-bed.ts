/** For the tests of failover: the embedded API server over two rooms of stand-ins, and a real client to it. */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { clusterId, epoch, nodeId, room } from '../../src/consensus/protocol/ids.ts'
import { Failover, type FailoverInput } from '../../src/domain/failover/executor/failover.ts'
import type { CommittedFence } from '../../src/domain/failover/fence/fence.ts'
import type { Proofs } from '../../src/domain/failover/fence/proofs.ts'
import { unfence, type UnfenceInput } from '../../src/domain/unfence/unfence.ts'
import { ClusterCache } from '../../src/lib/kubernetes/cache.ts'
import { createKubeClient, type KubeClient } from '../../src/lib/kubernetes/client.ts'
import { EventRecorder } from '../../src/lib/kubernetes/events.ts'
import { isoTime, realClock } from '../../src/lib/time/clock.ts'
import { type ApiServer, startApiServer } from '../../src/testbed/stand-ins/apiserver/server.ts'
import { createTestbed, eventually, type Testbed } from './cluster-testbed.ts'
import { defaultFailoverConfig } from './failover-examples.ts'

export interface FailoverBed extends Testbed {
  readonly server: ApiServer
  readonly client: KubeClient
  start(input?: Partial<FailoverInput>): Failover
  close(): Promise<void>
}

export const testClock = realClock

export const allProved: Proofs = {
  node: () => ({ isProved: true, proof: { kind: 'power' } }),
  workload: () => ({ isProved: true, proof: { kind: 'storage' } }),
}

export const roomB: CommittedFence = {
  id: 'fence-7',
  epoch: epoch(7),
  clusterId: clusterId('test'),
  nodes: [nodeId('b1'), nodeId('b2')],
  rooms: [room('room-b')],
  reason: 'room-b silent for 3 s',
  carriedOutBy: nodeId('a1'),
  isDryRun: false,
}

export const testConfig = {
  ...defaultFailoverConfig,
  lookEveryMs: 500,
  touchAfterMs: 300,
  startSafetyNetMs: 1_000,
  volumeAttachmentDeadlineMs: 5_000,
}

/** By default for room B, with every proof and every replica. */
export const startFailover = (input: Pick<FailoverInput, 'client'> & Partial<FailoverInput>): Failover =>
  new Failover({
    committed: roomB,
    cluster: new ClusterCache(input.client),
    proofs: allProved,
    dataGate: () => ({ isOpen: true }),
    frozenVolumes: () => [],
    config: testConfig,
    clock: testClock,
    onProgress: () => {},
    ...input,
  })

interface User {
  readonly name: string
  readonly groups: readonly string[]
}

/** @param options `token` is the user of `client`, and `tokens` are further users. */
export async function createFailoverBed(
  options: { readonly token?: User; readonly tokens?: Record<string, User>; readonly cluster?: Parameters<typeof createTestbed>[0] } = {},
): Promise<FailoverBed> {
  const bed = createTestbed(options.cluster)
  const token = 'test-token'
  const server = await startApiServer({
    store: bed.store,
    tokens: { [token]: options.token ?? { name: 'test', groups: ['system:masters'] }, ...options.tokens },
  })
  bed.store.create('namespaces', { metadata: { name: 'vms' } })
  for (const name of ['fences', 'operatorrequests'])
    bed.store.create(
      'customresourcedefinitions',
      parse(readFileSync(new URL(`../../deploy/crds/${name}.roomfence.io.yaml`, import.meta.url), 'utf8')),
    )
  const client = createKubeClient({
    credentials: {
      server: server.url,
      tls: () => ({ ca: Buffer.from(server.caPem) }),
      authorization: async () => `Bearer ${token}`,
    },
  })
  const started: Failover[] = []
  return {
    ...bed,
    server,
    client,
    start: (input = {}) => {
      // At these times Kubernetes would evict three seconds after the loss, and win the race on a busy machine.
      bed.cluster.stopController('taint-eviction')
      const failover = startFailover({ client, ...input })
      started.push(failover)
      return failover
    },
    close: async () => {
      for (const failover of started) failover.stop()
      await Promise.allSettled(started.map((failover) => failover.done))
      client.close()
      bed.cluster.stop()
      await server.close()
    },
  }
}

/** An operator's un-fence, for which the agents have killed and an epoch is chosen. */
export const unfenceOf = (fence: CommittedFence, more: Pick<UnfenceInput, 'client'> & Partial<UnfenceInput>) =>
  unfence(
    {
      lastFence: fence.epoch,
      nodes: fence.nodes,
      by: 'operator',
      isForced: false,
      clock: testClock,
      agentReport: () => ({ killedUnderEpoch: fence.epoch, resources: [] }),
      events: new EventRecorder({ client: more.client, reporter: 'a1', isoTime, signal: new AbortController().signal, isEnabled: true }),
      chooseEpoch: async () => ({ isChosen: true, epoch: epoch(fence.epoch + 1), clusterId: fence.clusterId }),
      freshnessMs: 5_000,
      backoff: defaultFailoverConfig,
      ...more,
    },
    new AbortController().signal,
  )

export { eventually }
