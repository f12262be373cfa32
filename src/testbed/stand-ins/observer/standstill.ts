/** Measures how long VMs could not write when they should have. */
import type { VmEvent } from '../vm/vm.ts'

export interface Standstill {
  readonly vm: string
  /** The longest time without an acknowledged record. */
  readonly ms: number
  readonly fromMs: number
}

/** The longest standstill of each of `vms` between two moments, whichever copy wrote. */
export function standstills(
  events: readonly VmEvent[],
  { vms, fromMs, toMs }: { readonly vms: Iterable<string>; readonly fromMs: number; readonly toMs: number },
): readonly Standstill[] {
  const writes = new Map([...vms].map((vm): [string, number[]] => [vm, [fromMs]]))
  for (const { type, vm, atMs } of events) if (type === 'acknowledged' && atMs > fromMs && atMs < toMs) writes.get(vm)?.push(atMs)
  return [...writes].map(([vm, times]) => {
    const inOrder = [...times.toSorted((one, other) => one - other), toMs]
    const gaps = inOrder.slice(1).map((atMs, index) => ({ vm, ms: atMs - (inOrder[index] ?? atMs), fromMs: inOrder[index] ?? atMs }))
    return gaps.reduce((max, gap) => (gap.ms > max.ms ? gap : max), { vm, ms: 0, fromMs })
  })
}
