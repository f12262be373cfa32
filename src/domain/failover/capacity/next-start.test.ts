import { describe, expect, test } from 'vitest'
import {
  clientOf,
  disk,
  drillOf,
  HOST,
  hotplugPodOf,
  type Manifest,
  nodesOf,
  onHosts,
  type VmOptions,
  vmOf,
  volumeOf,
  ZONE,
} from '../../../../test/support/vm-site.ts'
import { drillExitCode, drillText } from '../../../app/cli/drill.ts'
import { readSite } from '../../migration/cluster.ts'
import { obstaclesOf } from '../../migration/obstacles.ts'

const stateOf = async (objects: readonly Manifest[]) => (await drillOf(objects)).vms.find(({ name }) => name === 'db')?.state

async function canMigrate(objects: readonly Manifest[]): Promise<boolean> {
  const site = await readSite(clientOf(objects), ZONE)
  const guests = site.guests.filter(({ name }) => name === 'db')
  return (
    obstaclesOf(
      site,
      guests,
      site.nodes.filter(({ name }) => name.startsWith('a')),
    ).size === 0
  )
}

const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'
const apart = { podAntiAffinity: { [REQUIRED]: [{ topologyKey: ZONE, labelSelector: { matchLabels: { tier: 'db' } } }] } }
const neighbour = vmOf('other', { node: 'a1', launcherMetadata: { labels: { tier: 'db' } } })

describe.each([
  ['a selector for its room', { nodeSelector: { [ZONE]: 'b' } }],
  ['a selector for its node', { nodeSelector: { [HOST]: 'b1' } }],
  ['a selector for a label of its room', { nodeSelector: { disks: 'fast' } }],
  ['a node affinity', { affinity: { nodeAffinity: { [REQUIRED]: onHosts('b1', 'b2') } } }],
  ['an anti-affinity', { affinity: apart }],
])('%s', (_, rule) => {
  test.each<readonly [string, VmOptions, string, boolean]>([
    ['that it started with', { spec: rule }, 'unprotected', false],
    ['that was added while it runs', { template: rule, instance: rule }, 'unprotected', false],
    ['that waits for a restart', { template: rule }, 'unprotected', true],
    ['that was removed while it runs', { launcher: rule }, 'protected', true],
    ['whose removal waits for a restart', { launcher: rule, instance: rule }, 'protected', false],
  ])('%s', async (_title, options, state, isMigratable) => {
    const site = [...nodesOf({ b: { labels: { disks: 'fast' } } }), ...neighbour, ...vmOf('db', options)]
    expect([await stateOf(site), await canMigrate(site)]).toEqual([state, isMigratable])
  })
})

describe('what a launcher has beyond its spec', () => {
  const migrated = { labels: { 'kubevirt.io/migrationJobUID': 'one' } }

  test.each([
    ['cpumanager', 'unprotected'],
    ['kubevirt.io/cpumanager', 'unprotected'],
    ['example.com/cluster-wide', 'unprotected'],
    ['cpu-feature.node.kubevirt.io/avx', 'protected'],
  ])('with the selector %s, which only its room matches, it is %s after a migration', async (key, state) => {
    const vm = vmOf('db', { launcher: { nodeSelector: { [key]: 'true' } }, launcherMetadata: migrated })
    expect(await stateOf([...nodesOf({ b: { labels: { [key]: 'true' } } }), ...vm])).toBe(state)
  })

  test('the selector for dedicated CPUs goes when the template gives them up', async () => {
    const dedicated = { domain: { cpu: { dedicatedCpuPlacement: true } } }
    const labels = { cpumanager: 'true' }
    const stateWith = async (template: object) =>
      stateOf([...nodesOf({ b: { labels } }), ...vmOf('db', { template, instance: dedicated, launcher: { nodeSelector: labels } })])
    expect([await stateWith(dedicated), await stateWith({})]).toEqual(['unprotected', 'protected'])
  })

  test('a selector stays if only older launchers lack it', async () => {
    const vm = vmOf('db', { launcher: { nodeSelector: { virt: 'true' } }, launcherMetadata: { creationTimestamp: '2026-02-01T00:00:00Z' } })
    expect(await stateOf([...neighbour, ...vm])).toBe('unprotected')
  })

  test('a toleration stays only if all launchers of the namespace have it', async () => {
    const nodes = nodesOf({ a: { taints: [{ key: 'vms', effect: 'NoSchedule' }] } })
    const launcher = { tolerations: [{ key: 'vms', operator: 'Exists' }] }
    const stateBeside = async (other: VmOptions) => stateOf([...nodes, ...vmOf('db', { launcher }), ...vmOf('other', other)])
    expect([await stateBeside({ launcher }), await stateBeside({})]).toEqual(['protected', 'unprotected'])
  })

  test('the selector of an instance type stays', async () => {
    const rule = { nodeSelector: { [ZONE]: 'b' } }
    expect(await stateOf(vmOf('db', { vm: { instancetype: { name: 'large' } }, instance: rule, launcher: rule }))).toBe('unprotected')
  })
})

