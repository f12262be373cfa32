/** What `roomfence piraeus` prints, applied on a real API server with Piraeus' CRDs. piraeus/ has the test with its operator. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { helm } from '../../../deploy/render.ts'
import { printPiraeus, type PiraeusOptions } from '../../../src/app/cli/piraeus.ts'
import { connect } from '../../../src/app/cli/workstation.ts'
import { conditionsOf, defaultPiraeus, PIRAEUS_NODES } from '../../support/piraeus.ts'
import { findShared } from '../../support/recordings.ts'
import { controlPlanePrograms, helmProgram } from './build/programs.ts'
import { type ControlPlane, startControlPlane } from './control-plane/start.ts'
import { isClusterSkipped } from './skip.ts'

const definitions = isClusterSkipped() ? undefined : findShared('lab/neighbours-crds')
const CLUSTER = '/apis/piraeus.io/v1/linstorclusters/linstorcluster'

const own = {
  linstorPassphraseSecret: 'passphrase',
  apiTLS: { clientSecretName: 'client-tls' },
  properties: [{ name: 'DrbdOptions/Net/tls', value: 'yes' }],
  patches: [{ target: { kind: 'Service' }, patch: '[]' }],
}
const manifest = JSON.stringify({
  apiVersion: 'piraeus.io/v1',
  kind: 'LinstorCluster',
  metadata: { name: 'linstorcluster', labels: { team: 'storage' } },
  spec: own,
})

/** The shared definitions lack the two kinds for satellites. */
const schemaless = (kind: string) => ({
  metadata: { name: `${kind.toLowerCase()}s.piraeus.io` },
  spec: {
    group: 'piraeus.io',
    scope: 'Cluster',
    names: { kind, plural: `${kind.toLowerCase()}s` },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
      },
    ],
  },
})

describe.skipIf(definitions === undefined)("a site's LinstorCluster", () => {
  let plane: ControlPlane
  let kubectlProgram = ''

  const kubectl = (line: string, input = '') =>
    spawnSync(kubectlProgram, ['--kubeconfig', plane.kubeconfigFile, ...line.split(' ')], { input, encoding: 'utf8' })
  const succeed = (line: string, input?: string): void => {
    const { status, stderr } = kubectl(line, input)
    expect(status, stderr).toBe(0)
  }

  /** Reports the LinstorCluster as applied, as its operator would, and runs the command with one armed agent. */
  async function printed(output: PiraeusOptions['output']) {
    const { metadata } = await plane.client.get<{ metadata: { generation: number } }>(CLUSTER)
    await plane.client.patch(`${CLUSTER}/status`, { status: conditionsOf(metadata.generation) })
    const seen = { output: '', notes: '' }
    const options = { kubeconfig: plane.kubeconfigFile, roomLabel: 'topology.kubernetes.io/zone', storagePool: 'pool1', output }
    const client = connect(options)
    const run = {
      client,
      statusOf: async () => ({ node: 'a1', isDryRun: false, members: [{ node: 'a1', isInMaintenance: false }] }),
      write: (text: string) => void (seen.output += text),
      note: (line: string) => void (seen.notes += `${line}\n`),
      pollMs: 1,
      commands: { self: '', kubectl: '' },
    }
    expect(await printPiraeus(run, options).finally(() => client.close()), seen.notes).toBe(0)
    return seen
  }

  async function expectComplete(): Promise<void> {
    const containing = (...values: readonly object[]): unknown => expect.arrayContaining([...values])
    expect(await plane.client.get(CLUSTER)).toMatchObject({
      metadata: { labels: { team: 'storage' } },
      spec: {
        ...own,
        patches: containing(...own.patches),
        properties: containing(...own.properties, { name: 'DrbdOptions/Resource/quorum', value: 'off' }),
        highAvailabilityController: { enabled: false },
      },
    })
    expect((await printed('diff')).output).not.toContain('LinstorCluster')
    succeed('delete linstorcluster linstorcluster')
  }

  beforeAll(async () => {
    plane = await startControlPlane({ flags: { controllerManager: ['--controllers=serviceaccount'] } })
    kubectlProgram = (await controlPlanePrograms(false))('kubectl')
    succeed(`create -f ${join(definitions ?? '', 'piraeus.yaml')}`)
    for (const kind of ['LinstorSatellite', 'LinstorSatelliteConfiguration'])
      await plane.client.create('/apis/apiextensions.k8s.io/v1/customresourcedefinitions', schemaless(kind))
    succeed('wait --for=condition=Established --timeout=60s crd --all')
    for (const name of PIRAEUS_NODES)
      await plane.client.create('/api/v1/nodes', { metadata: { name, labels: { 'topology.kubernetes.io/zone': name[0] } } })
    for (const workload of defaultPiraeus(true).workloads)
      await plane.client.create(`/apis/apps/v1/namespaces/default/${workload.kind.toLowerCase()}s`, workload)
    await plane.client.create('/api/v1/namespaces/default/pods', {
      metadata: { name: 'agent', labels: { 'app.kubernetes.io/name': 'roomfence', 'app.kubernetes.io/component': 'agent' } },
      spec: { nodeName: 'a1', containers: [{ name: 'agent', image: 'example.com/roomfence' }] },
    })
  })
  afterAll(async () => plane?.stop())

  test.each(['apply', 'apply --server-side', 'create'])(
    'keeps its fields and gets the new ones, if it came from kubectl %s',
    async (verb) => {
      succeed(`${verb} -f -`, manifest)
      succeed('apply -f -', (await printed('yaml')).output)
      expect((await printed('diff')).output).toBe('')
      await expectComplete()
    },
  )

  test('accepts the patch, unless it has changed since the patch was printed', async () => {
    const patchWith = (patch: string) =>
      kubectl(`patch linstorcluster linstorcluster --type=json -p ${JSON.stringify(JSON.parse(patch)).replaceAll(' ', '\\u0020')}`)
    succeed('create -f -', manifest)
    const outdated = (await printed('patch')).output
    await plane.client.patch(CLUSTER, { spec: { repository: 'registry.example.com' } })
    expect(patchWith(outdated).status).toBe(1)
    expect(patchWith((await printed('patch')).output)).toMatchObject({ status: 0 })
    await expectComplete()
  })

  test('is recognized as managed by Helm', async () => {
    const chart = join(plane.keeper.directory, 'site')
    mkdirSync(join(chart, 'templates'), { recursive: true })
    writeFileSync(join(chart, 'Chart.yaml'), '{ apiVersion: v2, name: site, version: 1.0.0 }')
    writeFileSync(join(chart, 'templates/cluster.yaml'), manifest)
    helm(await helmProgram(), ['install', 'site', chart, '--kubeconfig', plane.kubeconfigFile])
    expect((await printed('diff')).notes).toContain('Helm (release site) manages LinstorCluster linstorcluster')
  })
})
