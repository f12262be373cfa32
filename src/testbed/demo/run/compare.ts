/** Compares what roomfence predicts and reports with what the demo's observer saw. */
import { standstills } from '../../stand-ins/observer/standstill.ts'
import { monotonicMs } from '../../stand-ins/storage/replica.ts'
import { type Controls, runCommand } from './controls.ts'
import { stretch } from './setup-options.ts'

interface Vm {
  readonly name: string
  readonly state: string
  readonly downSeconds?: number
}

/** The reported downtime ends when KubeVirt says Running, and the observed one with the guest's first write. */
const TOLERANCE_MS = 2_000
const REPORT_TIMEOUT_MS = 15_000

async function vmsOf({ demo }: Controls, node: string, words: readonly string[]): Promise<readonly Vm[]> {
  const { lines } = await runCommand(demo, node, [...words, '-o', 'json'])
  try {
    return (JSON.parse(lines.join('\n')) as { readonly vms?: readonly Vm[] }).vms ?? []
  } catch {
    throw new Error(`roomfence ${words.join(' ')} on ${node} failed: ${lines.join(' ')}`)
  }
}

/** Runs a drill before the loss. @returns a function to call when the VMs write again. */
export async function compareLoss(controls: Controls, room: string, survivor: string): Promise<() => Promise<void>> {
  const predicted = await vmsOf(controls, survivor, ['drill', room])
  const { observer } = controls.demo.rooms
  const before = observer.progress()
  const nodes = new Set(controls.demo.rooms.nodesOf(room).map(({ name }) => name))
  // The observer also follows the writers in pods, which are not VMs.
  const lost = [...before.values()].flatMap(({ vm, node }) =>
    nodes.has(node) && controls.demo.vms.some(({ name }) => name === vm) ? [vm] : [],
  )
  const fromMs = monotonicMs()
  return async () => {
    const back = lost.filter((vm) => !nodes.has(observer.progress().get(vm)?.node ?? '')).sort()
    const promised = predicted.flatMap(({ name, state }) => (state === 'protected' || state === 'unknown' ? [name] : [])).sort()
    if (promised.join() !== back.join()) controls.wrong(`the drill promised ${promised.join(', ')}, and ${back.join(', ')} came back`)
    const status = controls.progress.statuses().get(survivor)
    const fence = `fence-${status?.members.find(({ node }) => nodes.has(node))?.lastFence}`
    const observed = standstills(observer.events(), { vms: back, fromMs, toMs: monotonicMs() })
    const untilMs = monotonicMs() + REPORT_TIMEOUT_MS
    let reported: readonly Vm[]
    do reported = await vmsOf(controls, status?.coordinator ?? survivor, ['explain', fence])
    while (reported.some(({ state }) => state === 'starting') && monotonicMs() < untilMs)
    const gaps = observed.map(({ vm, ms }) => ({
      vm,
      ms: 1_000 * (reported.find(({ name }) => name === vm)?.downSeconds ?? Infinity) - ms,
    }))
    for (const { vm, ms } of gaps)
      if (Math.abs(ms) > stretch(controls.demo.options, TOLERANCE_MS))
        controls.wrong(`the reported downtime of ${vm} is off by ${Math.round(ms)} ms`)
    const worstMs = Math.max(0, ...gaps.map(({ ms }) => Math.abs(ms)))
    controls.show(`The observer confirms each VM's reported downtime to within ${(worstMs / 1_000).toFixed(1)} s`)
  }
}