describe('the resources of a template', () => {
  test.each([
    ['more memory than any node has', { memory: { guest: '1Ti' } }, 'unprotected'],
    ['a limit that KubeVirt takes as its request', { resources: { limits: { memory: '1Ti' } } }, 'unprotected'],
    ['another CPU limit', { resources: { limits: { cpu: '200' } } }, 'unknown'],
    ['a little more memory', { memory: { guest: '2Gi' } }, 'protected'],
    ['a CPU feature that no survivor has', { cpu: { features: [{ name: 'vmx' }] } }, 'unprotected'],
    ['an optional CPU feature', { cpu: { features: [{ name: 'vmx', policy: 'optional' }] } }, 'protected'],
    ['a GPU that no survivor has', { devices: { gpus: [{ deviceName: 'example.com/gpu' }] } }, 'unprotected'],
    ['dedicated CPUs', { cpu: { dedicatedCpuPlacement: true } }, 'unknown'],
  ])('with %s', async (_, domain, state) => {
    expect(await stateOf(vmOf('db', { template: { domain } }))).toBe(state)
  })

  test('do not free space on a survivor before its VM restarts', async () => {
    const shrinking = ['a1', 'a2'].flatMap((node) =>
      vmOf(node, { node, memory: '64Gi', template: { domain: { memory: { guest: '1Gi' } } } }),
    )
    expect(await stateOf([...shrinking, ...vmOf('db')])).toBe('unprotected')
  })
})

describe('a hot-plugged disk', () => {
  const plugged = disk('files', { hotpluggable: true })
  const both = { volumes: [disk('db'), plugged] }
  const siteWith = (options: VmOptions, volume: object = {}) => [
    ...vmOf('db', options),
    hotplugPodOf('db', plugged),
    volumeOf('files', volume),
  ]

  test('follows its VM', async () => {
    const drill = await drillOf(siteWith({ template: both, instance: both }))
    expect([drillExitCode(drill), drill.vms[0]?.state, drill.doubtful, drill.warnings.map(({ code }) => code)]).toEqual([
      0,
      'protected',
      [],
      [],
    ])
  })

  test('is reported if only the instance has it', async () => {
    const drill = await drillOf(siteWith({ instance: both }))
    expect([drillExitCode(drill), drill.vms[0]?.lostClaims]).toEqual([0, ['files']])
    expect(drillText(drill, false)).toContain('vms/db would return without files')
  })

  test.each([
    [['b1', 'b2'], 'unprotected'],
    [['a1', 'b1'], 'unknown'],
    [['a1', 'a2', 'b1'], 'protected'],
  ])('that only %j can attach leaves its VM %s', async (hosts, state) => {
    expect(await stateOf(siteWith({ template: both, instance: both }, { nodeAffinity: { required: onHosts(...hosts) } }))).toBe(state)
  })
})

