/** Real processes in process groups and, where this host lets us, in a cgroup v2: paused, resumed and killed. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { removeCgroups, writableCgroup2 } from '../../../test/support/cgroup2.ts'
import { mountNfs } from '../../../test/support/mount-table.ts'
import { createOwnPod, OWN_POD_UID } from '../../../test/support/own-pod.ts'
import type { Drbd, DrbdSnapshot } from '../drbd/adapter/drbdsetup.ts'
import { parseStatus } from '../drbd/adapter/status.ts'
import { Containment, type ContainmentOptions } from './containment.ts'
import type { ContainmentConfiguration } from './pod-visibility.ts'
import type { ContainmentResult } from './verification.ts'
import { realClock } from '../../lib/time/clock.ts'
import { type PodHostOptions, realPodHost } from './pod-host.ts'

const UID = '0e5f9c1a-7d3b-4f6e-9a2c-1b8d7e6f5a40'
const nowMs = () => performance.now()
let folder = ''
let children: ChildProcess[] = []
let containments: Containment[] = []

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-containment-'))
  createOwnPod(join(folder, 'kubelet'))
})
afterEach(() => {
  for (const containment of containments) containment.stop()
  for (const child of children) killGroup(child)
  containments = []
  children = []
  rmSync(folder, { recursive: true, force: true })
})

const killGroup = ({ pid }: ChildProcess) => {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // Gone already.
  }
}
const podDirectory = (podUid: string) => join(folder, 'kubelet/pods', podUid)
const makePod = (podUid: string, kind: 'volumes' | 'volumeDevices' = 'volumeDevices', volume = 'pvc-1') =>
  mkdirSync(join(podDirectory(podUid), kind, 'kubernetes.io~csi', volume), { recursive: true })
/** Two processes that each append to the file as fast as a slow guest would. */
const startWriter = (file: string): ChildProcess => {
  const loop = `while :; do echo x >> ${file}; sleep 0.01; done`
  const child = spawn('/bin/sh', ['-c', `(${loop}) & ${loop}`], { detached: true, stdio: 'ignore' })
  children.push(child)
  return child
}
const startPod = (podUid: string): string => {
  makePod(podUid)
  const file = join(folder, `written-by-${podUid}`)
  const child = startWriter(file)
  writeFileSync(join(podDirectory(podUid), 'pgid'), `${child.pid}\n`)
  return file
}
const sizeOf = (file: string): number => (existsSync(file) ? statSync(file).size : 0)
const until = (holds: () => void) => vi.waitFor(holds, { timeout: 30_000, interval: 10 })
const writes = (file: string) => {
  const before = sizeOf(file)
  return until(() => expect(sizeOf(file)).toBeGreaterThan(before))
}
/** Nothing is written while another writer, which runs free, writes on and on. */
const isStill = async (file: string): Promise<void> => {
  const before = sizeOf(file)
  const other = join(folder, `free-${children.length}`)
  const witness = startWriter(other)
  await until(() => expect(sizeOf(other)).toBeGreaterThan(20))
  killGroup(witness)
  expect(sizeOf(file)).toBe(before)
}
/** Time that passes by looks and not by the clock: some thirty of them, each with all the time that a slow host needs. */
const fewLooks = () => {
  let askedTimes = 0
  return { killTimeoutMs: 200_000, nowMs: () => ++askedTimes * 2000 }
}
const containmentOf = (
  options: Partial<ContainmentOptions & PodHostOptions> = {},
  configuration: Partial<ContainmentConfiguration> = {},
): Containment => {
  const node = { kubeletDirectory: join(folder, 'kubelet'), cgroupRoot: '/nowhere', podUid: OWN_POD_UID, localDrivers: [] }
  const host = realPodHost({ form: 'processGroup', ...node, ...configuration }, options)
  const defaults = { killTimeoutMs: 20_000, lookEveryMs: 600_000, nowMs, sleep: realClock.sleep, onBreach: () => undefined }
  const containment = new Containment(host, { ...defaults, ...options })
  containments.push(containment)
  return containment
}

