/**
 * Takes a volume on a loop device through the kubelet's steps, and prints what containment, protocol and failover plan make of each. The loop
 * device's backing file stands in for the array. Runs in a private mount namespace, so that no other process inherits the mounts.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { Containment } from '../../../src/domain/containment/containment.ts'
import { isUnmounting } from '../../../src/domain/containment/verification.ts'
import { statementOf } from '../../../src/consensus/protocol/step.ts'
import { proofOfNode } from '../../../src/domain/proofs/proofs.ts'
import { planOnArray } from '../../support/array-plan.ts'
import { createOwnPod, OWN_POD_UID } from '../../support/own-pod.ts'
import { agent, fencing, first, heartbeat } from '../../support/protocol-states.ts'
import { realPodHost } from '../../../src/domain/containment/pod-host.ts'
import { realClock } from '../../../src/lib/time/clock.ts'

const run = (program: string, ...args: readonly string[]): string => execFileSync(program, args, { encoding: 'utf8' }).trim()

const isBlock = process.argv.includes('block-device')
const folder = mkdtempSync(join(tmpdir(), 'roomfence-kernel-'))
run('mount', '-t', 'tmpfs', 'tmpfs', folder)
const storage = join(folder, 'array')
const kubeletDirectory = join(folder, 'kubelet')
const pod = join(kubeletDirectory, 'pods/till')
const ofPod = join(pod, isBlock ? 'volumeDevices/kubernetes.io~csi/pv-till' : 'volumes/kubernetes.io~csi/pv-till/mount')
const staged = join(
  kubeletDirectory,
  'plugins/kubernetes.io/csi',
  isBlock ? 'volumeDevices/pv-till/dev/till' : 'array.example.com/9f/globalmount',
)

createOwnPod(kubeletDirectory)
const containment = new Containment(
  realPodHost({ form: 'processGroup', kubeletDirectory, cgroupRoot: '/nowhere', podUid: OWN_POD_UID, localDrivers: [] }),
  { killTimeoutMs: 20_000, lookEveryMs: 600_000, nowMs: () => performance.now(), sleep: realClock.sleep, onBreach: () => undefined },
)
const membership = fencing(first, 'b1', 'b2')
const fenced = agent('b1', { durable: { membership } })
const survivor = agent('a1', { durable: { membership } })
fenced.give({ kind: 'tick' }, 0)

/** Another process may sync at any time, so each step leaves a new row in the page cache and checks it at once. */
let row = ''
const isOnStorage = (): boolean => readFileSync(storage).includes(row)

async function killAndPlan(descriptor?: number) {
  const { isVerified } = await containment.kill()
  fenced.give({ kind: 'contained', level: 'kill', isVerified }, 0)
  survivor.hear('b1', heartbeat(membership, 1, statementOf(fenced.state, 0)), 0)
  if (descriptor !== undefined) writeFileSync(descriptor, (row = `row ${performance.now()}`))
  return { isOnStorage: isOnStorage(), ...planOnArray((node, scope) => proofOfNode(survivor.state, node, 0, scope), false) }
}

function publish(device: string): void {
  for (const path of [staged, ofPod]) mkdirSync(isBlock ? dirname(path) : path, { recursive: true })
  if (isBlock) {
    writeFileSync(staged, '')
    run('mount', '--bind', device, staged)
    symlinkSync(staged, ofPod)
  } else {
    run('mkfs.ext4', '-q', device)
    run('mount', device, staged)
    run('mount', '--bind', staged, ofPod)
  }
}

function remove(path: string): void {
  spawnSync('umount', ['--lazy', '--no-canonicalize', path])
  rmSync(path, { recursive: true })
}

run('truncate', '-s', '8M', storage)
const device = run('losetup', '--find', '--show', storage)
const workload = spawn('sleep', ['60'], { detached: true, stdio: 'ignore' })
const ended = once(workload, 'exit')
try {
  publish(device)
  writeFileSync(join(pod, 'pgid'), String(workload.pid))
  const descriptor = openSync(isBlock ? device : join(staged, 'table'), 'w')
  const { isVerified, unverified } = await containment.pause()
  const seen: Record<string, object> = { paused: { isVerified, isUnmounting: isUnmounting(unverified) } }
  await containment.kill()
  await ended
  seen['killed'] = await killAndPlan(descriptor)
  if (!isBlock) run('umount', ofPod)
  rmSync(pod, { recursive: true })
  seen['podRemoved'] = await killAndPlan(descriptor)
  remove(staged)
  if (!isBlock) seen['lazilyUnmounted'] = await killAndPlan(descriptor)
  closeSync(descriptor)
  seen['closed'] = await killAndPlan()
  process.stdout.write(JSON.stringify(seen))
} finally {
  containment.stop()
  workload.kill('SIGKILL')
  run('losetup', '--detach', device)
  remove(folder)
}
