/** The npm package, installed outside the checkout and run by the system's Node, which may be as old as version 20. */
import { execFile, spawn } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { chmodSync, cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { parse } from 'yaml'
import { freeTcpPort } from '../../../src/testbed/stand-ins/link/ports.ts'
import { programsIn } from '../../../src/testbed/stand-ins/nodes/programs.ts'
import { call } from '../../support/api-connection.ts'
import { createFailoverBed } from '../../support/failover-bed.ts'
import { until } from '../../support/timing.ts'

const root = join(import.meta.dirname, '../../..')
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
const PATH = (process.env['PATH'] ?? '')
  .split(':')
  .filter((entry) => !entry.includes('node_modules/.bin'))
  .join(':')
let folder = ''

function emptyFolder(name: string): string {
  mkdirSync(join(folder, name), { recursive: true })
  return join(folder, name)
}

const run = async (cwd: string, program: string, ...words: readonly string[]): Promise<string> =>
  (await promisify(execFile)(program, words, { cwd, env: { ...process.env, PATH } })).stdout
const tarball = (): string => join(folder, `roomfence-${version}.tgz`)
const roomfence = (...words: readonly string[]) => run(folder, join(folder, 'global/bin/roomfence'), ...words)

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-package-'))
  chmodSync(folder, 0o755)
  await run(root, 'npm', 'pack', '--pack-destination', folder)
  await run(folder, 'npm', 'install', '--global', '--offline', '--prefix', emptyFolder('global'), tarball())
}, 120_000)
afterAll(() => rmSync(folder, { recursive: true }))

test('the tarball is small, has no dependencies, and includes the kubectl plugin', async () => {
  expect(await roomfence('--version')).toMatch(`${version}+`)
  expect(statSync(tarball()).size).toBeLessThan(1_500_000)
  expect(readdirSync(join(folder, 'global/bin'))).toEqual(['kubectl-roomfence', 'roomfence'])
  expect(readdirSync(join(folder, 'global/lib/node_modules/roomfence'))).not.toContain('node_modules')
})

test('it has every program that the demo starts', () => {
  const programs = { ...programsIn(join(folder, 'global/lib/node_modules/roomfence/dist/package')) }
  expect(Object.values(programs).filter((file) => !existsSync(file))).toEqual([])
})

test('npx runs the main job in an empty folder', async () => {
  const npx = ['--yes', '--offline', '--cache', emptyFolder('cache'), '--package', tarball()]
  expect(await run(emptyFolder('empty'), 'npx', ...npx, 'roomfence', 'demo', '--small')).toContain('No VM ran twice')
})

test('it installs from a git URL, and a global installation from one fails with advice', async () => {
  const [clone, project] = [emptyFolder('clone'), emptyFolder('project')]
  for (const path of ['package.json', 'package-lock.json', '.npmrc', '.gitignore', 'src', 'deploy', 'test/support/node-24'])
    cpSync(join(root, path), join(clone, path), { recursive: true, verbatimSymlinks: true })
  await run(clone, 'sh', '-c', 'git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test')
  writeFileSync(join(project, 'package.json'), '{}')
  await run(project, 'npm', 'install', '--prefer-offline', '--no-audit', `git+file://${clone}`)
  expect(await run(project, 'node_modules/.bin/roomfence', '--version')).toMatch(`${version}+`)
  // A child of `npm run --silent` inherits its log level.
  const globally = ['install', '--global', '--offline', '--loglevel=error', '--prefix', emptyFolder('from-git'), `git+file://${clone}`]
  await expect(run(project, 'npm', ...globally)).rejects.toThrow(/npm \S+ roomfence: npm installed no build tools.*npm pack/)
})

