/** The steps that scenarios share. */
import assert from 'node:assert/strict'
import { FENCED_TAINT_KEY } from '../../../../src/domain/failover/fence/names.ts'
import { stretched } from '../../../support/timing.ts'
import type { Machine } from '../lab/machines.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { VMS } from '../vm/disks.ts'
import { createVmWorkload } from '../vm/vm-workload.ts'
import { agentPage, bootIdOf, hasKilled, holdsForAll, inSeconds, isReady, mayRun, taintKeysOf, writingRuns } from './state.ts'

export const untilSchedulable = (lab: Lab): Promise<number> =>
  lab.until('all nodes accept pods', () =>
    holdsForAll(lab.machines, async (machine) => (await isReady(lab, machine)) && (await taintKeysOf(lab, machine)).length === 0),
  )

export const untilSurvivable = (lab: Lab): Promise<number> =>
  lab.until('either room can be lost', () =>
    holdsForAll(
      lab.machines,
      async (one) => (await agentPage(one, 'metrics')).match(/^roomfence_room_survivable\{.*\} 1$/gm)?.length === 2,
    ),
  )

/** Does the work while no new pod can start on these nodes. */
export async function whileCordoned<T>({ cluster }: Lab, names: readonly string[], work: () => Promise<T>): Promise<T> {
  await cluster.kubectl('cordon', ...names)
  try {
    return await work()
  } finally {
    await cluster.kubectl('uncordon', ...names)
  }
}

/** Does the work while new pods can start only on this node. */
export function onlyOn<T>(lab: Lab, name: string, work: () => Promise<T>): Promise<T> {
  const others = lab.machines.map((machine) => machine.name).filter((other) => other !== name)
  return whileCordoned(lab, others, work)
}

/** Creates the VMs on a node, or moves them there. */
export async function placeVms(lab: Lab, name: string): Promise<Machine> {
  const areThere = (): boolean => writingRuns(lab).filter(({ node }) => node === name).length === VMS.length
  await untilSchedulable(lab)
  if (!areThere())
    await onlyOn(lab, name, async () => {
      if (lab.runs().length === 0) for (const vm of VMS) await createVmWorkload(lab.cluster.client, vm)
      else await lab.cluster.kubectl('delete', 'pods', '--selector=vm', `--field-selector=spec.nodeName!=${name}`, '--wait=false')
      await lab.until(`both guests write on ${name}`, areThere)
    })
  assert.ok(lab.machine(name).hasMounted(), `the console of ${name} does not show its mount`)
  return lab.machine(name)
}

/** The start of a scenario: both VMs run on this node, and every agent reports that either room can be lost. */
export async function prepareOn(lab: Lab, name: string): Promise<Machine> {
  const machine = await placeVms(lab, name)
  await untilSurvivable(lab)
  return machine
}

/** Does the work, and checks that no guest was stalled or restarted and no node was reset. */
export async function undisturbed(lab: Lab, work: () => Promise<unknown>): Promise<string> {
  const boots = await Promise.all(lab.machines.map(bootIdOf))
  await lab.until('both guests write', () => writingRuns(lab).length === VMS.length)
  const runs = writingRuns(lab)
  for (const run of runs) run.maxGapMs = 0
  await work()
  const maxMs = Math.max(...runs.map((run) => Math.max(run.maxGapMs, performance.now() - run.lastMs)))
  assert.ok(maxMs < stretched(5_000), `a guest did not write for ${inSeconds(maxMs)}`)
  assert.deepEqual(await Promise.all(lab.machines.map(bootIdOf)), boots, 'a node was reset')
  return `longest gap between records ${inSeconds(maxMs)}`
}

/** Causes the fault, and waits until both guests write on another node. The other room must not be reset. */
export async function failOver(lab: Lab, lost: Machine, fault: () => unknown): Promise<string> {
  const survivors = lab.machines.filter(({ room }) => room !== lost.room)
  const boots = await Promise.all(survivors.map(bootIdOf))
  const startedMs = performance.now()
  await fault()
  const restarted = () => writingRuns(lab).filter(({ node, firstMs }) => node !== lost.name && firstMs > startedMs)
  await lab.until('both guests write on another node', () => restarted().length === VMS.length)
  const restarts = restarted().map(({ vm, firstMs }) => `${inSeconds(firstMs - startedMs)} (${vm})`)
  const stoppedMs = Math.max(startedMs, ...lab.runs().map(({ node, lastMs }) => (node === lost.name ? lastMs : 0)))
  assert.deepEqual(await Promise.all(survivors.map(bootIdOf)), boots, 'a surviving node was reset')
  return `last record on ${lost.name} after ${inSeconds(stoppedMs - startedMs)}; the guests write again after ${restarts.join(' and ')}`
}

/** Powers the fenced machines on and un-fences them. No guest may write there meanwhile. */
export async function unfenceAll(lab: Lab, machines: readonly Machine[], knownWaitMs = 0): Promise<string> {
  const names = machines.map(({ name }) => name)
  const startedMs = performance.now()
  for (const machine of machines) machine.powerOn()
  const isBack = async (one: Machine): Promise<boolean> =>
    (await hasKilled(one)) && (await isReady(lab, one)) && (await taintKeysOf(lab, one)).includes(FENCED_TAINT_KEY)
  await lab.until(`${names.join(', ')}: Ready, fenced, and workloads killed`, () => holdsForAll(machines, isBack), knownWaitMs)
  await lab.cluster.kubectl('annotate', 'node', ...names, 'roomfence.io/unfence=true,test-admin')
  const tookMs = await lab.until(`${names.join(', ')}: permit`, () => holdsForAll(machines, mayRun), knownWaitMs)
  assert.ok(!lab.runs().some(({ node, lastMs }) => names.includes(node) && lastMs > startedMs), 'a guest wrote on a fenced node')
  return `un-fence ${inSeconds(tookMs)}`
}
