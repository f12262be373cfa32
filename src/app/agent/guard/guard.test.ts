/** The guard of one node: what it says of its containment, also when that came true late. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, mkdirSync, mkdtempSync, openSync, readFileSync, readSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { stringify } from 'yaml'
import { testEnv } from '../../../../test/support/env.ts'
import { mountNfs } from '../../../../test/support/mount-table.ts'
import { createOwnPod, OWN_POD_UID } from '../../../../test/support/own-pod.ts'
import { ackedBy, type Agent, agent, fencing, first, unfencing } from '../../../../test/support/protocol-states.ts'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { withMaintenance } from '../../../consensus/protocol/membership.ts'
import type { Input } from '../../../consensus/protocol/state.ts'
import { statementOf } from '../../../consensus/protocol/step.ts'
import { defaultTimings } from '../../../consensus/protocol/timings.ts'
import { parseConfiguration } from '../../../domain/config/load.ts'
import type { Configuration } from '../../../domain/config/schema.ts'
import { realPodHost } from '../../../domain/containment/pod-host.ts'
import type { Drbd } from '../../../domain/drbd/adapter/drbdsetup.ts'
import { PodGuard } from './guard.ts'
import { NodeWatchdog } from './watchdog.ts'
import { realGuardHost } from './guard-host.ts'

const endings: (() => void)[] = []
afterEach(() => {
  for (const end of endings.splice(0).toReversed()) end()
})

const absent = { kind: 'absent', readAtMs: 0 } as const
const noDrbd: Drbd = {
  snapshot: () => absent,
  refresh: () => Promise.resolve(absent),
  onChange: () => () => undefined,
  execute: () => Promise.resolve({ exitCode: 0, message: '', snapshot: absent }),
  stop: () => undefined,
}

function createDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'roomfence-guard-'))
  endings.push(() => rmSync(directory, { recursive: true, force: true }))
  createOwnPod(join(directory, 'kubelet'))
  return directory
}

/** The directory of one pod with a CSI volume; `pgid` names its process group. */
function createPod(directory: string, pgid: string): string {
  const pod = join(directory, 'kubelet', 'pods', '11111111-2222-3333-4444-555555555555')
  mkdirSync(join(pod, 'volumeDevices', 'kubernetes.io~csi', 'pv-1'), { recursive: true })
  writeFileSync(join(pod, 'pgid'), pgid)
  return pod
}

const configurationOf = (directory: string, watchdog: object): Configuration =>
  parseConfiguration(
    stringify({
      node: 'b1',
      cluster: { kubeconfig: '/nonexistent' },
      paths: [{ name: 'node', listenHost: '127.0.0.1', listenPort: 1 }],
      stateDirectory: directory,
      keys: { file: '/nonexistent' },
      timings: { killMs: 500 },
      watchdog,
      containment: { form: 'processGroup', kubeletDirectory: join(directory, 'kubelet'), podUid: OWN_POD_UID, rebootMethod: 'none' },
    }),
  )
function envOf(given: Parameters<typeof testEnv>[0]) {
  const stopping = new AbortController()
  endings.push(() => stopping.abort())
  const unavailable = () => Promise.reject(new Error('no API server'))
  return testEnv({ client: { get: unavailable, list: unavailable, create: unavailable } as never, signal: stopping.signal, ...given })
}

function createGuard({ kernelFiles, host, elseSecuredUntilMs = () => Infinity, distrustReplicas = async () => {}, ...given }) {
  const peers = { drbd: noDrbd, pausedVolumes: () => [], reports: () => undefined, elseSecuredUntilMs, distrustReplicas }
  const env = envOf(given)
  return new PodGuard(env, peers, { ...realGuardHost(env, kernelFiles), ...host })
}