describe('containment by process group', () => {
  test('is not verified if the kubelet directory is missing', async () => {
    const result = await containmentOf({ ...fewLooks() }, { kubeletDirectory: join(folder, 'elsewhere') }).pause()
    expect(result).toMatchObject({ isVerified: false, unverified: [{ podUid: 'node', reason: expect.stringMatching(/ENOENT/) }] })
  })

  test('pauses, resumes and kills every process of each pod', async () => {
    const files = [startPod(UID), startPod('second')]
    for (const file of files) await writes(file)
    const containment = containmentOf()
    const paused = await containment.pause()
    expect(paused).toMatchObject({ isVerified: true, unverified: [] })
    for (const file of files) await isStill(file)
    expect(await containment.resume(() => true)).toMatchObject({ isResumed: true, failed: [] })
    for (const file of files) await writes(file)
    expect(await containment.kill()).toMatchObject({ isVerified: true })
    for (const file of files) await isStill(file)
    expect(containment.state()).toBe('killed')
    // Twice is as good as once, and a pause does not weaken it.
    expect(await containment.kill()).toMatchObject({ isVerified: true })
    await containment.pause()
    expect(containment.state()).toBe('killed')
  })

  test('pauses only the pods of a thawed volume, and keeps them paused when the node resumes', async () => {
    const [thawed, other] = [startPod(UID), startPod('second')]
    makePod(UID, 'volumes', 'pv-2')
    writeFileSync(join(podDirectory(UID), 'volumes/kubernetes.io~csi/pv-2/vol_data.json'), '{"volumeHandle":"pvc-2/0"}')
    let volumes = [{ resource: 'pvc-2', minors: [1002] }]
    const containment = containmentOf({ pausedVolumes: () => volumes })
    await writes(thawed)
    await containment.pauseVolumeUsers(() => true)
    await containment.pause()
    await containment.resume(() => true)
    await writes(other)
    await isStill(thawed)
    volumes = []
    await containment.pauseVolumeUsers(() => false)
    await isStill(thawed)
    expect(await containment.pauseVolumeUsers(() => true)).toEqual([])
    await writes(thawed)
    expect(containment.hasPausedVolumes()).toBe(false)
  })

  test('kills only the pods of a volume that asks for it', async () => {
    const [doomed, other] = [startPod(UID), startPod('second')]
    makePod(UID, 'volumes', 'pv-2')
    writeFileSync(join(podDirectory(UID), 'volumes/kubernetes.io~csi/pv-2/vol_data.json'), '{"volumeHandle":"pvc-2/0"}')
    let kills = 0
    const containment = containmentOf({ pausedVolumes: () => [{ resource: 'pvc-2', minors: [1002], onKilled: () => void kills++ }] })
    await writes(doomed)
    expect([await containment.pauseVolumeUsers(() => true), kills]).toEqual([[], 1])
    await expect.poll(() => containment.pods.alive()).toEqual(['second'])
    await writes(other)
  })

  test('finds the pods that have processes, including paused ones', async () => {
    const file = startPod(UID)
    await writes(file)
    makePod('without-processes')
    const containment = containmentOf()
    await containment.pause()
    expect(await containment.pods.alive()).toEqual([UID])
    await containment.kill()
    expect(await containment.pods.alive()).toEqual([])
  })

  test('kills paused pods', async () => {
    const file = startPod(UID)
    await writes(file)
    const containment = containmentOf()
    expect(await containment.pause()).toMatchObject({ isVerified: true, unverified: [] })
    expect(await containment.kill()).toMatchObject({ isVerified: true })
    await isStill(file)
  })

  test('does not resume without a permit, and pauses again if the permit ends during a resume', async () => {
    const files = [startPod('first'), startPod('second')]
    for (const file of files) await writes(file)
    const containment = containmentOf()
    await containment.pause()
    expect(await containment.resume(() => false)).toMatchObject({ isResumed: false })
    for (const file of files) await isStill(file)
    // Asked once before anything, once before each pod, once after the last: the permit goes between the two pods, or right after the last.
    for (const good of [2, 3]) {
      let asked = 0
      const resumed = await containment.resume(() => ++asked <= good)
      expect(resumed, String(good)).toMatchObject({ isResumed: false, recontained: { isVerified: true } })
      for (const file of files) await isStill(file)
    }
    expect(containment.state()).toBe('paused')
  })

  test.each([{ lookEveryMs: 20 }, { lookEveryMs: 600_000, isHeldSinceBoot: true }])('pauses new pods: %o', async (looks) => {
    const containment = containmentOf(looks)
    await containment.pause()
    const late = startPod('late')
    await until(() => expect(statesOf('late').every((state) => state === 'T' || state === 'Z')).toBe(true))
    await isStill(late)
  })

  test('reports a breach that a later check finds', async () => {
    const breaches: ContainmentResult[] = []
    const containment = containmentOf({ lookEveryMs: 20, ...fewLooks(), onBreach: (result) => breaches.push(result) })
    expect(await containment.pause()).toMatchObject({ isVerified: true })
    makePod(UID)
    writeFileSync(join(podDirectory(UID), 'pgid'), 'all of them')
    await until(() => expect(breaches.length).toBeGreaterThan(0))
    expect(breaches[0]?.unverified).toMatchObject([{ podUid: UID, reason: expect.stringMatching(/must be a process group above 1/) }])
  })

  test('reports a late containment when a later check verifies it', async () => {
    const verified: string[] = []
    const containment = containmentOf({ lookEveryMs: 20, ...fewLooks(), onVerified: (wanted) => verified.push(wanted) })
    makePod(UID)
    writeFileSync(join(podDirectory(UID), 'pgid'), 'all of them')
    expect(await containment.kill()).toMatchObject({ isVerified: false })
    expect(verified).toEqual([])
    rmSync(podDirectory(UID), { recursive: true })
    await until(() => expect(verified).toContain('killed'))
  })

  test('never signals all processes, init or itself', async () => {
    makePod(UID)
    const own = readFileSync('/proc/self/stat', 'utf8')
      .replace(/^.*\) /, '')
      .split(' ')[2]
    for (const group of ['0', '1', '-1', '', own ?? '']) {
      writeFileSync(join(podDirectory(UID), 'pgid'), group)
      expect(await containmentOf({ ...fewLooks() }).kill()).toMatchObject({ isVerified: false, unverified: [{ podUid: UID }] })
    }
  })

  test('a kill supersedes a pending pause', async () => {
    const file = startPod(UID)
    await writes(file)
    const containment = containmentOf()
    const paused = containment.pause()
    const killed = await containment.kill()
    expect(await paused).toMatchObject({ isVerified: false, isSuperseded: true })
    expect(killed).toMatchObject({ isVerified: true, isSuperseded: false })
  })

  // The parent of a vfork is in uninterruptible sleep until its child lets go: the one such sleep that needs no broken disk.
  const startVfork = async (childDoes: string): Promise<boolean> => {
    makePod(UID)
    const child = spawn('perl', ['-e', `if (syscall(58) == 0) { ${childDoes} }`], { detached: true, stdio: 'ignore' })
    children.push(child)
    const spawned = await new Promise((resolve) => child.once('spawn', () => resolve(true)).once('error', () => resolve(false)))
    if (spawned !== true || process.arch !== 'x64') return false
    writeFileSync(join(podDirectory(UID), 'pgid'), String(child.pid))
    // Parent and child: a perl that is still being read from a disk sleeps so for a moment, too.
    await until(() => expect([...statesOf(UID)].sort().join('')).toMatch(/^D.$/))
    return true
  }
  const noVfork = 'SKIPPED: no perl on x64 here to make a task in uninterruptible sleep'

  test('a task in uninterruptible sleep is not verified as paused, but dies', async (context) => {
    context.skip(!(await startVfork('sleep 1000 while 1')), noVfork)
    const paused = await containmentOf({ ...fewLooks() }).pause()
    expect(paused).toMatchObject({ isVerified: false, unverified: [{ podUid: UID, reason: expect.stringMatching(/is D/) }] })
    expect(await containmentOf().kill()).toMatchObject({ isVerified: true })
  })

  test('a process that is stopped between vfork and exec reaches the exec, and is then paused', async (context) => {
    context.skip(!(await startVfork("sleep 1; exec 'sleep', '1000'")), noVfork)
    expect(await containmentOf().pause()).toMatchObject({ isVerified: true })
  })
})

