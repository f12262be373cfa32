/** The built program, used as operators and manifests of a release use it. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { parse, stringify } from 'yaml'
import { buildBundle } from '../../../deploy/build.ts'
import { loadConfiguration } from '../../../src/domain/config/load.ts'
import { spawnAgent } from '../../integration/agent/agent-process.ts'
import { createNodeOnDisk, membershipOfOne } from '../../integration/agent/node-on-disk.ts'
import { threeNodes } from '../../integration/agent/three-nodes.ts'
import { until } from '../../support/timing.ts'
import { FIRST_RELEASE, releasedLines, releasedText, releases } from './releases.ts'

let program = ''
beforeAll(async () => {
  program = join(mkdtempSync(join(tmpdir(), 'roomfence-released-')), 'roomfence.mjs')
  await buildBundle(program)
})
afterAll(() => rmSync(dirname(program), { recursive: true }))

const TIMEOUT_MS = 40_000
const run = (...words: readonly string[]) => spawnSync(process.execPath, [program, ...words], { encoding: 'utf8' })

function write(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, text)
}

const amend = (file: string, fields: object): void =>
  write(file, stringify({ ...(parse(readFileSync(file, 'utf8')) as object), ...fields }))

function start(file: string, port = loadConfiguration(file, {}).observe.port) {
  const agent = spawnAgent(file, { program })
  onTestFinished(async () => void (await agent.end()))
  const get = (path: string) => fetch(`http://127.0.0.1:${port}${path}`)
  const shows = (path: string, pattern: RegExp) =>
    until(`${path} matches ${pattern}`, TIMEOUT_MS, async () => pattern.exec(await (await get(path)).text())?.input)
  return { ...agent, port, get, shows }
}

async function singleNode() {
  const node = await createNodeOnDisk({ node: 'a1', membership: membershipOfOne('a1') })
  onTestFinished(node.remove)
  return node
}

test('every released command and option still exists', () => {
  const lines = releases.flatMap((release) => releasedLines(release, 'commands.txt')).map((line) => line.split(' '))
  for (const [command, variants] of Map.groupBy(lines, ([name = '']) => name)) {
    const words = run(command, '--help').stdout.split(/[\s|,]+/)
    expect(words, command).toEqual(expect.arrayContaining(variants.flat()))
  }
})

test('with the settings of the first DaemonSet, the agent sees its pods and opens the watchdog', async () => {
  const { directory, file } = await singleNode()
  const at = (path: string): string => join(directory, path)
  const pod = 'cgroup/kubepods/podagent'
  for (const path of [
    'dev/watchdog',
    'dev/watchdog0',
    'cgroup/cgroup.procs',
    'cgroup/cgroup.subtree_control',
    'cgroup/kubepods/cgroup.kill',
  ])
    write(at(path), '')
  write(at('sys/watchdog0/timeout'), '60\n')
  write(at(`${pod}/cgroup.events`), 'populated 1\n')
  amend(file, {
    failover: { maxFencedShare: 0.5 },
    watchdog: { kind: 'device', device: at('dev/watchdog'), timeoutFile: at('sys/watchdog0/timeout'), inGuest: 'allow' },
    containment: { form: 'cgroup', kubeletDirectory: at('kubelet'), cgroupRoot: at('cgroup'), rebootMethod: 'none' },
  })
  const agent = start(file)
  write(at(`${pod}/container/cgroup.procs`), `0\n${agent.pid}\n`)
  expect(await agent.shows('/metrics', /^roomfence_watchdog_armed\S* 1$/m)).toMatch(/^roomfence_containment_blind\S* 0$/m)
  await until('the numbered device is written to', TIMEOUT_MS, async () => readFileSync(at('dev/watchdog0')).length > 0 || undefined)
  expect(readFileSync(at('dev/watchdog'))).toHaveLength(0)
})

test('/status keeps its original format, and names the operator of `pause` only after an opt-in', async () => {
  const { files, remove } = await threeNodes()
  onTestFinished(remove)
  const [first = '', second = ''] = files
  amend(first, { observe: { ...loadConfiguration(first, {}).observe, isStatusDetailed: true } })
  const [detailed, plain] = [start(first), start(second), start(files[2] ?? '')]
  await detailed.shows('/status', /"permitRemainingSeconds": [2-9]/)
  expect(run('pause', '--config', first, '--by', 'ada-lovelace').status).toBe(0)
  const hidden = await plain.shows('/status', /"fencingPausedBy": "/)
  expect(hidden).not.toMatch(/ada-lovelace|boot-1|voting/)
  expect(await plain.shows('/metrics', /^roomfence_fencing_suspended\S* 1$/m)).toMatch(/^roomfence_fencing_paused\S* 1$/m)
  const shapeOf = (text: string) => {
    const status = JSON.parse(text) as Record<string, object> & { peers: object[] }
    return [status, status.peers[0], ...['containment', 'witness', 'api', 'watchdog'].map((key) => status[key])].map((part) =>
      Object.keys(part ?? {}),
    )
  }
  for (const text of [hidden, await detailed.shows('/status', /ada-lovelace/)])
    expect(shapeOf(text)).toEqual(shapeOf(releasedText(FIRST_RELEASE, 'status.json')))
})

test.each([{ mistyped: true }, { keys: { file: '/mistyped' } }])(
  'with %j, the agent keeps its permit, is not ready and alerts',
  async (mistake) => {
    const { file, state } = await singleNode()
    const before = start(file)
    await until('the copy is saved', TIMEOUT_MS, async () => existsSync(join(state, 'last-valid-configuration.json')) || undefined)
    await before.end()
    amend(file, mistake)
    const agent = start(file, before.port)
    await agent.shows('/metrics', /^roomfence_condition_alert\{id="ConfigurationInvalid"/m)
    await agent.shows('/metrics', /^roomfence_permit_remaining_seconds\S* [1-9]/m)
    expect((await agent.get('/readyz')).status).toBe(503)
    expect(run('status', '--config', file).stdout).toContain('mistyped')
  },
)