/** A fenced node with one pod whose process group cannot be read, so no kill of it is verified; its state takes what the guard feeds. */
function fencedNode(distrustReplicas: () => Promise<void>) {
  const directory = createDirectory()
  const pod = createPod(directory, 'nobody knows')
  const configuration = configurationOf(directory, { kind: 'none' })
  const made = agent('b1', { durable: { membership: fencing(first, 'b1', 'b2') } })
  made.give({ kind: 'tick' }, 0)
  const fed: boolean[] = []
  const guard = createGuard({
    configuration,
    state: () => made.state,
    feed: (input: Input) => {
      if (input.kind === 'contained') fed.push(input.isVerified)
      made.give(input, 100)
    },
    distrustReplicas,
  })
  return { made, guard, fed, removePod: () => rmSync(pod, { recursive: true }) }
}

/** A watchdog whose pets are counted: a FIFO. */
function createWatchdog(directory: string) {
  const device = join(directory, 'watchdog')
  execFileSync('mkfifo', [device])
  const reader = openSync(device, constants.O_RDONLY | constants.O_NONBLOCK)
  endings.push(() => closeSync(reader))
  writeFileSync(join(directory, 'timeout'), '10')
  /** What was written since; '' for nothing. */
  const written = (): string => {
    const buffer = Buffer.alloc(100)
    try {
      return buffer.toString('latin1', 0, readSync(reader, buffer))
    } catch {
      return ''
    }
  }
  return {
    configuration: { kind: 'device', device, timeoutFile: join(directory, 'timeout'), inGuest: 'allow' },
    written,
    pets: () => written().length,
  }
}

/** An agent whose guard has a watchdog; what the protocol decides is done, what the guard says is fed back. */
function watchedNode(directory: string, made: Agent, nowMs = () => 100, elseSecuredUntilMs = () => Infinity) {
  const { configuration, written, pets } = createWatchdog(directory)
  const fed: Input[] = []
  const give = (input: Input): void => {
    for (const effect of made.give(input, nowMs())) if (effect.kind === 'contain') guard.contain(effect.level)
  }
  const guard = createGuard({
    configuration: configurationOf(directory, configuration),
    elseSecuredUntilMs,
    state: () => made.state,
    feed: (input: Input) => {
      fed.push(input)
      give(input)
    },
  })
  const isFed = (level: string, isVerified: boolean) => () => expect(fed).toContainEqual({ kind: 'contained', level, isVerified })
  return { made, guard, give, fed, written, pets, isFed }
}