describe('a kill with DRBD', () => {
  const [primary] = parseStatus(readFileSync(join(import.meta.dirname, '../drbd/fixtures/frozen-primary.status-9.22.txt'), 'utf8'))
  const drbdThat = (isObeying: boolean) => {
    const commands: string[] = []
    let role: 'Primary' | 'Secondary' = 'Primary'
    const snapshot = (): DrbdSnapshot => ({
      kind: 'known',
      readAtMs: 0,
      shownAtMs: 0,
      resources: primary === undefined ? [] : [{ ...primary, role, forceIoFailures: role === 'Secondary' }],
      shown: [],
      usermodeHelper: 'disabled',
      problems: [],
    })
    const drbd: Drbd = {
      snapshot,
      refresh: async () => snapshot(),
      onChange: () => () => undefined,
      execute: async (command) => {
        commands.push(command.kind)
        if (isObeying) role = 'Secondary'
        return { exitCode: 0, message: '', snapshot: snapshot() }
      },
      stop: () => undefined,
    }
    return { drbd, commands, promote: () => void (role = 'Primary') }
  }

  test('demotes each Primary, and trusts only the role that it reads back', async () => {
    const obedient = drbdThat(true)
    expect(await containmentOf({ drbd: obedient.drbd }).kill()).toMatchObject({ isVerified: true })
    // A mount still holds the forced Secondary open.
    expect(await containmentOf({ drbd: obedient.drbd, ...fewLooks() }).kill()).toMatchObject({ isVerified: true })
    expect(obedient.commands).toEqual(['secondary-force'])
    const stubborn = drbdThat(false)
    const result = await containmentOf({ drbd: stubborn.drbd, ...fewLooks() }).kill()
    expect(result).toMatchObject({ isVerified: false, unverified: [{ podUid: 'drbd', reason: expect.stringMatching(/is Primary after/) }] })
  })

  test('ends after an un-fence, so a new pod is only paused and its volume stays Primary', async () => {
    const { drbd, commands, promote } = drbdThat(true)
    const containment = containmentOf({ drbd })
    await containment.kill()
    await containment.pause(true)
    promote()
    const file = startPod(UID)
    expect(await containment.pause()).toMatchObject({ isVerified: true })
    await containment.resume(() => true)
    await writes(file)
    expect(commands).toEqual(['secondary-force'])
  })

  test('continues in the quarantine for a pod that serves storage, which a pause would leave open', async () => {
    const containment = containmentOf({ isServing: (podUid) => podUid === UID })
    await containment.kill()
    await containment.pause(true)
    let permits = 1
    expect(await containment.resume(() => permits-- > 0)).toMatchObject({ isResumed: false })
    startPod(UID)
    await vi.waitFor(async () => expect(await containment.pause()).toMatchObject({ isVerified: true }), { timeout: 10_000 })
    await containment.resume(() => true)
    startPod(UID)
    await containment.pause()
    expect(await containment.pods.alive()).toEqual([UID])
  })

  test('continues after an un-fence until it is verified, and after the next fence', async () => {
    const stubborn = containmentOf({ drbd: drbdThat(false).drbd, ...fewLooks() })
    await stubborn.kill()
    await stubborn.pause(true)
    const fencedAgain = containmentOf({ drbd: drbdThat(true).drbd })
    await fencedAgain.pause(true)
    await fencedAgain.kill()
    expect([stubborn.state(), fencedAgain.state()]).toEqual(['killed', 'killed'])
  })

  test('reads DRBD again at a fence during the quarantine', async () => {
    const { drbd, commands, promote } = drbdThat(true)
    const containment = containmentOf({ drbd: { ...drbd, snapshot: () => ({ kind: 'unknown', reason: 'not read yet' }) } })
    await containment.kill()
    await containment.pause(true)
    promote()
    await containment.kill()
    expect(commands).toEqual(['secondary-force', 'secondary-force'])
  })

  test('leaves DRBD alone in a pause', async () => {
    const { drbd, commands } = drbdThat(true)
    expect(await containmentOf({ drbd }).pause()).toMatchObject({ isVerified: true })
    expect(commands).toEqual([])
  })
})

