/** The guard before an agent: real processes in process groups and, where this machine lets us, in a cgroup v2. */
import { type ChildProcess, spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { removeCgroups, writableCgroup2 } from '../../../test/support/cgroup2.ts'
import { writeServing } from '../../domain/containment/serving-file.ts'
import { encodeStateFile } from '../../lib/disk/state-file.ts'
import { type AgentAnswer, type GuardEnd, memberAddresses, releaseHeld, runBootGuard } from './boot-guard.ts'
import type { BootGuardSettings } from './host-files.ts'
import { heldBootFile, isOfThisBoot } from './host-safeguards.ts'

let settings: BootGuardSettings
let folder = ''
let printed: string[] = []
let agent: AgentAnswer | undefined
let stopping: AbortController
let children: ChildProcess[] = []
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-boot-guard-'))
  ;[printed, children, agent, stopping] = [[], [], undefined, new AbortController()]
  settings = {
    stateDirectory: join(folder, 'state'),
    form: 'processGroup',
    kubeletDirectory: join(folder, 'kubelet'),
    cgroupRoot: '/nowhere',
    localDrivers: [],
  }
  mkdirSync(join(folder, 'kubelet/pods'), { recursive: true })
  keep({ incarnation: 'one', durable: { membership: { epoch: 3 } } })
})
afterEach(() => {
  stopping.abort()
  for (const { pid } of children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null))
    if (pid !== undefined) process.kill(-pid, 'SIGKILL')
  rmSync(folder, { recursive: true, force: true })
})

function keep(state: unknown): void {
  mkdirSync(join(folder, 'state/protocol'), { recursive: true })
  writeFileSync(join(folder, 'state/protocol/protocol.state'), encodeStateFile(1, state))
}
const makePod = (uid: string, volume = 'volumeDevices/kubernetes.io~csi/pvc-1'): string => {
  const directory = join(folder, 'kubelet/pods', uid)
  mkdirSync(join(directory, volume), { recursive: true })
  return directory
}
const sleeper = (): number => {
  const child = spawn('sleep', ['600'], { detached: true, stdio: 'ignore' })
  children.push(child)
  return child.pid ?? 0
}
const startPod = (uid: string, volume?: string): number => {
  const pid = sleeper()
  writeFileSync(join(makePod(uid, volume), 'pgid'), String(pid))
  return pid
}
const stateOf = (pid: number): string | undefined => /\) (\w) /.exec(readFileSync(`/proc/${pid}/stat`, 'utf8'))?.[1]
const until = (holds: () => void) => vi.waitFor(holds, { timeout: 30_000, interval: 10 })
const ofPod: AgentAnswer = { isDryRun: false, isOnHost: false }
const asking = { askAgent: () => Promise.resolve(agent), print: (line: string) => void printed.push(line) }

/** Types the emergency page's command in a folder that is laid out like the installed guard. */
async function typeReleaseCommand(): Promise<unknown> {
  const installed = join(settings.stateDirectory, 'boot-guard')
  mkdirSync(installed, { recursive: true })
  symlinkSync(process.execPath, join(installed, 'node'))
  symlinkSync(join(import.meta.dirname, '../cli/main.ts'), join(installed, 'roomfence.mjs'))
  writeFileSync(join(installed, 'settings.json'), JSON.stringify(settings))
  const [line = 'false'] =
    /cd .* boot-guard --release/.exec(readFileSync(new URL('../../../docs/emergency.md', import.meta.url), 'utf8')) ?? []
  const child = spawn('sh', ['-c', line.replace('/var/lib/roomfence', settings.stateDirectory)], { stdio: 'ignore' })
  return (await once(child, 'exit'))[0]
}