describe('a watchdog', () => {
  const opened: Input = { kind: 'watchdog', timeoutMs: 10_000 }

  test('of a booting node is opened, stated and petted once the pause is verified, before the first permit', async () => {
    const directory = createDirectory()
    const made = agent('b1', { boot: 'boot2' })
    const node = watchedNode(directory, made)
    expect(made.state.process.containment.target).toBe('pause')
    node.guard.review()
    expect([node.guard.watchdog.isArmed(), node.fed]).toEqual([false, []])
    node.guard.contain('pause')
    await vi.waitFor(node.isFed('pause', true), { timeout: 30_000 })
    node.guard.review()
    expect(node.guard.watchdog.isArmed()).toBe(true)
    expect(node.fed).toContainEqual(opened)
    expect(statementOf(made.state, 100).watchdogMs).toBe(10_000)
    expect(node.pets()).toBeGreaterThan(0)
    await vi.waitFor(
      () => {
        node.guard.review()
        expect(node.pets()).toBeGreaterThan(0)
      },
      { timeout: 30_000 },
    )
  })

  test('is not petted for a pause alone, while the node does not secure its datastore', async () => {
    let securedUntilMs = -Infinity
    const made = agent('b1', { boot: 'boot2' })
    const node = watchedNode(createDirectory(), made, undefined, () => securedUntilMs)
    node.guard.contain('pause')
    await vi.waitFor(node.isFed('pause', true), { timeout: 30_000 })
    node.guard.review()
    expect([node.guard.watchdog.isArmed(), node.pets()]).toEqual([false, 0])
    securedUntilMs = Infinity
    node.guard.review()
    expect([node.guard.watchdog.isArmed(), node.pets() > 0]).toEqual([true, true])
  })

  test('resets the node for a test only in maintenance', async () => {
    const directory = createDirectory()
    const fenced = fencing(first, 'b1')
    const running = watchedNode(createDirectory(), agent('b1'))
    expect(running.guard.watchdog.test()).toContain('put it in maintenance first')
    const maintained = { ...fenced, members: withMaintenance(fenced, [nodeId('b1')], true) }
    const node = watchedNode(directory, agent('b1', { durable: { membership: maintained } }))
    node.give({ kind: 'tick' })
    expect(node.guard.watchdog.test()).toContain('not killed yet')
    await vi.waitFor(node.isFed('kill', true), { timeout: 30_000 })
    node.guard.review()
    expect(node.guard.watchdog.tested()).toEqual({ node: 'b1', timeoutMs: 10_000, isRunning: false })
    expect(node.guard.watchdog.test()).toBeUndefined()
    node.pets()
    await new Promise((resolve) => setTimeout(resolve, 700))
    node.guard.review()
    expect([node.guard.watchdog.tested().isRunning, node.pets()]).toEqual([true, 0])
  })

  test('that a previous agent armed is still petted after a restart while no node has a permit', async () => {
    const directory = createDirectory()
    let nowMs = 100
    const node = watchedNode(directory, agent('b1'), () => nowMs)
    node.give({ kind: 'tick' })
    node.guard.review()
    // What runs here is not known to be contained.
    expect(node.guard.watchdog.isArmed()).toBe(false)
    nowMs = defaultTimings.restartGraceMs + 100
    node.give({ kind: 'tick' })
    await vi.waitFor(node.isFed('pause', true), { timeout: 30_000 })
    node.guard.review()
    expect([node.guard.watchdog.isArmed(), node.pets() > 0]).toEqual([true, true])
  })

  test('is neither opened nor stated if the agent cannot see its node’s pods, even with a permit', async () => {
    const directory = createDirectory()
    rmSync(join(directory, 'kubelet', 'pods', OWN_POD_UID), { recursive: true })
    const made = agent('b1')
    const node = watchedNode(directory, made)
    made.state.epoch.carriedUntilMs = Infinity
    await vi.waitFor(() => expect(node.guard.blindness()).toMatch(/set containment\.kubeletDirectory/), { timeout: 30_000 })
    node.guard.review()
    expect([node.guard.watchdog.isArmed(), node.fed]).toMatchObject([false, [{ kind: 'workloads', facts: { isBlind: true } }]])
    createOwnPod(join(directory, 'kubelet'))
    await vi.waitFor(() => expect(node.guard.blindness()).toBeUndefined(), { timeout: 30_000 })
    node.guard.review()
    expect(node.guard.watchdog.isArmed()).toBe(true)
  })

  test('is neither opened nor stated while the containment is unverified', async () => {
    const directory = createDirectory()
    createPod(directory, 'nobody knows')
    const node = watchedNode(directory, agent('b1', { boot: 'boot2' }))
    node.guard.contain('pause')
    await vi.waitFor(node.isFed('pause', false), { timeout: 30_000 })
    node.guard.review()
    expect([node.guard.watchdog.isArmed(), node.pets()]).toEqual([false, 0])
    expect(node.fed).not.toContainEqual(opened)
  })

  test('stays armed if no majority has acked the agent’s exit, even though all pods are paused', async () => {
    const directory = createDirectory()
    const node = watchedNode(directory, agent('b1', { boot: 'boot2' }))
    node.guard.contain('pause')
    await vi.waitFor(node.isFed('pause', true), { timeout: 30_000 })
    node.guard.review()
    node.give({ kind: 'leaving', isHostStopping: false })
    expect(await node.guard.leave(100)).toBe(false)
    expect(node.written()).not.toContain('V')
    expect(node.guard.watchdog.isArmed()).toBe(true)
  })
})

