/** The configuration for kubeadm in docs/integrations/datastore.md, read by a real kubeadm: the API server that it describes writes through kine to PostgreSQL. */
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { parse } from 'yaml'
import { controlPlanePrograms, KUBERNETES_VERSION, kubeadmProgram } from '../cluster/build/programs.ts'
import { freePort } from '../cluster/ports.ts'
import { keepProcesses, type ProcessKeeper, type Program } from '../cluster/processes.ts'
import { allBlocks } from '../../support/page-blocks.ts'
import { until } from '../../support/timing.ts'
import { createKine, type Kine } from './kine-unit.ts'
import { createPostgres, type Postgres } from './postgres.ts'

const PAGE = 'docs/integrations/datastore.md'

interface StaticPod {
  readonly spec: { readonly containers: readonly { readonly command: readonly string[] }[] }
}

let keeper: ProcessKeeper
let postgres: Postgres
let kine: Kine
let startApiServer: () => Program
let apiServer: Program
let kubectl: (...args: readonly string[]) => Promise<string>

/** The block of the page, for the places of this test. */
function documented(places: Readonly<Record<string, string>>): string {
  const blocks = allBlocks(PAGE, readFileSync(new URL(`../../../${PAGE}`, import.meta.url), 'utf8'))
  let { text = '' } = blocks.find((block) => block.text.includes('kind: ClusterConfiguration')) ?? {}
  for (const [there, here] of Object.entries(places)) {
    expect(text).toContain(there)
    text = text.replace(there, here)
  }
  return text
}

beforeAll(async () => {
  keeper = keepProcesses('kubeadm')
  const port = await freePort()
  postgres = createPostgres(keeper, { name: 'rooma', otherName: 'roomb', port, toOther: { host: '127.0.0.1', port } })
  await postgres.initialise()
  kine = await createKine(postgres, keeper, 'room-a')
  const program = kine.start()
  await until('kine serves', 60_000, () => program.logTail().includes('Kine available'))
})
afterAll(async () => {
  await kine?.kill()
  await keeper?.stop()
})

test('kine does not report the etcd version that kubeadm expects, so the docs skip that check', async () => {
  await expect(fetch(`${kine.url}/version`)).rejects.toThrow('fetch failed')
})

test('kubeadm turns the documented configuration into an API server that writes to PostgreSQL', async () => {
  const programs = await controlPlanePrograms(false)
  const kubeadm = await kubeadmProgram()
  const directory = join(keeper.directory, 'kubernetes')
  const file = join(directory, 'kubeadm.yaml')
  const kubeconfig = join(directory, 'super-admin.conf')
  const port = await freePort()
  mkdirSync(directory)
  const cluster = documented({ 'ADDRESS:6443': `127.0.0.1:${port}`, 'http://127.0.0.1:2379': kine.url })
  // Without a version kubeadm asks the internet for the newest one.
  const own = `kubernetesVersion: v${KUBERNETES_VERSION}\ncertificatesDir: ${directory}/pki`
  const node = `apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nlocalAPIEndpoint: { advertiseAddress: 10.0.1.1, bindPort: ${port} }`
  writeFileSync(file, `${cluster}\n${own}\n---\n${node}\n`)
  const phase = async (...args: readonly string[]): Promise<unknown> =>
    promisify(execFile)(kubeadm, ['init', 'phase', ...args, '--config', file], {
      env: { ...process.env, KUBEADM_INIT_DRYRUN_DIR: directory },
    })

  await phase('certs', 'all')
  await phase('kubeconfig', 'all', '--kubeconfig-dir', directory)
  // Otherwise it writes to /etc/kubernetes.
  await phase('control-plane', 'apiserver', '--dry-run')
  const pod = parse(readFileSync(join(directory, 'kube-apiserver.yaml'), 'utf8')) as StaticPod
  const [name = '', ...args] = pod.spec.containers[0]?.command ?? []
  startApiServer = () => keeper.start({ name, command: programs(name), args: [...args, '--bind-address=127.0.0.1'] })
  kubectl = async (...words) => (await promisify(execFile)(programs('kubectl'), ['--kubeconfig', kubeconfig, ...words])).stdout
  apiServer = startApiServer()
  await until('the API server is ready', 120_000, async () => kubectl('get', '--raw', '/readyz'))
  await phase('upload-config', 'kubeadm', '--kubeconfig', kubeconfig)
  // For the second node.
  await phase('upload-certs', '--upload-certs', '--kubeconfig', kubeconfig)
  const written = await postgres.query("select name from kine where name like '%/kube-system/kubeadm-c%' order by name")
  expect(written).toEqual([
    { name: '/registry/configmaps/kube-system/kubeadm-config' },
    { name: '/registry/secrets/kube-system/kubeadm-certs' },
  ])
})

test('after a blackout it serves what a kubelet needs to start an agent, while writes wait for the other room', async () => {
  await kubectl('-n', 'default', 'create', 'serviceaccount', 'agent')
  await Promise.all([apiServer.kill(), kine.kill(), postgres.kill()])
  // From here on it waits for a standby that is not there.
  await postgres.start()
  kine.start()
  startApiServer()
  // What a load balancer asks.
  const [path = ''] = /\/readyz\?exclude=[\w/-]+/.exec(readFileSync(new URL(`../../../${PAGE}`, import.meta.url), 'utf8')) ?? []
  await until('the API server can be read', 120_000, async () => kubectl('get', '--raw', path))
  // The second one is what the kubelet asks.
  for (const all of ['/readyz', '/livez']) await expect(kubectl('get', '--raw', all)).rejects.toThrow('bootstrap-controller failed')
  expect(await kubectl('get', 'pods', '-A', '-o', 'name')).toBe('')
  expect(await kubectl('-n', 'kube-system', 'get', 'configmap', 'kubeadm-config', '-o', 'name')).toContain('kubeadm-config')
  expect(await kubectl('-n', 'default', 'create', 'token', 'agent')).toMatch(/^ey/)
  await expect(kubectl('-n', 'default', 'create', 'configmap', 'one', '--request-timeout=3s')).rejects.toThrow()
})
