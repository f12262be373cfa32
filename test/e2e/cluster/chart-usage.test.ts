/** The chart with values as people write them, across versions, inside other tools, and against a cluster that it inspects. */
import { execFile } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { chartDirectory, helm } from '../../../deploy/render.ts'
import { parseConfiguration } from '../../../src/domain/config/load.ts'
import { at, listAt, textAt } from '../../../src/lib/kubernetes/reading.ts'
import { deployFolder, type Manifest, manifestsIn } from '../../integration/deploy/manifests.ts'
import { releasedPath, shippedConfiguration } from '../../compatibility/released/releases.ts'
import { createFailoverBed } from '../../support/failover-bed.ts'
import { helmProgram } from './build/programs.ts'
import { isClusterSkipped } from './skip.ts'

const POD = { NODE_NAME: 'a1', NODE_IP: '192.0.2.1' }
const objectsIn = (text: string): readonly Manifest[] =>
  parseAllDocuments(text, { version: '1.1' }).flatMap((document) => (document.toJS() as Manifest | undefined) ?? [])
const find = (all: readonly Manifest[], kind: string, name = 'roomfence') =>
  all.find((one) => one.kind === kind && one.metadata.name === name)
const podOf = (all: readonly Manifest[], job?: string) => at(find(all, job === undefined ? 'DaemonSet' : 'Job', job), 'spec', 'template')
const configurationOf = (all: readonly Manifest[]) => parseConfiguration(textAt(find(all, 'ConfigMap'), 'data', 'roomfence.yaml'), POD)