describe('a watchdog of a virtual machine', () => {
  test.each([
    { inGuest: 'refuse', isArmed: false },
    { inGuest: 'allow', isArmed: true },
  ])('is left alone unless it is allowed: $inGuest', ({ inGuest, isArmed }) => {
    const directory = createDirectory()
    const { state } = agent('b1')
    state.epoch.carriedUntilMs = Infinity
    const configuration = configurationOf(directory, { ...createWatchdog(directory).configuration, inGuest })
    const ports = { isBlind: () => false, isGuest: () => true, verifiedAtMs: () => -Infinity }
    const petting = new NodeWatchdog(envOf({ configuration, state: () => state }), ports)
    petting.review()
    expect(petting.isArmed()).toBe(isArmed)
  })
})

describe('a release that arrives during a brief loss of the permit', () => {
  test('is applied later, although the protocol saw no loss and does not repeat it', async () => {
    const directory = createDirectory()
    const workload = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' })
    endings.push(() => void workload.kill('SIGKILL'))
    createPod(directory, String(workload.pid))
    const stateOf = (): string | undefined => /\) (\w) /.exec(readFileSync(`/proc/${workload.pid}/stat`, 'utf8'))?.[1]
    const made = agent('b1')
    const configuration = configurationOf(directory, { kind: 'none' })
    const guard = createGuard({
      configuration,
      state: () => made.state,
      feed: () => undefined,
    })
    guard.contain('pause')
    await vi.waitFor(() => expect(stateOf()).toBe('T'), { timeout: 30_000 })
    made.state.epoch.carriedUntilMs = -Infinity
    guard.contain('none')
    await new Promise((resolve) => setTimeout(resolve, 300))
    guard.review()
    expect(stateOf()).toBe('T')
    made.state.epoch.carriedUntilMs = Infinity
    await vi.waitFor(
      () => {
        guard.review()
        expect(stateOf()).toBe('S')
      },
      { timeout: 30_000 },
    )
  })
})

describe('a pod on a network file system', () => {
  test.each(['pause', 'kill'] as const)('keeps a %s unverified, and the protocol learns why', async (level) => {
    const directory = createDirectory()
    const { state } = agent('b1')
    const fed: Input[] = []
    const guard = createGuard({
      configuration: configurationOf(directory, { kind: 'none' }),
      kernelFiles: mountNfs(directory, join(directory, 'kubelet/pods/one')),
      state: () => state,
      feed: (input: Input) => void fed.push(input),
    })
    await vi.waitFor(() => expect(guard.pods.openVolumes).toEqual([{ name: 'data', podUid: 'one' }]), { timeout: 30_000 })
    guard.review()
    expect(fed).toMatchObject([{ kind: 'workloads', facts: { hasOpenVolumes: true } }])
    guard.contain(level)
    await vi.waitFor(() => expect(fed[1]).toEqual({ kind: 'contained', level, isVerified: false, isUnmounting: true }), { timeout: 30_000 })
  })
})

test.each([
  ['has had no permit in this boot', 'boot2', [], true],
  ['is acked by a majority, as in quarantine', 'boot1', ['a1', 'a2', 'b2'], true],
  ['is believed to reset itself', 'boot1', [], false],
])('a volume that is mounted after the pause, on a node that %s', async (_, boot, voters, isVerified) => {
  const directory = createDirectory()
  const made = agent('b1', { boot })
  ackedBy(made, voters, 0)
  const kernelFiles = { mountinfo: join(directory, 'mountinfo'), sysfs: join(directory, 'sys') }
  const kubelet = `90 1 8:1 / ${directory}/kubelet rw shared:1 - ext4 /dev/sda1 rw\n`
  writeFileSync(kernelFiles.mountinfo, kubelet)
  const fed: boolean[] = []
  const startedMs = performance.now()
  const guard = createGuard({
    configuration: configurationOf(directory, { kind: 'none' }),
    kernelFiles,
    // The acks do not expire.
    nowMs: () => Math.min(performance.now() - startedMs, isVerified ? 100 : Infinity),
    state: () => made.state,
    feed: (input: Input) => void (input.kind === 'contained' && fed.push(input.isVerified)),
  })
  guard.contain('pause')
  await vi.waitFor(() => expect(fed).toEqual([true]), { timeout: 30_000 })
  writeFileSync(kernelFiles.mountinfo, `${kubelet}91 90 8:16 / ${directory}/kubelet/plugins/kubernetes.io/fc/lun rw - ext4 /dev/sdb rw\n`)
  await vi.waitFor(() => expect(guard.pods.openVolumes).toHaveLength(1), { timeout: 30_000 })
  fed.length = 0
  guard.contain('kill')
  await vi.waitFor(() => expect(fed[0]).toBe(isVerified), { timeout: 10_000 })
})

