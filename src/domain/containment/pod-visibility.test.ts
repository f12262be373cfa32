/** An agent that does not see the pods of its node must know it. Trees as a kubelet and the kernel make them, of plain files. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { Containment } from './containment.ts'
import { type ContainmentConfiguration, whyBlind } from './pod-visibility.ts'
import { sleep } from '../../lib/time/clock.ts'
import { realPodHost } from './pod-host.ts'

const OWN = '11111111-2222-4333-8444-555555555555'
const OTHER = '0e5f9c1a-7d3b-4f6e-9a2c-1b8d7e6f5a40'
const KUBEPODS = 'kubepods.slice/kubepods-burstable.slice'
let folder = ''
let configuration: ContainmentConfiguration

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-sight-'))
  configuration = {
    form: 'cgroup',
    kubeletDirectory: join(folder, 'kubelet'),
    cgroupRoot: join(folder, 'cgroup'),
    podUid: OWN,
    localDrivers: [],
  }
  makeCgroup('', { populated: 1 })
  for (const file of ['cgroup.procs', 'cgroup.subtree_control']) writeFileSync(join(folder, 'cgroup', file), '')
  makeCgroup(KUBEPODS, { populated: 1 })
  writeFileSync(join(folder, 'cgroup/kubepods.slice/cgroup.kill'), '')
  makeDirectory(OWN)
  makeCgroup(podCgroup(OWN), { populated: 1 })
})
afterEach(() => {
  rmSync(folder, { recursive: true })
})

const makeDirectory = (podUid: string) => mkdirSync(join(folder, 'kubelet/pods', podUid), { recursive: true })
const podCgroup = (podUid: string) => `${KUBEPODS}/kubepods-burstable-pod${podUid.replaceAll('-', '_')}.slice`
const makeCgroup = (name: string, { populated }: { populated: 0 | 1 }) => {
  mkdirSync(join(folder, 'cgroup', name), { recursive: true })
  writeFileSync(join(folder, 'cgroup', name, 'cgroup.events'), `populated ${populated}\nfrozen 0\n`)
}
const why = (changes: Partial<ContainmentConfiguration> = {}) => whyBlind({ ...configuration, ...changes })

describe('an agent that finds its own pod in the kubelet’s directory and in its cgroups', () => {
  test('sees all pods of its node, including finished ones', async () => {
    makeDirectory(OTHER)
    expect(await why()).toBeUndefined()
    makeCgroup(podCgroup(OTHER), { populated: 1 })
    expect(await why()).toBeUndefined()
  })

  test('is blind while a pod without a directory is running', async () => {
    makeCgroup(podCgroup(OTHER), { populated: 1 })
    expect(await why()).toMatch(new RegExp(`pod ${OTHER} runs, and .*kubelet/pods does not show it.*--root-dir`))
    makeCgroup(podCgroup(OTHER), { populated: 0 })
    expect(await why()).toBeUndefined()
  })

  test('is blind if Kata runs its hypervisors outside the kubelet’s cgroups', async () => {
    makeCgroup('kata_overhead/sandbox', { populated: 0 })
    makeCgroup('kata_overhead', { populated: 0 })
    expect(await why()).toBeUndefined()
    makeCgroup('kata_overhead', { populated: 1 })
    expect(await why()).toMatch(/sandbox_cgroup_only = true/)
  })
})

describe('an agent is blind', () => {
  test('without its own uid, and explains how to provide it', async () => {
    expect(await why({ podUid: '' })).toMatch(/ROOMFENCE_CONTAINMENT_POD_UID from metadata\.uid/)
  })

  test('if the kubelet’s directory is wrong, empty or missing, and names the setting', async () => {
    mkdirSync(join(folder, 'unused/pods'), { recursive: true })
    for (const name of ['unused', 'nowhere'])
      expect(await why({ kubeletDirectory: join(folder, name) })).toMatch(
        /does not show the agent's own pod.*set containment\.kubeletDirectory/,
      )
  })

  test('if its cgroup is missing or has no process, and names the setting', async () => {
    makeCgroup(podCgroup(OWN), { populated: 0 })
    expect(await why()).toMatch(/does not show the agent's own pod .* running: set containment\.cgroupRoot/)
    rmSync(join(folder, 'cgroup', podCgroup(OWN)), { recursive: true })
    expect(await why()).toMatch(/set containment\.cgroupRoot/)
  })
})

test('if the kubelet uses another directory, no pause or kill is verified, and the node is not reported as empty', async () => {
  makeCgroup(podCgroup(OTHER), { populated: 1 })
  mkdirSync(join(folder, 'unused/pods'), { recursive: true })
  let asked = 0
  const containment = new Containment(
    realPodHost({ ...configuration, kubeletDirectory: join(folder, 'unused') }),
    // Time that passes by looks, not by the clock.
    {
      killTimeoutMs: 200_000,
      lookEveryMs: 600_000,
      nowMs: () => ++asked * 2000,
      sleep,
      onBreach: () => undefined,
    },
  )
  const blind = { isVerified: false, unverified: [{ podUid: 'node', reason: expect.stringMatching(/--root-dir/) }] }
  expect(await containment.pause()).toMatchObject(blind)
  expect(await containment.kill()).toMatchObject(blind)
  await expect(containment.pods.alive()).rejects.toThrow(/--root-dir/)
  containment.stop()
})
