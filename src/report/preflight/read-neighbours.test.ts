import { expect, test } from 'vitest'
import { changesOf } from '../../../test/support/medik8s-recordings.ts'
import { recordingsOf } from '../../../test/support/recordings.ts'
import type { KubeClient, ListOptions } from '../../lib/kubernetes/client.ts'
import { durationMs, readNeighbours } from './read-neighbours.ts'

const ROOM = 'topology.kubernetes.io/zone'

const launcher = (tolerations: readonly object[]) => ({
  metadata: { namespace: 'shop', name: 'virt-launcher-db', labels: { 'kubevirt.io': 'virt-launcher' } },
  spec: { tolerations, containers: [{ image: 'virt-launcher' }] },
})
const limited = { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 300 }
const settings = [
  { metadata: { name: 'node-down-pod-deletion-policy' }, value: 'delete-deployment-pod' },
  { metadata: { name: 'other' }, value: 'x' },
]

const replicas = [
  { spec: { volumeName: 'pvc-1', nodeID: 'a1' } },
  { spec: { volumeName: 'pvc-1', nodeID: 'b1', failedAt: '' } },
  { spec: { volumeName: 'pvc-2', nodeID: 'b1', failedAt: '2026-01-01T00:00:00Z' } },
]

const clientOf = (pods: readonly object[], groups: readonly string[] = []): KubeClient =>
  ({
    list: async (path: string, { project }: ListOptions<unknown>) =>
      Promise.resolve({
        items: (path.endsWith('/settings') ? settings : path.endsWith('/replicas') ? replicas : pods)
          .map(project)
          .filter((item) => item !== undefined),
      }),
    get: async (path: string) =>
      Promise.resolve(path === '/apis' ? { groups: groups.map((name) => ({ name })) } : { default: '{"enable":true}' }),
  }) as unknown as KubeClient

test('a VM is deleted after the time of its first matching toleration', async () => {
  const secondsOf = async (...tolerations: readonly object[]) =>
    (await readNeighbours(clientOf([launcher(tolerations)]), ROOM)).pods?.[0]?.unreachableSeconds
  expect(await secondsOf(limited)).toBe(300)
  expect(await secondsOf(limited, { operator: 'Exists' })).toBe(300)
  expect(await secondsOf({ operator: 'Exists' }, limited)).toBeUndefined()
  expect(await secondsOf()).toBe(0)
})

test('settings of others are read only where these are installed', async () => {
  expect(await readNeighbours(clientOf([], ['longhorn.io', 'harvesterhci.io']), ROOM)).toMatchObject({
    longhornDeletes: 'delete-deployment-pod',
    longhorn: {
      nodesByVolume: new Map([
        ['pvc-1', ['a1', 'b1']],
        ['pvc-2', ['']],
      ]),
    },
    harvesterResets: '{"enable":true}',
  })
  expect(await readNeighbours(clientOf([]), ROOM)).toMatchObject({
    medik8s: undefined,
    longhornDeletes: undefined,
    harvesterResets: undefined,
  })
})

test('a NodeHealthCheck is read as it is written, with the shortest of its durations', async () => {
  const recording = recordingsOf('medik8s')
  expect([durationMs('5m0s'), durationMs('1h30m'), durationMs('')]).toEqual([300_000, 5_400_000, 0])
  const [check] = changesOf(recording, 'b-storm').filter(({ kind }) => kind === 'NodeHealthCheck')
  const client = clientOf([check?.object ?? {}], ['remediation.medik8s.io'])
  expect((await readNeighbours(client, ROOM)).medik8s?.healthChecks).toMatchObject([
    { minHealthy: '51%', afterMs: 30_000, hasCooldown: true },
  ])
})

test('the command line is read of programs that may delete pods, and of no others', async () => {
  const podOf = (image: string) => ({
    metadata: {},
    spec: { containers: [{ image, command: ['/stork'], args: ['--health-monitor=false'] }] },
  })
  const { pods } = await readNeighbours(clientOf([podOf('openstorage/stork:26.1.0'), podOf('shop')]), ROOM)
  expect(pods?.map(({ options }) => options)).toEqual([['/stork', '--health-monitor=false'], []])
})

test('a Rook that closes storage by itself is found by its version, unless that is switched off', async () => {
  const rookOf = async (version: string, watches = 'true', groups: readonly string[] = ['csiaddons.openshift.io']) => {
    const operator = {
      metadata: { namespace: 'rook', name: 'rook-ceph-operator-7d' },
      spec: { containers: [{ image: `docker.io/rook/ceph:${version}` }] },
    }
    const client = clientOf([operator], groups)
    const get = async (path: string): Promise<unknown> =>
      path === '/api/v1/namespaces/rook/configmaps/rook-ceph-operator-config'
        ? { data: { ROOK_WATCH_FOR_NODE_FAILURE: watches } }
        : client.get(path)
    return (await readNeighbours({ ...client, get }, ROOM)).rook
  }
  expect(await rookOf('v1.14.11')).toEqual({ version: '1.14.11', namespace: 'rook' })
  expect(await rookOf('v1.15.2')).toMatchObject({ version: '1.15.2' })
  for (const version of ['v1.11.9', 'v1.14.12', 'v1.16.0', 'v1.20.1', 'main']) expect(await rookOf(version), version).toBeUndefined()
  expect(await rookOf('v1.13.0', 'false')).toBeUndefined()
  expect(await rookOf('v1.13.0', 'true', [])).toBeUndefined()
})

const affinity = (...rooms: readonly string[]) => ({
  nodeAffinity: {
    requiredDuringSchedulingIgnoredDuringExecution: {
      nodeSelectorTerms: [{ matchExpressions: [{ key: ROOM, operator: 'In', values: rooms }] }],
    },
  },
})
const spread = (more: object) => ({ topologySpreadConstraints: [{ topologyKey: ROOM, whenUnsatisfiable: 'DoNotSchedule', ...more }] })

test.each([
  [{ nodeSelector: { [ROOM]: 'a' } }, true],
  [{ affinity: affinity('a') }, true],
  [{ affinity: affinity('a', 'b') }, false],
  [spread({}), true],
  [spread({ nodeTaintsPolicy: 'Honor' }), false],
  [spread({ whenUnsatisfiable: 'ScheduleAnyway' }), false],
  [{ nodeSelector: { disk: 'fast' } }, false],
])('a pod with %j is bound to its room: %s', async (spec, isBound) => {
  const { pods } = await readNeighbours(clientOf([{ metadata: { name: 'x' }, spec }]), ROOM)
  expect(pods?.[0]?.isBoundToRoom).toBe(isBound)
})
