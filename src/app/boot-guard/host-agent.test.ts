import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { stringify } from 'yaml'
import { loadConfiguration } from '../../domain/config/load.ts'
import { hasHostAgent, hostAgentUnit, keepHostAgent } from './host-agent.ts'
import { programVersion, SAFE_EXIT_FLAGS, versionFileIn } from './host-files.ts'

const program = import.meta.filename
let folder = ''
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-host-agent-'))
  mkdirSync(join(folder, 'state/boot-guard'), { recursive: true })
  for (const name of ['key', 'ca.crt', 'token']) writeFileSync(join(folder, name), `${name} of the container`)
  const settings = {
    stateDirectory: '/data/roomfence',
    form: 'cgroup',
    kubeletDirectory: '/var/lib/kubelet',
    cgroupRoot: '/sys/fs/cgroup',
    localDrivers: [],
  }
  writeFileSync(join(folder, 'state/boot-guard/settings.json'), JSON.stringify(settings))
  writeFileSync(versionFileIn(join(folder, 'state/boot-guard')), programVersion(program))
})
afterEach(() => {
  rmSync(folder, { recursive: true })
})

const datastore = {
  kind: 'postgres',
  instances: { a1: 'rooma', b1: 'roomb' },
  onPromotion: ['sh', '-c', 'echo 1 > /host/cgroup/system.slice/kine.service/cgroup.kill'],
}
/** As a pod has it: what differs by node comes from the environment. */
const inPod = (more: object) => {
  const file = join(folder, 'roomfence.yaml')
  const configuration = {
    node: '${NODE_NAME}',
    paths: [{ name: 'node', listenHost: '::', listenPort: 9812, advertiseHost: '${NODE_IP}' }],
    keys: { file: join(folder, 'key'), previousFile: join(folder, 'previous') },
    witness: { kind: 'http', url: 'https://witness:9811', caFile: join(folder, 'ca.crt'), tokenFile: join(folder, 'token') },
    stateDirectory: join(folder, 'state'),
    containment: { cgroupRoot: '/host/cgroup' },
    storageHooks: { caFile: '/etc/roomfence/hooks/ca.crt' },
    ...more,
  }
  writeFileSync(file, stringify(configuration))
  return loadConfiguration(file, { NODE_NAME: 'a1', NODE_IP: '10.0.0.1', ROOMFENCE_CONTAINMENT_POD_UID: 'one' })
}
const copyOf = (name: string): string => join(folder, 'state/boot-guard/agent', name)

test('the host gets the agent’s configuration with its own paths, and root-only copies of the secrets', async () => {
  await keepHostAgent(inPod({ datastore }), program)
  const own = '/data/roomfence/boot-guard/agent'
  expect(loadConfiguration(copyOf('roomfence.yaml'), {})).toMatchObject({
    node: 'a1',
    paths: [{ advertiseHost: '10.0.0.1' }],
    stateDirectory: '/data/roomfence',
    keys: { file: `${own}/key`, previousFile: `${own}/previous` },
    witness: { url: 'https://witness:9811', caFile: `${own}/ca.crt`, tokenFile: `${own}/token` },
    containment: { cgroupRoot: '/sys/fs/cgroup', podUid: '' },
    datastore: { onPromotion: ['sh', '-c', 'echo 1 > /sys/fs/cgroup/system.slice/kine.service/cgroup.kill'] },
  })
  for (const name of ['key', 'ca.crt', 'token']) expect(readFileSync(copyOf(name), 'utf8')).toBe(`${name} of the container`)
  expect(statSync(copyOf('key')).mode & 0o077).toBe(0)
  writeFileSync(join(folder, 'key'), 'another key')
  await keepHostAgent(inPod({ datastore }), program)
  expect(readFileSync(copyOf('key'), 'utf8')).toBe('another key')
})

test('no secret stays on a host that needs no host agent', async () => {
  for (const more of [{}, { datastore, isDryRun: true }]) {
    await keepHostAgent(inPod({ datastore }), program)
    expect([existsSync(copyOf('key')), await hasHostAgent(join(folder, 'state'))]).toEqual([true, true])
    await keepHostAgent(inPod(more), program)
    expect([existsSync(copyOf('')), await hasHostAgent(join(folder, 'state'))]).toEqual([false, false])
  }
})

test('the host agent waits a minute for the pod’s agent after a boot, and restarts at once after a crash', () => {
  const guard = join(folder, 'boot-guard')
  mkdirSync(guard)
  for (const name of ['node', 'sleep']) writeFileSync(join(guard, name), `#!/bin/sh\necho ${name} "$@"\n`, { mode: 0o755 })
  const [, command = ''] = /^ExecStart=\/bin\/sh -c '(.+)'$/m.exec(hostAgentUnit(folder, 'guard.service')) ?? []
  const env = { PATH: `${guard}:${process.env['PATH'] ?? ''}`, RUNTIME_DIRECTORY: folder }
  const begin = (): string => spawnSync('/bin/sh', ['-c', command], { encoding: 'utf8', env }).stdout
  const started = `node ${SAFE_EXIT_FLAGS} ${guard}/roomfence.mjs agent --until-pod --config ${guard}/agent/roomfence.yaml\n`
  expect([begin(), begin()]).toEqual([`sleep 60\n${started}`, started])
})

test('no host agent is installed if the boot guard is missing or has another version', async () => {
  await keepHostAgent(inPod({ datastore }), program)
  writeFileSync(join(folder, 'newer'), 'a newer program')
  await keepHostAgent(inPod({ datastore }), join(folder, 'newer'))
  expect([existsSync(copyOf('')), await hasHostAgent(join(folder, 'state'))]).toEqual([false, false])
  rmSync(join(folder, 'state/boot-guard'), { recursive: true })
  await keepHostAgent(inPod({ datastore }), program)
  expect(existsSync(copyOf(''))).toBe(false)
})