describe('a volume of the next start', () => {
  const withIso = { volumes: [disk('db'), disk('iso', { readOnly: true })] }

  test.each<readonly [string, VmOptions, object]>([
    ['is ReadOnlyMany', { spec: withIso }, { accessModes: ['ReadOnlyMany'] }],
    ['only the template has', { template: withIso }, {}],
    ['has an unlisted driver', { spec: withIso }, { csi: { driver: 'drbd.example.com', volumeHandle: 'iso' } }],
  ])('that %s needs a replica in the other room, but does not hold the VM', async (_, options, volume) => {
    const site = [...vmOf('db', options), volumeOf('iso', volume)]
    expect(await stateOf(site)).toBe('protected')
    expect(await drillOf(site, { onlyInRoomB: ['iso'] })).toMatchObject({
      vms: [{ state: 'unprotected', reason: { code: 'NoReplica' } }],
      blocked: [],
    })
  })

  test('that is not bound yet leaves the VM unknown', async () => {
    expect(await stateOf(vmOf('db', { template: withIso }))).toBe('unknown')
  })

  test('with an unlisted DRBD driver is reported with the setting', async () => {
    const site = [...vmOf('db', { spec: withIso }), volumeOf('iso', { csi: { driver: 'drbd.example.com', volumeHandle: 'iso' } })]
    expect(drillText(await drillOf(site), false)).toContain('add drbd.example.com to config.failover.drbdDrivers')
  })
})

test.each([
  ['Secrets', { volumes: [disk('db'), { sysprep: { secret: { name: 'setup' } } }] }],
  ['Secrets', { accessCredentials: [{ sshPublicKey: { source: { secret: { secretName: 'setup' } } } }] }],
  ['ConfigMaps', { volumes: [disk('db'), { sysprep: { configMap: { name: 'setup' } } }] }],
  ['ConfigMaps', { volumes: [disk('db'), { configMap: { name: 'setup' } }] }],
  ['ServiceAccounts', { volumes: [disk('db'), { serviceAccount: { serviceAccountName: 'setup' } }] }],
])('the %s of %j are listed as not checked', async (kind, template) => {
  const drill = await drillOf(vmOf('db', { template }))
  expect([drill.vms[0]?.state, drill.notChecked.map(({ reason }) => reason)]).toEqual([
    'protected',
    [`whether these ${kind} exist: vms/setup`],
  ])
})

test('a VM that was killed earlier, and never restarted, has no verdict, and the drill says that it would start', async () => {
  const status = { phase: 'Failed', containerStatuses: [{ name: 'compute', state: { terminated: { exitCode: 137 } } }] }
  const killed = vmOf('db', { vm: { runStrategy: 'Manual' }, status: { phase: 'Failed' } })
  const drill = await drillOf(killed.map((one) => (one.kind === 'Pod' ? { ...one, status } : one)))
  expect(drill).toMatchObject({ vms: [], warnings: [{ code: 'VmRevived', name: 'vms/db' }] })
})

test.each([
  [false, 'unknown'],
  [true, 'protected'],
])('a VM with a hostDisk that is shared: %s, is %s', async (shared, state) => {
  const guest = { volumes: [disk('db'), { name: 'scratch', hostDisk: { path: '/srv/scratch.img', type: 'Disk', shared } }] }
  expect(await stateOf(vmOf('db', { template: guest, instance: guest }))).toBe(state)
})

test('a network that only the template has may need a device, so the restart is unknown', async () => {
  const definition = { kind: 'network-attachment-definition', metadata: { namespace: 'vms', name: 'fast' } }
  const guest = { networks: [{ name: 'second', multus: { networkName: 'fast' } }] }
  const stateWith = async (options: VmOptions) => stateOf([definition, ...vmOf('db', options)])
  expect([await stateWith({ template: guest }), await stateWith({ template: guest, instance: guest })]).toEqual(['unknown', 'protected'])
})
