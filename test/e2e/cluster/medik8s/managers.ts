/**
 * Medik8s beside a control plane: the real managers of node-healthcheck-operator (NHC) and self-node-remediation (SNR), with their CRDs, rights and webhooks.
 * SNR's agents are simulated: their pods are there and do nothing, so whoever waits for their reboot has to cut a node's power.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createAuthority } from '../../../../src/lib/tls.ts'
import { findShared } from '../../../support/recordings.ts'
import { until } from '../../../support/timing.ts'
import { type Node, nodesPath } from '../api/objects.ts'
import type { ControlPlane } from '../control-plane/start.ts'
import { freePort } from '../ports.ts'

const NAMESPACE = 'medik8s'
const GROUP = 'self-node-remediation.medik8s.io'
export const remediationsPath = `/apis/${GROUP}/v1alpha1/selfnoderemediations`
const LOCAL = '127.0.0.1'

const laboratory = (): string => {
  const found = findShared('lab/neighbours')
  if (found === undefined)
    throw new Error('the manifests of Medik8s are in lab/neighbours, which is not there: set ROOMFENCE_SHARED to the folder that holds it')
  return found
}

/** The folder with both managers and SNR's `install/`. */
const MANAGERS = process.env['ROOMFENCE_MEDIK8S'] ?? ''

/** Where they leave a manager's certificate, when OLM gave it none. */
const giveCertificate = (directory: string, { certificatePem, keyPem }: { certificatePem: string; keyPem: string }): void => {
  const folder = join(directory, 'k8s-webhook-server/serving-certs')
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'tls.crt'), certificatePem)
  writeFileSync(join(folder, 'tls.key'), keyPem, { mode: 0o600 })
}

/** What SNR's agent writes on its node at its start, and the label that makes it a worker. */
const makeWorkers = async ({ client }: ControlPlane): Promise<void> => {
  const labels = { 'node-role.kubernetes.io/worker': '' }
  const annotations = { [`is-reboot-capable.${GROUP}`]: 'true', 'self-node-remediation.medik8s.io/watchdog-timeout': '0' }
  for (const { metadata } of await client.list<Node>(nodesPath()))
    await client.patch(nodesPath(metadata.name), { metadata: { labels, annotations } })
}

/** As docs/integrations/medik8s.md wants it, but without a cooldown: what a room that comes back meets is then harder. */
const healthCheck = {
  apiVersion: 'remediation.medik8s.io/v1alpha1',
  kind: 'NodeHealthCheck',
  metadata: { name: 'workers' },
  spec: {
    selector: { matchExpressions: [{ key: 'node-role.kubernetes.io/worker', operator: 'Exists' }] },
    minHealthy: '51%',
    unhealthyConditions: ['False', 'Unknown'].map((status) => ({ type: 'Ready', status, duration: '30s' })),
    remediationTemplate: { apiVersion: `${GROUP}/v1alpha1`, kind: 'SelfNodeRemediationTemplate', name: 'taint', namespace: NAMESPACE },
  },
}

/** Resolves when both work and watch all nodes that are there. They end with the control plane. */
export const startMedik8s = async (controlPlane: ControlPlane): Promise<void> => {
  const { client, keeper } = controlPlane
  const kubectl = async (...args: readonly string[]): Promise<string> => controlPlane.kubectl(...args)
  const lab = laboratory()
  const programs = resolve(MANAGERS)
  await kubectl('apply', '-f', join(lab, 'crds'), '-f', join(lab, 'rbac.yaml'))
  await kubectl('wait', '--for=condition=Established', 'crd', '--all', '--timeout=60s')
  await makeWorkers(controlPlane)

  const authority = createAuthority('Medik8s of a test')
  const certificate = authority.server('webhook', [LOCAL])
  const start = async (program: string, directory: string | undefined, args: readonly string[]): Promise<string> => {
    const own = join(keeper.directory, program)
    giveCertificate(own, certificate)
    const [webhookPort, probePort] = [await freePort(), await freePort()]
    const started = keeper.start({
      name: program,
      command: join(programs, program),
      args: [...args, '--leader-elect=false', '--metrics-bind-address=0', `--health-probe-bind-address=${LOCAL}:${probePort}`],
      directory: directory ?? own,
      env: {
        KUBECONFIG: controlPlane.kubeconfigWith(await controlPlane.tokenFor(NAMESPACE, serviceAccounts[program] ?? '')),
        TMPDIR: own,
        DEPLOYMENT_NAMESPACE: NAMESPACE,
        POD_NAME: program,
        MY_NODE_NAME: 'outside',
        SELF_NODE_REMEDIATION_IMAGE: 'simulated',
        WEBHOOK_PORT: String(webhookPort),
      },
    })
    await until(`${program} is ready`, 60_000, async () => {
      if (!started.isRunning()) throw new Error(started.logTail(20))
      return (await fetch(`http://${LOCAL}:${probePort}/readyz`)).ok
    })
    return `https://${LOCAL}:${webhookPort}`
  }
  const healthChecks = await start('node-healthcheck-operator', undefined, [])
  // It reads the template of its DaemonSet from ./install.
  const remediations = await start('self-node-remediation', programs, ['--is-manager=true'])

  const webhooks = join(keeper.directory, 'medik8s-webhooks.yaml')
  const caBundle = Buffer.from(authority.certificatePem).toString('base64')
  const filled = { '@CA@': caBundle, '@NHC@': healthChecks, '@SNR@': remediations }
  writeFileSync(
    webhooks,
    readFileSync(join(lab, 'webhooks.yaml'), 'utf8').replaceAll(/@[A-Z]+@/g, (name) => filled[name as keyof typeof filled]),
  )
  await kubectl('apply', '-f', webhooks)
  // SNR's manager makes these by itself, the last after ten seconds.
  for (const name of [`selfnoderemediationconfig/self-node-remediation-config`, 'daemonset/self-node-remediation-ds'])
    await until(`${name} is there`, 60_000, async () => kubectl('-n', NAMESPACE, 'get', name))
  await until('the templates are taken', 30_000, async () => kubectl('apply', '-f', join(lab, 'templates.yaml')))
  await client.create('/apis/remediation.medik8s.io/v1alpha1/nodehealthchecks', healthCheck)
  // It does nothing for a node that has no agent.
  await kubectl('-n', NAMESPACE, 'rollout', 'status', 'daemonset/self-node-remediation-ds', '--timeout=180s')
}

const serviceAccounts: Readonly<Record<string, string>> = {
  'node-healthcheck-operator': 'node-healthcheck-controller-manager',
  'self-node-remediation': 'self-node-remediation-controller-manager',
}