describe.skipIf(isClusterSkipped())('using the chart', () => {
  let [program, folder] = ['', '']
  beforeAll(async () => {
    program = await helmProgram()
    folder = mkdtempSync(join(tmpdir(), 'roomfence-chart-'))
  })
  afterAll(() => rmSync(folder, { recursive: true }))

  function render(values: string, chart = chartDirectory, ...more: readonly string[]): readonly Manifest[] {
    writeFileSync(join(folder, 'values'), values)
    return objectsIn(helm(program, ['template', 'roomfence', chart, '-n', 'roomfence', '-f', join(folder, 'values'), ...more]))
  }

  test('the image is the only required value, the default is armed, and every rendering is the same', () => {
    const all = render('image: { repository: example.com/roomfence }')
    expect(configurationOf(all)).toMatchObject({ witness: { kind: 'none' }, isDryRun: false })
    expect(textAt(find(all, 'Job', 'roomfence-key'), 'metadata', 'annotations', 'helm.sh/hook')).toContain('pre-install')
    expect(textAt(find(all, 'Job', 'roomfence-init'), 'metadata', 'annotations', 'helm.sh/hook')).toContain('post-install')
    expect(render('image: { repository: example.com/roomfence }')).toEqual(all)
  })

  test('arming restarts the agents', () => {
    expect(at(podOf(render('config: { isDryRun: yes }')), 'metadata')).not.toEqual(at(podOf(render('')), 'metadata'))
  })

  test.each(['1', '0', '"01"', '"no"'])('a room can be named %s', (written) => {
    const all = render(`init: { preferredRoom: ${written} }\napiServers: { ${written}: "https://a:1" }`)
    const room = written.replaceAll('"', '')
    expect(listAt(listAt(podOf(all, 'roomfence-init'), 'spec', 'containers')[0], 'args').at(-1)).toBe(room)
    expect(Object.keys(configurationOf(all).cluster.apiServers)).toEqual([room])
  })

  test.each([
    ['init: { preferredRoom: no }', 'in quotes'],
    ['image: { repository: "example.com:5000/roomfence:1" }', 'set image.tag'],
    ['witness: { kind: http }', 'witness.url is required'],
  ])('%s is rejected with advice', (values, advice) => {
    expect(() => render(values)).toThrow(advice)
  })

  test('off needs no quotes, and a name can have a space', () => {
    const all = render('config: { drbd: { nft: off }, failover: { singleNodes: off } }\ninit: { accept: [a], acceptedBy: Ada Lovelace }')
    expect(configurationOf(all)).toMatchObject({ drbd: { nft: 'off' }, failover: { singleNodes: 'off' } })
    expect(listAt(listAt(podOf(all, 'roomfence-init'), 'spec', 'containers')[0], 'args')).toContain('Ada Lovelace')
  })

  test('required labels reach every object and pod', () => {
    const all = render('commonLabels: { cost: 4711000 }\npodLabels: { owner: platform }\nopenshift: { enabled: true }')
    expect(all.filter((one) => at(one, 'metadata', 'labels', 'cost') !== '4711000')).toEqual([])
    for (const job of [undefined, 'roomfence-key', 'roomfence-init'])
      expect(at(podOf(all, job), 'metadata', 'labels')).toMatchObject({ cost: '4711000', owner: 'platform' })
  })

  test('values can be written as in other charts', () => {
    const all = render(`
      image: { registry: example.com, tag: 20260101, pullSecrets: [{ name: one }] }
      imagePullSecrets: [two]
      keys: { secretName: 123 }
      nodeSelector: { metal: true }
      podAnnotations: { inject: false }
      resources: { limits: null }
      updateStrategy: { rollingUpdate: { maxUnavailable: 10% } }`)
    expect(at(find(all, 'DaemonSet'), 'spec', 'updateStrategy', 'rollingUpdate')).toEqual({ maxUnavailable: '10%' })
    expect(podOf(all)).toMatchObject({
      metadata: { annotations: { inject: 'false' } },
      spec: {
        imagePullSecrets: [{ name: 'one' }, { name: 'two' }],
        nodeSelector: { metal: 'true' },
        containers: [{ image: 'example.com/roomfence:20260101' }],
      },
    })
    expect(JSON.stringify(podOf(all))).toContain('"secretName":"123"')
    expect(at(listAt(podOf(all), 'spec', 'containers')[0], 'resources', 'limits')).toBeUndefined()
  })

  test('every default of the agent passes the schema of the chart and reaches the agent', () => {
    const complete = configurationOf(render('config: { rollbackWindowMs: 172800000, observe: { isStatusDetailed: true } }'))
    expect(complete).toMatchObject({ rollbackWindowMs: 172_800_000, observe: { isStatusDetailed: true } })
    const setByChart = ['node', 'cluster', 'keys', 'witness', 'stateDirectory', 'kubeletDirectory', 'cgroupRoot', 'podUid', 'timings']
    const config = JSON.stringify(complete, (key, value: unknown) => (setByChart.includes(key) ? undefined : value))
    expect(configurationOf(render(`config: ${config}`))).toEqual(complete)
  })

  test('--reuse-values works with the defaults of a released chart', () => {
    const chart = join(folder, 'reused')
    cpSync(chartDirectory, chart, { recursive: true })
    cpSync(releasedPath('fe8d0024', 'deploy/chart/values.yaml'), join(chart, 'values.yaml'))
    expect(configurationOf(render('', chart))).toEqual(parseConfiguration(shippedConfiguration('fe8d0024'), POD))
  })

  test('an umbrella chart switches it with `enabled`', () => {
    const umbrella = join(folder, 'umbrella')
    helm(program, ['package', chartDirectory, '--destination', join(umbrella, 'charts')])
    const dependencies = [{ name: 'roomfence', version: '*', condition: 'roomfence.enabled' }]
    writeFileSync(join(umbrella, 'Chart.yaml'), JSON.stringify({ apiVersion: 'v2', name: 'site', version: '1.0.0', dependencies }))
    expect(configurationOf(render('roomfence: { enabled: true }', umbrella)).node).toBe('a1')
    expect(render('roomfence: { enabled: false }', umbrella)).toEqual([])
  })

  test('OpenShift is detected and gets its SCC bindings', () => {
    const all = render('', chartDirectory, '--api-versions', 'security.openshift.io/v1')
    expect(at(find(all, 'RoleBinding', 'roomfence-scc'), 'roleRef', 'name')).toBe('system:openshift:scc:privileged')
    expect(at(podOf(all, 'roomfence-init'), 'spec', 'securityContext')).not.toHaveProperty('runAsUser')
    expect(JSON.stringify(render(''))).not.toContain('system:openshift')
  })

  test.each([
    ['argocd', ['source', 'helm', 'valuesObject'], ['source', 'targetRevision']],
    ['flux', ['values'], ['chart', 'spec', 'version']],
  ])('the manifest for %s starts this version in dry run', (tool, values, version) => {
    const spec = manifestsIn(readFileSync(join(deployFolder, `gitops/${tool}.yaml`), 'utf8')).at(-1)?.['spec']
    const all = render(JSON.stringify(at(spec, ...values)))
    expect(configurationOf(all).isDryRun).toBe(true)
    expect(JSON.stringify(podOf(all))).toContain(`/roomfence:${textAt(spec, ...version)}"`)
  })

  test('the kubelet directory is detected and kept, and an upgrade needs the Secret of a new witness', async () => {
    const bed = await createFailoverBed()
    onTestFinished(() => bed.close())
    bed.cluster.stop()
    writeFileSync(join(folder, 'ca'), bed.server.caPem)
    const connection = [
      '--kubeconfig',
      '/dev/null',
      '--kube-apiserver',
      bed.server.url,
      '--kube-token',
      'test-token',
      '--kube-ca-file',
      join(folder, 'ca'),
    ]
    const detected = async (...more: readonly string[]) => {
      const words = [
        'template',
        'roomfence',
        chartDirectory,
        '-n',
        'vms',
        '--dry-run=server',
        '--take-ownership',
        '--disable-openapi-validation',
        ...connection,
      ]
      const { stdout } = await promisify(execFile)(program, [...words, ...more], { env: { HOME: folder } })
      return configurationOf(objectsIn(stdout)).containment.kubeletDirectory
    }
    const addDaemonSet = async (name: string, path: string): Promise<void> => {
      const metadata = { name, namespace: 'vms' }
      bed.store.create('daemonsets', { metadata, spec: { template: { spec: { volumes: [{ name: 'kubelet', hostPath: { path } }] } } } })
      await bed.client.patchMerge(`/apis/apps/v1/namespaces/vms/daemonsets/${name}/status`, { status: { numberReady: 1 } })
    }
    await addDaemonSet('csi-node', '/data/kubelet/plugins_registry/')
    expect(await detected()).toBe('/data/kubelet')
    await bed.client.patchMerge('/api/v1/nodes/a1/status', { status: { nodeInfo: { kubeletVersion: 'v1.34.1+k0s' } } })
    expect(await detected()).toBe('/var/lib/k0s/kubelet')
    await addDaemonSet('roomfence', '/srv/kubelet')
    expect(await detected()).toBe('/srv/kubelet')
    bed.store.create('configmaps', { metadata: { name: 'roomfence', namespace: 'vms' } })
    await expect(detected('--set', 'witness.url=https://witness:9811')).rejects.toThrow('roomfence-witness-client does not exist')
  })
})
