/** Names the VMs that `roomfence maintenance` would kill. */
import type { PlacedVm } from '../../agent/queries/rebalance.ts'
import { inColumns } from '../../conditions/columns.ts'

export interface Named {
  readonly room: readonly string[]
  readonly node: readonly string[]
}

/** As they are typed, for the next command. */
export const flagsOf = (named: Named): string =>
  (['room', 'node'] as const).flatMap((flag) => (named[flag].length > 0 ? [`--${flag} ${named[flag].join(',')}`] : [])).join(' ')

/** Undefined if no VM runs on the nodes. */
export async function killWarning(named: Named, readVms: () => Promise<readonly PlacedVm[]>): Promise<string | undefined> {
  const placed = await readVms().catch((error: unknown) => (error instanceof Error ? error.message : String(error)))
  if (typeof placed === 'string') return `warning: cannot tell whether VMs run on these nodes. A maintenance kills any that do. ${placed}\n`
  const killed = placed.filter(({ room, node }) => named.room.includes(room) || named.node.includes(node))
  if (killed.length === 0) return undefined
  return [
    'warning: this maintenance kills these VMs without a shutdown. They then restart on other nodes, if they can.',
    ...inColumns(killed.map(({ vm, node }) => ['', vm, `on ${node}`])),
    `To migrate them instead, first run this on a workstation: roomfence evacuate ${flagsOf(named)}`,
    '',
  ].join('\n')
}
