/** What Helm makes of deploy/chart: the plain manifests to the letter, every option, and a refusal of what it does not know. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { beforeAll, describe, expect, test } from 'vitest'
import { chartDirectory, helm, plainManifests, rendered } from '../../../deploy/render.ts'
import { parseConfiguration } from '../../../src/domain/config/load.ts'
import type { Configuration } from '../../../src/domain/config/schema.ts'
import { deployFolder, type Manifest } from '../../integration/deploy/manifests.ts'
import { helmProgram } from './build/programs.ts'
import { isClusterSkipped } from './skip.ts'

interface Mount {
  readonly name: string
  readonly mountPath: string
}
interface Pod {
  readonly hostPID: boolean
  readonly affinity: unknown
  readonly volumes: readonly { readonly name: string; readonly hostPath?: { readonly path: string } }[]
  readonly containers: readonly {
    readonly image: string
    readonly ports: readonly object[]
    readonly securityContext: object
    readonly volumeMounts: readonly Mount[]
  }[]
}

describe.skipIf(isClusterSkipped())('the chart', () => {
  let program = ''
  beforeAll(async () => {
    program = await helmProgram()
  })

  const manifestsOf = (...values: readonly string[]): readonly Manifest[] =>
    [...rendered(program, values).values()].flatMap((text) =>
      parseAllDocuments(text, { version: '1.1' }).flatMap((document) => (document.toJS() as Manifest | null) ?? []),
    )
  const one = (manifests: readonly Manifest[], kind: string, name = 'roomfence'): Manifest => {
    const found = manifests.find((manifest) => manifest.kind === kind && manifest.metadata.name === name)
    if (found === undefined) throw new Error(`no ${kind} ${name}`)
    return found
  }
  const podOf = (manifests: readonly Manifest[]): Pod =>
    (one(manifests, 'DaemonSet') as unknown as { readonly spec: { readonly template: { readonly spec: Pod } } }).spec.template.spec
  const configurationOf = (manifests: readonly Manifest[]): Configuration =>
    parseConfiguration((one(manifests, 'ConfigMap')['data'] as Record<string, string>)['roomfence.yaml'] ?? '', {
      NODE_NAME: 'a1',
      NODE_IP: '192.0.2.1',
    })
  const kindsOf = (manifests: readonly Manifest[]): ReadonlySet<string> => new Set(manifests.map(({ kind }) => kind))

  test('passes helm lint', () => {
    expect(helm(program, ['lint', '--strict', chartDirectory])).toContain('0 chart(s) failed')
  })

  test('renders exactly the plain manifests (npm run render)', () => {
    for (const [file, text] of plainManifests(program)) expect(readFileSync(join(deployFolder, file), 'utf8'), file).toBe(text)
  })

  test.each([
    ['witnes.kind=none', 'witnes'],
    ['witness.adress=x', 'adress'],
    ['config.timings.permitMS=1', 'permitMS'],
    ['config.cluster.roomLabel=x', 'cluster'],
    ['config.containment.kubeletDirectory=/x', 'kubeletDirectory'],
    ['tolerations[0].opperator=Exists', 'opperator'],
    ['monitoring.podMonitor.enable=true', 'enable'],
  ])('rejects %s and names the field', (value, field) => {
    expect(() => rendered(program, [value])).toThrow(`'${field}' not allowed`)
  })

  test.each([
    ['config.timings.permitMs=1', '/config/timings/permitMs'],
    ['witness.kind=carrier-pigeon', '/witness/kind'],
    ['config.isDryRun=perhaps', '/config/isDryRun'],
    ['host.kubeletDirectory=var', '/host/kubeletDirectory'],
  ])('rejects %s and names its path', (value, place) => {
    expect(() => rendered(program, [value])).toThrow(place)
  })

  test('supports a Helm installation without a namespace object, with retained CRDs and with init as a hook', () => {
    const manifests = manifestsOf('init.preferredRoom=room-a')
    expect(kindsOf(manifests)).not.toContain('Namespace')
    expect(one(manifests, 'CustomResourceDefinition', 'fences.roomfence.io').metadata).toMatchObject({
      annotations: { 'helm.sh/resource-policy': 'keep' },
    })
    const hooks = manifests.filter(({ metadata }) => metadata.name === 'roomfence-init' && 'annotations' in metadata)
    expect(hooks.map(({ kind }) => kind).toSorted()).toEqual([
      'ClusterRole',
      'ClusterRoleBinding',
      'Job',
      'Role',
      'RoleBinding',
      'ServiceAccount',
    ])
    expect(manifestsOf('init.enabled=false', 'keys.create=false').filter(({ kind }) => kind === 'Job')).toEqual([])
    expect(kindsOf(manifestsOf('crds.enabled=false'))).not.toContain('CustomResourceDefinition')
  })

  test('takes the room label from one value', () => {
    const manifests = manifestsOf('roomLabel=example.com/hall')
    expect(configurationOf(manifests).cluster.roomLabel).toBe('example.com/hall')
    expect(JSON.stringify(podOf(manifests).affinity)).toContain('"key":"example.com/hall"')
    expect(JSON.stringify(manifests)).not.toContain('topology.kubernetes.io/zone')
  })

  test('takes each host path from one value', () => {
    const manifests = manifestsOf(
      'host.kubeletDirectory=/k/kubelet',
      'host.stateDirectory=/s',
      'host.cgroupDirectory=/c',
      'host.deviceDirectory=/d',
    )
    const { volumes, containers } = podOf(manifests)
    const hostPaths = Object.fromEntries(volumes.flatMap(({ name, hostPath }) => (hostPath ? [[name, hostPath.path]] : [])))
    expect(hostPaths).toEqual({ units: '/etc', state: '/s', dev: '/d', proc: '/proc', cgroup: '/c', kubelet: '/k/kubelet' })
    expect(containers[0]?.volumeMounts.find(({ name }) => name === 'kubelet')?.mountPath).toBe('/k/kubelet')
    expect(configurationOf(manifests).containment.kubeletDirectory).toBe('/k/kubelet')
  })

  test('works without a witness', () => {
    const manifests = manifestsOf('witness.kind=none', 'init.preferredRoom=room-a')
    expect(configurationOf(manifests).witness).toEqual({ kind: 'none' })
    expect(JSON.stringify(manifests)).not.toContain('roomfence-witness-client')
  })

  test('opens and configures a port for each path and for metrics', () => {
    const manifests = manifestsOf(
      'config.paths[0].name=node',
      'config.paths[0].listenPort=9812',
      'config.paths[0].advertiseHost=192.0.2.7',
      'config.paths[1].name=storage',
      'config.paths[1].listenHost=::',
      'config.paths[1].listenPort=9813',
      'config.paths[1].advertiseHost=10.0.0.1',
      'config.observe.port=9910',
      'config.timings.permitMs=6000',
      'config.failover.waveSize=5',
      'config.watchdog.kind=none',
      'witness.url=https://witness:9811',
      'witness.timeoutMs=2000',
      'keys.hasPrevious=true',
      'image.tag=1.2.3',
    )
    expect(podOf(manifests).containers[0]).toMatchObject({
      image: 'roomfence:1.2.3',
      ports: [{ hostPort: 9910 }, { hostPort: 9812, name: 'heartbeat' }, { hostPort: 9813, name: 'heartbeat-1', protocol: 'UDP' }],
    })
    expect(configurationOf(manifests)).toMatchObject({
      paths: [{}, { name: 'storage', listenHost: '::', listenPort: 9813, advertiseHost: '10.0.0.1' }],
      timings: { permitMs: 6000 },
      failover: { waveSize: 5 },
      watchdog: { kind: 'none' },
      witness: { timeoutMs: 2000 },
      keys: { previousFile: '/etc/roomfence/keys/previous' },
      observe: { port: 9910 },
    })
  })

  test('passes on the settings of other systems', () => {
    const manifests = manifestsOf(
      'apiServers.room-a=https://10.0.1.1:6443',
      'config.watchdog.timeoutSeconds=30',
      'config.datastore.kind=postgres',
      'config.datastore.instances.cp-a=rooma',
      'config.datastore.instances.cp-b=roomb',
      'config.storageHooks.byDriver.csi\\.example\\.com=/var/lib/roomfence/hooks/array.sh',
      'config.power.bmcs.a1=https://10.0.9.1',
      'config.networkFence.classes.rbd\\.csi\\.example\\.com=rbd-fence',
    )
    expect(configurationOf(manifests)).toMatchObject({
      cluster: { apiServers: { 'room-a': 'https://10.0.1.1:6443' } },
      watchdog: { kind: 'device', timeoutSeconds: 30 },
      datastore: { kind: 'postgres', instances: { 'cp-a': 'rooma', 'cp-b': 'roomb' } },
      storageHooks: { byDriver: { 'csi.example.com': '/var/lib/roomfence/hooks/array.sh' } },
      power: { bmcs: { a1: 'https://10.0.9.1' } },
      networkFence: { classes: { 'rbd.csi.example.com': 'rbd-fence' } },
    })
    // The rights to take the storage from a node go with it.
    const hasRights = (all: readonly Manifest[]): boolean => all.some(({ metadata }) => metadata.name === 'roomfence-network-fence')
    expect([hasRights(manifests), hasRights(manifestsOf())]).toEqual([true, false])
  })

  test('runs unprivileged if no feature needs privileges', () => {
    const manifests = manifestsOf(
      'isPrivileged=false',
      'config.containment.rebootMethod=none',
      'config.watchdog.device=/dev/watchdog',
      'resources.limits.example\\.com/watchdog=1',
    )
    const { containers, volumes } = podOf(manifests)
    expect(containers[0]?.securityContext).toEqual({
      runAsUser: 0,
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: true,
      seccompProfile: { type: 'RuntimeDefault' },
      capabilities: { drop: ['ALL'], add: ['NET_ADMIN', 'SYS_ADMIN'] },
    })
    expect(volumes.map(({ name }) => name)).not.toContain('dev')
    expect(containers[0]?.volumeMounts.map(({ mountPath }) => mountPath)).toContain('/run/lock')
    expect(() => rendered(program, ['isPrivileged=false'])).toThrow('config.containment.rebootMethod')
    expect(podOf(manifestsOf('config.containment.form=processGroup')).hostPID).toBe(true)
  })

  test('installs the boot guard by default, and never with a dry run, which releases no pod', () => {
    const initContainersOf = (...changes: readonly string[]) =>
      (podOf(manifestsOf(...changes)) as { readonly initContainers?: readonly { readonly command: readonly string[] }[] }).initContainers
    expect(initContainersOf('bootGuard.enabled=false')).toBeUndefined()
    expect(initContainersOf('config.isDryRun=true')).toBeUndefined()
    const [installing] = initContainersOf('host.stateDirectory=/s') ?? []
    expect(installing?.command.at(-1)).toMatch(/^roomfence boot-guard-install .* --state-directory \/s .* \|\| true$/)
  })

  test('renders monitoring and a NetworkPolicy only on request', () => {
    const optional = ['PodMonitor', 'PrometheusRule', 'NetworkPolicy']
    expect(optional.filter((kind) => kindsOf(manifestsOf()).has(kind))).toEqual([])
    const manifests = manifestsOf(
      'monitoring.podMonitor.enabled=true',
      'monitoring.prometheusRule.enabled=true',
      'monitoring.prometheusRule.labels.release=p',
      'monitoring.dashboards.enabled=true',
      'networkPolicy.enabled=true',
    )
    expect(optional.filter((kind) => kindsOf(manifests).has(kind))).toEqual(optional)
    const [document] = parseAllDocuments(readFileSync(join(deployFolder, 'alerts/roomfence.rules.yaml'), 'utf8'))
    expect(one(manifests, 'PrometheusRule')).toMatchObject({ metadata: { labels: { release: 'p' } }, spec: document?.toJS() as object })
    const dashboard = one(manifests, 'ConfigMap', 'roomfence-dashboard-roomfence')
    const json = (dashboard['data'] as Record<string, string>)['roomfence.json'] ?? ''
    expect(JSON.parse(json)).toEqual(JSON.parse(readFileSync(join(deployFolder, 'dashboards/roomfence.json'), 'utf8')))
    expect(dashboard.metadata).toMatchObject({ labels: { grafana_dashboard: '1' } })
  })

  test('grants read access to viewers, and operator access to the configured groups', () => {
    const labelsOf = (manifests: readonly Manifest[], name: string): unknown =>
      (one(manifests, 'ClusterRole', name).metadata as { readonly labels?: unknown }).labels
    expect(labelsOf(manifestsOf(), 'roomfence-view')).toMatchObject({ 'rbac.authorization.k8s.io/aggregate-to-view': 'true' })
    expect(labelsOf(manifestsOf(), 'roomfence-operator')).toEqual({ 'app.kubernetes.io/name': 'roomfence' })
    const chosen = manifestsOf('rbac.aggregateToView=false', 'rbac.aggregateOperatorTo={admin}')
    expect(labelsOf(chosen, 'roomfence-view')).toEqual({ 'app.kubernetes.io/name': 'roomfence' })
    expect(labelsOf(chosen, 'roomfence-operator')).toMatchObject({ 'rbac.authorization.k8s.io/aggregate-to-admin': 'true' })
  })

  test('sets its namespace on every object', () => {
    const text = [...rendered(program, ['init.preferredRoom=room-a'], ['--namespace', 'fencing']).values()].join('\n')
    expect(text).not.toMatch(/namespace: roomfence$/m)
    expect(text).not.toContain('system:serviceaccount:roomfence:')
  })
})
