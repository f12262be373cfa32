/** Scenarios of planned work that an operator's commands drive: the maintenance of a room, and a drill. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { DEMO_NAMESPACE } from '../../stand-ins/cluster/fixtures.ts'
import { MIGRATION_ANNOTATION, MIGRATION_FAILURE } from '../../stand-ins/cluster/node/live-migration.ts'
import { amend, readAll, type VirtualMachineInstance } from '../../stand-ins/cluster/objects.ts'
import { describeFinding } from '../../stand-ins/observer/judge.ts'
import { standstills } from '../../stand-ins/observer/standstill.ts'
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { type Controls, returningVms, runCommand, type Scenario } from './controls.ts'
import { startChecks } from './file-scenario.ts'
import { A, allWrite, B, RECOVERY_TIMEOUT_MS, nodesIn, roomA, untilBack, untilFenced, untilReturned, vmsOn } from './outcomes.ts'
import { stretch } from './setup-options.ts'
import { KUBECONFIG } from './setup.ts'

/** The stand-in's handover starts a process, which can take seconds on a busy machine. */
const MAX_STALL_MS = 8_000
/** A consent freezes no writer, so this only allows for a busy machine. */
const DRILL_MAX_STALL_MS = 4_000
const EVACUATE = ['evacuate', '--room', B]

const withKubeconfig = ({ demo }: Controls, words: readonly string[]) => [
  ...words,
  '--kubeconfig',
  join(demo.options.directory, KUBECONFIG),
]
const instances = ({ demo }: Controls) => readAll(demo.store, 'virtualmachineinstances').filter(({ status }) => status?.phase === 'Running')

/** Runs a command as on a workstation, and checks its exit code and one part of its output. */
async function type(controls: Controls, words: readonly string[], wanted: number, part: string): Promise<void> {
  const [asked = ''] = nodesIn(controls, A)
  controls.show(`*** roomfence ${words.join(' ')}`)
  const { lines, exitCode } = await runCommand(controls.demo, asked, withKubeconfig(controls, words))
  for (const line of lines) controls.show(`${asked}$ ${line}`)
  if (exitCode !== wanted || !lines.some((line) => line.includes(part)))
    controls.wrong(`roomfence ${words.join(' ')}: expected exit code ${wanted} and "${part}", but the exit code was ${exitCode}`)
}

async function interruptEvacuation(controls: Controls): Promise<void> {
  const { options, store } = controls.demo
  const [file = '', ...before] = options.program
  controls.show(`*** roomfence ${EVACUATE.join(' ')}, interrupted with Ctrl-C`)
  const child = spawn(file, [...before, ...withKubeconfig(controls, EVACUATE)], { stdio: 'ignore' })
  const ended = once(child, 'exit')
  await controls.until('the first migration', () => readAll(store, 'virtualmachineinstancemigrations').length > 0, RECOVERY_TIMEOUT_MS)
  child.kill('SIGINT')
  await ended
}

async function emptyRoomB(controls: Controls): Promise<void> {
  const name = instances(controls).find(({ status }) => nodesIn(controls, B).includes(status?.nodeName ?? ''))?.metadata.name ?? ''
  const change = (how: (vmi: VirtualMachineInstance) => void) =>
    amend(controls.demo.store, 'virtualmachineinstances', { namespace: DEMO_NAMESPACE, name }, how)
  const setMigratable = (status: 'True' | 'False') =>
    change((vmi) => {
      const condition = vmi.status?.conditions?.find((one) => one.type === 'LiveMigratable')
      Object.assign(condition ?? {}, { status, message: 'it uses a host device' })
    })
  const setMigration = (takes: string) =>
    change(({ metadata }) => void Object.assign(metadata.annotations ?? {}, { [MIGRATION_ANNOTATION]: takes }))

  setMigratable('False')
  await type(controls, EVACUATE, 1, 'Nothing was changed')
  controls.show(`*** the host device of ${name} is unplugged, but its migration will fail`)
  setMigratable('True')
  setMigration('fail')
  await interruptEvacuation(controls)
  await type(controls, EVACUATE, 1, MIGRATION_FAILURE)
  setMigration('1000')
  await type(controls, EVACUATE, 0, 'No VM is left')
}

/** Ordinary VMs have no node affinity. The demo needs one only to start them in their rooms, and leaves it on every fourth. */
export function removeAffinities({ demo }: Controls): void {
  for (const [index, { name, disklessNode }] of demo.vms.entries()) {
    if (index % 4 === 1 || disklessNode !== undefined) continue
    const vm = { namespace: DEMO_NAMESPACE, name }
    amend(demo.store, 'virtualmachines', vm, ({ spec }) => void delete spec.template.spec.affinity)
    amend(demo.store, 'virtualmachineinstances', vm, ({ spec }) => void delete spec.affinity)
  }
}