const parentCgroup = writableCgroup2()
if (parentCgroup === undefined) console.warn('SKIPPED: no writable cgroup v2 on this host: cgroup.freeze and cgroup.kill are not tried')

describe.skipIf(parentCgroup === undefined)('containment by cgroup v2', () => {
  const root = join(parentCgroup ?? '/nowhere', `roomfence-test-${process.pid}`)
  const names = {
    systemd: `kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod${UID.replaceAll('-', '_')}.slice/container`,
    cgroupfs: `kubepods/besteffort/pod${UID}/container`,
    nested: `kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-pod${UID.replaceAll('-', '_')}.slice/container`,
  }
  const startIn = async (name: keyof typeof names): Promise<{ file: string; container: string }> => {
    const [container, own] = [join(root, names[name]), join(root, `kubepods/pod${OWN_POD_UID}`)]
    for (const directory of [container, own]) mkdirSync(directory, { recursive: true })
    await joinCgroup(startWriter(join(folder, 'agent')), own)
    makePod(UID)
    const file = join(folder, 'written')
    await joinCgroup(startWriter(file), container)
    return { file, container }
  }
  afterEach(async () => {
    if (existsSync(root)) writeFileSync(join(root, 'cgroup.kill'), '1')
    await until(() => removeCgroups(root))
  })

  test.for(Object.keys(names) as (keyof typeof names)[])('pauses, resumes and kills in the %s form', async (name) => {
    const { file } = await startIn(name)
    await writes(file)
    const containment = containmentOf({}, { form: 'cgroup', cgroupRoot: root })
    expect(await containment.pause()).toMatchObject({ isVerified: true, unverified: [] })
    await isStill(file)
    await containment.resume(() => true)
    await writes(file)
    await containment.pause()
    expect(await containment.kill()).toMatchObject({ isVerified: true })
    await isStill(file)
  })

  test('a process that joins a killed pod starts frozen, and is killed at the next check', async () => {
    const { file, container } = await startIn('systemd')
    await writes(file)
    const containment = containmentOf({}, { form: 'cgroup', cgroupRoot: root })
    await containment.kill()
    const reborn = join(folder, 'reborn')
    await joinCgroup(startWriter(reborn), container)
    await until(() => expect(readFileSync(join(container, 'cgroup.events'), 'utf8')).toMatch(/frozen 1/))
    await isStill(reborn)
    expect(await containment.kill()).toMatchObject({ isVerified: true })
    expect(readFileSync(join(container, 'cgroup.events'), 'utf8')).toMatch(/populated 0/)
  })

  test('of a pod with a mounted file system is verified only if the pod was held before it ever ran', async () => {
    const { container } = await startIn('systemd')
    const mounted = { kernelFiles: mountNfs(folder, podDirectory(UID)), isHeldSinceBoot: true }
    const containment = containmentOf(mounted, { form: 'cgroup', cgroupRoot: root })
    await until(() => expect(readFileSync(join(container, 'cpu.stat'), 'utf8')).toMatch(/usage_usec \d{5}/))
    expect((await containment.pause()).unverified).toContainEqual(expect.objectContaining({ podUid: UID, waitsFor: 'volume' }))
    const pod = dirname(container)
    writeFileSync(join(pod, 'cgroup.kill'), '1')
    await until(() => removeCgroups(pod))
    mkdirSync(container, { recursive: true })
    writeFileSync(join(pod, 'cgroup.freeze'), '1')
    const held = spawn('sh', ['-c', `echo $$ > ${container}/cgroup.procs; sleep 600`], { detached: true, stdio: 'ignore' })
    children.push(held)
    await until(() => expect(readFileSync(join(pod, 'cgroup.events'), 'utf8')).toMatch(/populated 1/))
    const second = containmentOf(mounted, { form: 'cgroup', cgroupRoot: root })
    expect(await second.pause()).toMatchObject({ isVerified: true, unverified: [] })
    expect(await second.kill()).toMatchObject({ isVerified: true })
  })

  test('is not verified if the kubelet has no cgroup, or the root is not a cgroup', async () => {
    makePod(UID)
    mkdirSync(root, { recursive: true })
    const pauseIn = (cgroupRoot: string) => containmentOf({ ...fewLooks() }, { form: 'cgroup', cgroupRoot }).pause()
    expect(await pauseIn(root)).toMatchObject({
      isVerified: false,
      unverified: [{ podUid: 'node', reason: expect.stringMatching(/no kubepods/) }],
    })
    expect(await pauseIn(folder)).toMatchObject({ isVerified: false, unverified: [{ reason: expect.stringMatching(/no cgroup v2/) }] })
  })
})

