/**
 * The real Piraeus operator with its webhooks, on a real control plane. LINSTOR, the kubelets and roomfence's agents are stand-ins.
 * The operator has fixed ports and listens on all addresses, so `npm run test:piraeus` runs this in a network namespace of its own.
 */
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { at, listAt, textAt } from '../../../../src/lib/kubernetes/reading.ts'
import { type Authority, createAuthority } from '../../../../src/lib/tls.ts'
import { parse } from 'yaml'
import { until } from '../../../support/timing.ts'
import { controlPlanePrograms } from '../build/programs.ts'
import { type ControlPlane, startControlPlane } from '../control-plane/start.ts'
import { LinstorStandIn } from './linstor.ts'

export const NAMESPACE = 'piraeus-datastore'
export const WORKERS = ['a1', 'a2', 'b1', 'b2']
const CONTROL_PLANE_NODES = ['c1', 'c2']
/** All pods have this address, because the API server's proxy refuses loopback. The npm script adds it to the namespace's interface. */
const POD_IP = '192.0.2.10'
const LINSTOR_HOST = `linstor-controller.${NAMESPACE}.svc`
/** Holds the operator's program as `manager`, and its folder `config`. */
const OPERATOR = resolve(process.env['ROOMFENCE_PIRAEUS'] ?? '')
const CSI_NODES = '/apis/storage.k8s.io/v1/csinodes'
const ROOT = resolve(import.meta.dirname, '../../../..')

export interface Typed {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export class PiraeusSite {
  readonly plane: ControlPlane
  readonly linstor = new LinstorStandIn()
  readonly #authority: Authority = createAuthority('Piraeus of a test')
  readonly #bin: string
  #kubelets: Promise<void> | undefined
  #isStopped = false

  private constructor(plane: ControlPlane) {
    this.plane = plane
    this.#bin = join(plane.keeper.directory, 'bin')
  }