async function rebalance(controls: Controls): Promise<void> {
  const seconds = stretch(controls.demo.options, RECOVERY_TIMEOUT_MS) / 500
  await type(controls, ['rebalance', '--apply', '--wait', String(seconds)], 0, 'Every VM runs in its home room')
}

async function maintainRoomB(controls: Controls): Promise<void> {
  const [[asked = ''], nodes] = [nodesIn(controls, A), nodesIn(controls, B)]
  const before = instances(controls).map(({ metadata, status }) => ({ ...metadata, wasInB: nodes.includes(status?.nodeName ?? '') }))
  const vms = before.map(({ name }) => name)
  const fromMs = monotonicMs()
  await emptyRoomB(controls)
  controls.show('*** room B is put into maintenance, and returned to service')
  await controls.command(asked, ['maintenance', '--room', B])
  if (!(await untilFenced(controls, nodes))) return
  await controls.command(asked, ['end-maintenance', '--room', B])
  await rebalance(controls)
  await allWrite(controls, vms, RECOVERY_TIMEOUT_MS)
  const gate = await runCommand(controls.demo, asked, ['check-reboot', nodes[0] ?? '', '--wait', '60'])
  for (const line of gate.lines) controls.show(`${asked}$ ${line}`)
  if (gate.exitCode !== 0) controls.wrong(`roomfence check-reboot: exit code ${gate.exitCode}`)

  const [uids, inB] = [new Set(instances(controls).map(({ metadata }) => metadata.uid)), vmsOn(controls, new Set(nodes))]
  for (const { name, uid, wasInB } of before) {
    if (!uids.has(uid)) controls.wrong(`${name} was restarted`)
    if (wasInB && !inB.has(name)) controls.wrong(`${name} does not write in its home room`)
  }
  const stalls = standstills(controls.demo.rooms.observer.events(), { vms, fromMs, toMs: monotonicMs() })
  controls.show(`*** the longest stall of each VM, by the observer: ${stalls.map(({ vm, ms }) => `${vm} ${Math.round(ms)} ms`).join(', ')}`)
  for (const { vm, ms } of stalls)
    if (ms > stretch(controls.demo.options, MAX_STALL_MS)) controls.wrong(`${vm} stalled for ${Math.round(ms)} ms`)
}

export const plannedMaintenance: Scenario = {
  description: 'room B is evacuated despite obstacles, put into maintenance, returned and rebalanced: no VM restarts',
  run: maintainRoomB,
}

/** A drill, in which room B consents to its fence, until that room has returned. @returns the VMs that ran there */
export async function passDrill(controls: Controls): Promise<ReadonlySet<string>> {
  const running = controls.writing()
  const nodes = nodesIn(controls, B)
  const [asked = ''] = nodesIn(controls, A)
  const lost = vmsOn(controls, new Set(nodes))
  const finishChecks = startChecks(controls, { maxStallMs: DRILL_MAX_STALL_MS, isByConsent: true }, nodesIn(controls, A))
  controls.show('*** an operator drills the loss of room B')
  await controls.rejected(asked, ['drill', B, '--for-real'], 'Nothing was changed')
  await controls.command(asked, ['drill', B, '--for-real'], `${B}\nyes\n`)
  await untilBack(controls, lost, new Set(nodes))
  await untilReturned(controls, nodes)
  await allWrite(controls, returningVms(controls, running), RECOVERY_TIMEOUT_MS)
  finishChecks()
  const report = (await runCommand(controls.demo, asked, ['explain', '--html'])).lines.join()
  if (!/<h1>PASSED<.*a drill by ada/.test(report)) controls.wrong('the report lacks the result of the drill, or its operator')
  return lost
}

async function drillRoomB(controls: Controls): Promise<void> {
  removeAffinities(controls)
  const nodes = nodesIn(controls, B)
  const lost = await passDrill(controls)
  // No VM may have ended in room A so far. The migrations below end their sources there.
  const { demo } = controls
  for (const finding of demo.rooms.observer.judge({ healthyNodes: new Set(roomA(demo)) })) controls.wrong(describeFinding(finding))
  await rebalance(controls)
  const atHome = (): boolean => returningVms(controls, lost).every((vm) => vmsOn(controls, new Set(nodes)).has(vm))
  await controls.until('the VMs of room B to write there again', atHome, RECOVERY_TIMEOUT_MS)
}

export const roomDrill: Scenario = {
  description: 'an operator drills the loss of room B: it consents, its VMs run in room A, it comes back by itself, and they return',
  run: drillRoomB,
}