/** The state letters of the processes in the group of a pod. */
function statesOf(podUid: string): string[] {
  const group = readFileSync(join(podDirectory(podUid), 'pgid'), 'utf8').trim()
  const { stdout } = spawnSync('ps', ['-e', '-o', 'pgid=,stat='], { encoding: 'utf8' })
  const lines = stdout.split('\n').map((line) => line.trim().split(/\s+/))
  return lines.filter(([one]) => one === group).map(([, state]) => (state ?? '').slice(0, 1))
}

/** Moves every process of the group, and looks again for those that were forked meanwhile, until the group is quiet inside. */
async function joinCgroup({ pid }: ChildProcess, container: string): Promise<void> {
  await until(() => {
    const members = membersOf(String(pid))
    const inside = new Set(readFileSync(join(container, 'cgroup.procs'), 'utf8').split('\n'))
    const outside = members.filter((member) => !inside.has(member))
    for (const member of outside) {
      try {
        writeFileSync(join(container, 'cgroup.procs'), member)
      } catch {
        // A sleep that has ended meanwhile.
      }
    }
    expect([members.length >= 2, outside]).toEqual([true, []])
  })
}

const membersOf = (group: string): string[] => {
  const { stdout } = spawnSync('ps', ['-e', '-o', 'pid=,pgid=,stat='], { encoding: 'utf8' })
  const lines = stdout.split('\n').map((line) => line.trim().split(/\s+/))
  return lines.flatMap(([pid, pgid, state]) => (pid !== undefined && pgid === group && state?.startsWith('Z') !== true ? [pid] : []))
}