describe('the boot guard', () => {
  const guard = (): { readonly ready: Promise<void>; readonly end: Promise<GuardEnd> } => {
    let isReady = (): void => undefined
    const ready = new Promise<void>((resolve) => (isReady = resolve))
    return { ready, end: runBootGuard({ ...asking, settings, onReady: isReady, signal: stopping.signal }) }
  }

  test('holds only the workloads that start after it, until the agent has taken over', async () => {
    const before = startPod('before')
    await writeServing(settings.stateDirectory, ['serving'])
    const { ready, end } = guard()
    await ready
    const local = 'volumes/kubernetes.io~secret/token'
    const [held, serving, free] = [startPod('held'), startPod('serving', local), startPod('free', local)]
    await until(() => expect([stateOf(held), stateOf(serving)]).toEqual(['T', 'T']))
    expect([stateOf(before), stateOf(free)]).not.toContain('T')
    expect(printed.join('\n')).toMatch(/pod held is held/)
    agent = ofPod
    expect(await end).toBe('taken-over')
    // The agent lets go what it finds paused, with its first permit.
    expect(stateOf(held)).toBe('T')
  })

  test('keeps holding beside the host agent, which sees no pods', async () => {
    agent = { ...ofPod, isOnHost: true }
    const { promise: isAsked, resolve: asked } = Promise.withResolvers<void>()
    let times = 0
    const askAgent = () => {
      // The answer before this one is known by now.
      if (++times === 2) asked()
      return asking.askAgent()
    }
    const end = runBootGuard({ ...asking, askAgent, settings, onReady: () => undefined, signal: stopping.signal })
    await isAsked
    const held = startPod('held')
    await until(() => expect(stateOf(held)).toBe('T'))
    expect(await releaseHeld(settings, asking)).toBe(true)
    expect(await end).toBe('released')
  })

  test('releases the pods of an unfenced node once no member runs an agent', async () => {
    const peer = createSocket('udp4').bind(0, '127.0.0.1')
    await once(peer, 'listening')
    const addresses = [{ host: '127.0.0.1', port: peer.address().port }]
    const keepAs = (standing: string, lastFence = 0, killedEpoch = -1) =>
      keep({
        incarnation: 'one',
        durable: {
          killedEpoch,
          freedEpoch: -1,
          membership: { epoch: 2, members: [{ incarnation: 'one', standing, lastFence, addresses }] },
        },
      })
    keepAs('observing', 1)
    expect(memberAddresses(settings.stateDirectory)).toEqual([])
    keepAs('voting', 0, 3)
    expect(memberAddresses(settings.stateDirectory)).toEqual([])
    mkdirSync(join(settings.stateDirectory, 'boot-guard'), { recursive: true })
    keepAs('voting')
    const { promise: ready, resolve: onReady } = Promise.withResolvers<void>()
    const end = runBootGuard({ ...asking, settings, onReady, signal: stopping.signal, probeEveryMs: 20 })
    await ready
    const held = startPod('held')
    await until(() => expect(stateOf(held)).toBe('T'))
    expect(await Promise.race([end, sleep(1_600, 'holding')])).toBe('holding')
    keepAs('fenced')
    peer.close()
    expect(await Promise.race([end, sleep(1_600, 'holding')])).toBe('holding')
    keepAs('voting')
    expect(isOfThisBoot(heldBootFile(settings.stateDirectory))).toBe(true)
    expect(await end).toBe('abandoned')
    expect(isOfThisBoot(heldBootFile(settings.stateDirectory))).toBe(false)
    expect(stateOf(held)).not.toBe('T')
  })

  test('releases all pods if the agent is in dry run', async () => {
    const { ready, end } = guard()
    await ready
    const held = startPod('held')
    await until(() => expect(stateOf(held)).toBe('T'))
    agent = { ...ofPod, isDryRun: true }
    expect(await end).toBe('taken-over')
    expect(stateOf(held)).not.toBe('T')
  })

  test('names a command that releases all pods, which is refused while an agent runs', async () => {
    const { ready, end } = guard()
    await ready
    expect(printed[0]).toContain('/roomfence.mjs boot-guard --release')
    const held = startPod('held')
    await until(() => expect(stateOf(held)).toBe('T'))
    expect(await typeReleaseCommand()).toBe(0)
    expect(await end).toBe('released')
    expect(stateOf(held)).not.toBe('T')
    agent = ofPod
    expect(await releaseHeld(settings, asking)).toBe(false)
  })

  test('keeps the pods held when it is stopped, because the host may be shutting down', async () => {
    const { ready, end } = guard()
    await ready
    const held = startPod('held')
    await until(() => expect(stateOf(held)).toBe('T'))
    stopping.abort()
    expect(await end).toBe('stopped')
    expect(stateOf(held)).toBe('T')
  })

  test('acts only if the stored state has a membership or cannot be read', async () => {
    for (const durable of ['null', '{"membership":null}']) {
      keep(JSON.parse(`{"incarnation":"one","durable":${durable}}`))
      expect(await guard().end, durable).toBe('nothing-to-guard')
    }
    rmSync(join(folder, 'state'), { recursive: true })
    expect(await guard().end).toBe('nothing-to-guard')
    for (const file of ['protocol.state', 'protocol.exists']) {
      mkdirSync(join(folder, 'state/protocol'), { recursive: true })
      writeFileSync(join(folder, 'state/protocol', file), 'torn')
      agent = ofPod
      expect(await guard().end, file).toBe('taken-over')
      rmSync(join(folder, 'state'), { recursive: true })
    }
  })
})

const parent = writableCgroup2()
if (parent === undefined) console.warn('SKIPPED: no writable cgroup v2 on this host: the boot guard is not tried on cgroups')

test.skipIf(parent === undefined)('a process that is born into the cgroup of a held pod never runs', async () => {
  const root = join(parent ?? '', `roomfence-boot-${process.pid}`)
  mkdirSync(join(root, 'kubepods'), { recursive: true })
  settings = { ...settings, form: 'cgroup', cgroupRoot: root }
  try {
    const ready = Promise.withResolvers<void>()
    const end = runBootGuard({ ...asking, settings, onReady: ready.resolve, signal: stopping.signal })
    await ready.promise
    // As the kubelet does it: the cgroup, the folders of the volumes, then the first process.
    const cgroup = join(root, 'kubepods/podone')
    mkdirSync(cgroup)
    makePod('one')
    await until(() => expect(readFileSync(join(cgroup, 'cgroup.freeze'), 'utf8')).toBe('1\n'))
    const written = join(folder, 'written')
    children.push(
      spawn('sh', ['-c', `echo $$ > ${cgroup}/cgroup.procs; echo x > ${written}; sleep 600`], { detached: true, stdio: 'ignore' }),
    )
    await until(() => expect(readFileSync(join(cgroup, 'cgroup.events'), 'utf8')).toMatch(/populated 1\nfrozen 1/))
    expect(existsSync(written)).toBe(false)
    expect(await releaseHeld(settings, asking)).toBe(true)
    expect(await end).toBe('released')
    await until(() => expect(existsSync(written)).toBe(true))
  } finally {
    writeFileSync(join(root, 'cgroup.kill'), '1')
    await until(() => removeCgroups(root))
  }
})