test.each([
  ['pauses it once the node is un-fenced', first, 'SIGTERM'],
  ['kills it while the node is fenced', fencing(first, 'b1', 'b2'), 'SIGKILL'],
])('if a pod starts after a kill and a pause, the guard %s', async (_, membership, signal) => {
  const directory = createDirectory()
  const made = agent('b1', { durable: { membership } })
  const verified: string[] = []
  const guard = createGuard({
    configuration: configurationOf(directory, { kind: 'none' }),
    state: () => made.state,
    feed: (input: Input) => void (input.kind === 'contained' && input.isVerified && verified.push(input.level)),
  })
  const contain = async (level: 'kill' | 'pause') => {
    verified.length = 0
    guard.contain(level)
    await vi.waitFor(() => expect(verified).toContain(level), { timeout: 30_000 })
  }
  await contain('kill')
  await contain('pause')
  const child = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' })
  endings.push(() => child.kill('SIGKILL'))
  const ended = once(child, 'exit')
  createPod(directory, String(child.pid))
  await contain('pause')
  child.kill('SIGTERM')
  child.kill('SIGCONT')
  expect(await ended).toEqual([null, signal])
})

test.each([
  ['kills it in the quarantine', 0, 'SIGKILL'],
  ['pauses it after the quarantine', 1, 'SIGTERM'],
])('if a pod serves storage, a restarted agent %s', async (_, freedEpoch, signal) => {
  const directory = createDirectory()
  const child = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' })
  endings.push(() => child.kill('SIGKILL'))
  const ended = once(child, 'exit')
  createPod(directory, String(child.pid))
  const configuration = configurationOf(directory, { kind: 'none' })
  const made = agent('b1', { durable: { membership: unfencing(fencing(first, 'b1'), 'b1'), killedEpoch: 1, freedEpoch } })
  const reported = Promise.withResolvers<void>()
  createGuard({
    configuration,
    host: { pods: realPodHost(configuration.containment, { isServing: () => true }) },
    state: () => made.state,
    feed: (input: Input) => void (input.kind === 'contained' && reported.resolve()),
  }).contain('pause')
  await reported.promise
  child.kill('SIGTERM')
  child.kill('SIGCONT')
  expect(await ended).toEqual([null, signal])
})

describe('a kill that could not be verified in time', () => {
  test('is reported once a later check verifies it, and counts as the proof of the fence', async () => {
    const distrusted: string[] = []
    const { made, guard, fed, removePod } = fencedNode(() => Promise.resolve(void distrusted.push('yes')))
    expect(made.state.process.containment.target).toBe('kill')
    guard.contain('kill')
    await vi.waitFor(() => expect(fed).toContain(false), { timeout: 30_000 })
    expect(made.state.durable.killedEpoch).toBe(-1)
    removePod()
    await vi.waitFor(() => expect(fed).toContain(true), { timeout: 30_000 })
    expect(made.state.durable.killedEpoch).toBe(made.state.durable.membership?.epoch)
    expect(distrusted.length).toBeGreaterThan(0)
  })

  test('is not reported while the distrust of its replicas cannot be written', async () => {
    let isDiskFull = true
    const tried: string[] = []
    const { guard, fed, removePod } = fencedNode(() => {
      tried.push('write')
      return isDiskFull ? Promise.reject(new Error('ENOSPC')) : Promise.resolve()
    })
    guard.contain('kill')
    removePod()
    await vi.waitFor(() => expect(tried.length).toBeGreaterThan(2), { timeout: 30_000 })
    expect(fed).not.toContain(true)
    isDiskFull = false
    await vi.waitFor(() => expect(fed).toContain(true), { timeout: 30_000 })
  })
})