  static async start(): Promise<PiraeusSite> {
    const { lo = [], ...others } = networkInterfaces()
    if (Object.keys(others).length > 0 || !lo.some(({ address }) => address === POD_IP))
      throw new Error('this test needs its own network namespace: run npm run test:piraeus')
    const controllerManager = ['--controllers=*,-nodelifecycle']
    const apiServer = ['--disable-admission-plugins=TaintNodesByCondition']
    const site = new PiraeusSite(await startControlPlane({ flags: { controllerManager, apiServer } }))
    try {
      await site.#createNodes()
      await site.#writeCommands()
      await site.linstor.listen(POD_IP, site.#authority.server('linstor', [LINSTOR_HOST, POD_IP]))
      await site.#startOperator()
      site.#kubelets = site.#runKubelets()
      return site
    } catch (error) {
      await site.stop()
      throw error
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#kubelets
    this.linstor.close()
    await this.plane.stop()
  }

  /** The environment of a workstation with kubectl, roomfence and its plugin. */
  get env(): Readonly<Record<string, string>> {
    return { PATH: `${this.#bin}:${process.env['PATH']}`, HOME: this.plane.keeper.directory, KUBECONFIG: this.plane.kubeconfigFile }
  }

  async type(line: string, input = ''): Promise<Typed> {
    return new Promise((done) => {
      const child = execFile(
        'bash',
        ['--norc', '-euo', 'pipefail', '-c', line],
        { env: this.env, cwd: this.env['HOME'] },
        (_, stdout, stderr) => done({ code: child.exitCode ?? -1, stdout, stderr }),
      )
      child.stdin?.on('error', () => undefined).end(input)
    })
  }

  async apply(...objects: readonly object[]): Promise<void> {
    const { code, stderr } = await this.type('kubectl apply -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }))
    if (code !== 0) throw new Error(stderr)
  }

  /** Creates the Secrets that `apiTLS: {}` expects. */
  async turnOnTls(): Promise<void> {
    this.linstor.requiresTls = true
    const { certificatePem, keyPem } = this.#authority.server('client', [POD_IP])
    const stringData = { 'tls.crt': certificatePem, 'tls.key': keyPem, 'ca.crt': this.#authority.certificatePem }
    for (const name of ['linstor-api-tls', 'linstor-client-tls', 'linstor-csi-controller-tls', 'linstor-csi-node-tls'])
      await this.plane.client.create(`/api/v1/namespaces/${NAMESPACE}/secrets`, {
        metadata: { name },
        type: 'kubernetes.io/tls',
        stringData,
      })
  }

  /** Creates a pod for each agent. `kubectl exec` in it prints the status that its annotation holds. */
  async setAgents(isDryRun: boolean): Promise<void> {
    const members = WORKERS.map((node) => ({ node, isInMaintenance: false }))
    const labels = { 'app.kubernetes.io/name': 'roomfence', 'app.kubernetes.io/component': 'agent' }
    await this.apply(
      { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'roomfence' } },
      { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'roomfence', namespace: 'roomfence' } },
      ...WORKERS.map((node) => ({
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: {
          name: `agent-${node}`,
          namespace: 'roomfence',
          labels,
          annotations: { status: JSON.stringify({ node, isDryRun, members }) },
        },
        spec: { nodeName: node, serviceAccountName: 'roomfence', containers: [{ name: 'agent', image: 'registry.example.com/roomfence' }] },
      })),
    )
  }

  async #createNodes(): Promise<void> {
    for (const name of [...WORKERS, ...CONTROL_PLANE_NODES]) {
      const isWorker = WORKERS.includes(name)
      const role = isWorker ? { 'topology.kubernetes.io/zone': `room-${name[0]}` } : { 'node-role.kubernetes.io/control-plane': '' }
      const allocatable = { cpu: '32', memory: '128Gi', pods: '110' }
      await this.plane.client.create('/api/v1/nodes', {
        metadata: { name, labels: { 'kubernetes.io/hostname': name, ...role } },
        spec: { taints: isWorker ? [] : [{ key: 'node-role.kubernetes.io/control-plane', effect: 'NoSchedule' }] },
        status: { allocatable, capacity: allocatable, conditions: [{ type: 'Ready', status: 'True' }] },
      })
      await this.plane.client.create(CSI_NODES, { metadata: { name }, spec: { drivers: [] } })
    }
  }

  async #writeCommands(): Promise<void> {
    const kubectl = (await controlPlanePrograms(false))('kubectl')
    const write = (name: string, script: string): void => writeFileSync(join(this.#bin, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
    mkdirSync(this.#bin)
    write('roomfence', `exec '${process.execPath}' '${ROOT}/src/app/cli/main.ts' "$@"`)
    write(
      'kubectl',
      `[ "$3" != exec ] || exec '${kubectl}' -n "$2" get pod "$4" -o 'jsonpath={.metadata.annotations.status}'\nexec '${kubectl}' "$@"`,
    )
    symlinkSync(join(ROOT, 'deploy/kubectl-roomfence'), join(this.#bin, 'kubectl-roomfence'))
  }

  async #startOperator(): Promise<void> {
    const { plane } = this
    const directory = join(plane.keeper.directory, 'operator')
    const certificates = join(directory, 'k8s-webhook-server/serving-certs')
    const { certificatePem, keyPem } = this.#authority.server('webhook', ['127.0.0.1'])
    mkdirSync(certificates, { recursive: true })
    writeFileSync(join(certificates, 'tls.crt'), certificatePem)
    writeFileSync(join(certificates, 'tls.key'), keyPem)
    writeFileSync(join(directory, 'hosts'), `127.0.0.1 localhost\n${POD_IP} ${LINSTOR_HOST}\n`)
    await plane.kubectl('create', '-f', join(OPERATOR, 'config/crd/bases'))
    await plane.kubectl('wait', '--for=condition=Established', 'crd', '--all', '--timeout=60s')
    await plane.kubectl('create', 'namespace', NAMESPACE)
    const images = ['piraeus_datastore', 'sig_storage'].map((name) => `--from-file=${OPERATOR}/config/manager/0_${name}_images.yaml`)
    await plane.kubectl('-n', NAMESPACE, 'create', 'configmap', 'image-config', ...images)
    const flags = [`--namespace=${NAMESPACE}`, '--image-config-map-name=image-config', '--linstor-node-cache-duration=1s']
    const operator = plane.keeper.start({
      name: 'piraeus-operator',
      command: 'unshare',
      args: ['--mount', 'sh', '-c', 'mount --bind hosts /etc/hosts && exec "$@"', 'sh', join(OPERATOR, 'manager'), ...flags],
      directory,
      env: { KUBECONFIG: plane.kubeconfigFile, TMPDIR: directory, PATH: process.env['PATH'] ?? '' },
    })
    await until('the operator is ready', 120_000, async () => {
      if (!operator.isRunning()) throw new Error(operator.logTail(20))
      return (await fetch('http://127.0.0.1:8081/readyz')).ok
    })
    const configuration = parse(readFileSync(join(OPERATOR, 'config/webhook/manifests.yaml'), 'utf8')) as object
    const caBundle = btoa(this.#authority.certificatePem)
    const webhooks = listAt(configuration, 'webhooks').map((webhook) => ({
      ...(webhook as object),
      clientConfig: { caBundle, url: `https://127.0.0.1:9443${textAt(webhook, 'clientConfig', 'service', 'path')}` },
    }))
    await this.apply({ ...configuration, webhooks })
  }

  /** Every scheduled pod runs at once. As on a real node, a CSI pod becomes ready only where LINSTOR has a satellite. */
  async #runKubelets(): Promise<void> {
    const { client } = this.plane
    const advance = async (pod: unknown): Promise<unknown> => {
      const path = `/api/v1/namespaces/${textAt(pod, 'metadata', 'namespace')}/pods/${textAt(pod, 'metadata', 'name')}`
      if (at(pod, 'metadata', 'deletionTimestamp') !== undefined) return client.remove(path, { gracePeriodSeconds: 0 })
      if (textAt(pod, 'spec', 'nodeName') === '' || textAt(pod, 'status', 'phase') === 'Running') return undefined
      if (textAt(pod, 'metadata', 'name').startsWith('linstor-csi-node')) {
        const nodeID = textAt(pod, 'spec', 'nodeName')
        const topologyKeys = this.linstor.topologyKeys(nodeID)
        if (topologyKeys === undefined) return undefined
        await client.patch(`${CSI_NODES}/${nodeID}`, { spec: { drivers: [{ name: 'linstor.csi.linbit.com', nodeID, topologyKeys }] } })
      }
      const conditions = [{ type: 'Ready', status: 'True', lastTransitionTime: new Date().toISOString() }]
      return client.patch(`${path}/status`, { status: { phase: 'Running', podIP: POD_IP, podIPs: [{ ip: POD_IP }], conditions } })
    }
    for (; !this.#isStopped; await sleep(300)) await Promise.allSettled((await client.list('/api/v1/pods')).map(advance))
  }
}