test('check --pre logs in through a credential plugin, in the given context', async () => {
  const bed = await createFailoverBed()
  const { server } = bed
  onTestFinished(async () => bed.close())
  const credential = JSON.stringify({ kind: 'ExecCredential', status: { token: 'test-token' } })
  const kubeconfig = {
    clusters: [{ name: 'c', cluster: { server: server.url, 'certificate-authority-data': btoa(server.caPem) } }],
    users: [{ name: 'u', user: { exec: { apiVersion: 'client.authentication.k8s.io/v1', command: 'echo', args: [credential] } } }],
    contexts: [{ name: 'west', context: { cluster: 'c', user: 'u' } }],
  }
  writeFileSync(join(folder, 'kubeconfig'), JSON.stringify(kubeconfig))
  const printed = await roomfence('check', '--pre', '--kubeconfig', 'kubeconfig', '--context', 'west')
  expect(printed).toContain('room-a wins a tie')
  expect(printed).toContain('Next step: install the chart')
  expect(printed).not.toMatch(/Longhorn|LINSTOR/)
})

test.skipIf(process.getuid?.() !== 0)(
  'witness --install sets up a witness that accepts the Secret, and keeps it on a second run',
  async () => {
    const host = emptyFolder('host')
    for (const name of ['passwd', 'group']) writeFileSync(join(emptyFolder('host/etc'), name), '')
    const read = (file: string): string => readFileSync(join(host, 'etc/roomfence', file), 'utf8')
    const printed = await roomfence('witness', '--install', '--root', host, '--host', '127.0.0.1')
    const secret = read('client-secret.yaml')
    const { data } = parse(secret) as { data: { token: string; 'ca.crt': string } }
    expect(printed.match(/kubectl/g)).toHaveLength(1)
    for (const token of [data.token, read('token').trim()]) expect(printed).not.toContain(token)
    for (const file of ['token', 'tls.key', 'client-secret.yaml']) expect(statSync(join(host, 'etc/roomfence', file)).mode & 0o077).toBe(0)
    expect([await roomfence('witness', '--install', '--root', host), read('client-secret.yaml')]).toEqual([printed, secret])
    expect(existsSync(join(host, 'etc/systemd/system/roomfence-witness.service'))).toBe(true)

    const named = async (...words: readonly string[]) => roomfence('witness', '--install', '--root', host, '--host', '127.0.0.1', ...words)
    expect(await named('--name', 'east')).toMatch(/roomfence-east\/client-secret\.yaml[^]*:9821\n/)
    expect(read('../roomfence-east/token')).not.toBe(read('token'))
    expect(statSync(join(host, 'etc/roomfence-east/token')).uid).not.toBe(statSync(join(host, 'etc/roomfence/token')).uid)
    expect(read('client-secret.yaml')).toBe(secret)
    await expect(named('--name', 'west', '--port', '9821')).rejects.toThrow('already uses port 9821')

    const port = await freeTcpPort('127.0.0.1')
    chmodSync(emptyFolder('host/var/lib'), 0o777)
    writeFileSync(
      join(host, 'test.yaml'),
      read('witness.yaml').replaceAll(': /', `: ${host}/`).replace('9811', `${port}`).replace('::', '127.0.0.1'),
    )
    const { uid } = statSync(join(host, 'etc/roomfence/token'))
    const witness = spawn('opt/roomfence/node', ['opt/roomfence/roomfence.mjs', 'witness', '--config', 'test.yaml'], { cwd: host, uid })
    onTestFinished(() => void witness.kill('SIGKILL'))
    const statusWith = async (token: string) =>
      (await call({ url: `https://127.0.0.1:${port}`, caPem: atob(data['ca.crt']), token }, 'GET', '/v1/register')).status
    expect(await until('the witness answers', 30_000, () => statusWith('a-token-that-is-wrong'))).toBe(401)
    expect(await statusWith(atob(data.token).trim())).not.toBe(401)

    await expect(roomfence('witness', '--install', '--root', host, '--host', '2001:db8::7')).rejects.toThrow('delete it')
    rmSync(join(host, 'etc/roomfence/tls.crt'))
    expect(await roomfence('witness', '--install', '--root', host, '--host', '2001:db8::7')).toContain('https://[2001:db8::7]:9811')
    expect(new X509Certificate(read('tls.crt')).checkIP('2001:db8::7')).toBeDefined()
  },
)
