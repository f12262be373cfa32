/** `roomfence evacuate`: live-migrates all VMs off some nodes (docs/operations.md, "Power down a room"). */
import { fullName } from '../../../domain/failover/fence/names.ts'
import { type Guest, readSite, type Site } from '../../../domain/migration/cluster.ts'
import { preferredRoom } from '../../../domain/migration/home.ts'
import { obstaclesOf } from '../../../domain/migration/obstacles.ts'
import { inColumns } from '../../../report/conditions/columns.ts'
import type { PlacedVm } from '../../agent/queries/rebalance.ts'
import { migrateAll, migrationExitCode, type MigrationRun, noteHome, type Result, resultFor, resultTable, setCordon } from './migrate.ts'

export interface Evacuation extends Named {
  readonly dryRun?: true
  readonly leaveUnmovable?: true
}

interface Plan {
  readonly site: Site
  readonly guests: readonly Guest[]
  readonly obstacles: ReadonlyMap<string, string>
}

function namedNodes({ hosts, roomLabel }: Site, { room: rooms, node: nodes }: Evacuation): ReadonlySet<string> {
  const known = [...new Set(hosts.map(({ room }) => room))].filter((room) => room !== '')
  const noRoom = rooms.find((room) => !known.includes(room))
  if (noRoom !== undefined)
    throw new Error(`no Node has the label ${roomLabel}=${noRoom}. Rooms: ${known.join(', ') || 'none; set --room-label'}`)
  const noNode = nodes.find((node) => !hosts.some(({ name }) => name === node))
  if (noNode !== undefined) throw new Error(`there is no Node ${noNode}: see kubectl get nodes`)
  return new Set(hosts.filter(({ name, room }) => rooms.includes(room) || nodes.includes(name)).map(({ name }) => name))
}

/** `tried` are the uids of VMs that this run has already dealt with. */
function planOf(site: Site, nodes: ReadonlySet<string>, tried: ReadonlySet<string> = new Set()): Plan {
  const guests = site.guests.filter(({ uid, node, nextNode }) => !tried.has(uid) && (nodes.has(node) || nodes.has(nextNode)))
  const targets = site.hosts.filter(({ name, cordon }) => !nodes.has(name) && cordon === 'none')
  // A VM that is on its way out already has its place.
  const unplaced = guests.filter(({ nextNode }) => nextNode === '' || nodes.has(nextNode))
  return { site, guests, obstacles: obstaclesOf(site, unplaced, targets) }
}

function planLines({ guests, obstacles }: Plan, nodes: ReadonlySet<string>): readonly string[] {
  const where = [...nodes].join(', ')
  if (guests.length === 0) return [`No VM runs on ${where}.`]
  const rows = guests.map((guest) => [fullName(guest), guest.node, obstacles.get(guest.uid) ?? 'migrate'])
  return [
    ...inColumns([['VM', 'NODE', 'PLAN'], ...rows]),
    '',
    `${guests.length - obstacles.size} of ${guests.length} VMs can leave ${where}.`,
  ]
}

/** Plans again after the cordon and after each round, because a VM may have started on the nodes meanwhile. */
async function empty(run: MigrationRun, nodes: ReadonlySet<string>): Promise<readonly Result[]> {
  const { client, roomLabel } = run
  const results: Result[] = []
  const tried = new Set<string>()
  for (;;) {
    const { site, guests, obstacles } = planOf(await readSite(client, roomLabel), nodes, tried)
    if (guests.length === 0) return results
    for (const guest of guests) {
      tried.add(guest.uid)
      const obstacle = obstacles.get(guest.uid)
      const room = site.hosts.find(({ name }) => name === guest.node)?.room ?? ''
      if (obstacle !== undefined) results.push(resultFor(guest, 'left', `left: ${obstacle}`))
      else if (room !== '' && guest.notedHome === '' && preferredRoom(guest, site) === undefined) await noteHome(client, guest, room)
    }
    const moves = guests
      .filter(({ uid }) => !obstacles.has(uid))
      .map((guest) => ({ guest, isDestination: (node: string) => !nodes.has(node) }))
    results.push(...(await migrateAll(run, moves)))
  }
}

function nextSteps({ room, node }: Evacuation, exitCode: number, left: number): readonly string[] {
  if (exitCode !== 0)
    return [
      'Some VMs have not moved, and keep running where they are. To continue, run this command again.',
      'To undo it: roomfence rebalance --apply',
    ]
  return [
    left === 0 ? 'No VM is left on these nodes.' : `VMs left on these nodes: ${left}. A maintenance or a reboot stops them.`,
    `Next: kubectl roomfence maintenance ${flagsOf({ room, node })}`,
    ...(room.length === 0 && node.length === 1 ? [`Or, for a reboot: kubectl roomfence check-reboot ${node.join()} --wait`] : []),
    'Afterwards: roomfence rebalance --apply',
  ]
}

/** @returns the exit code */
export async function evacuate(run: MigrationRun, evacuation: Evacuation): Promise<number> {
  const { client, roomLabel, print } = run
  const site = await readSite(client, roomLabel)
  const nodes = namedNodes(site, evacuation)
  const plan = planOf(site, nodes)
  for (const line of planLines(plan, nodes)) print(line)
  if (plan.obstacles.size > 0 && evacuation.leaveUnmovable !== true) {
    print('Nothing was changed. Stop the other VMs or remove their obstacles, or add --leave-unmovable to migrate the rest.')
    return 1
  }
  if (evacuation.dryRun === true) {
    print('Nothing was changed (--dry-run).')
    return 0
  }
  for (const node of nodes) await setCordon(run, node, true)
  const results = await empty(run, nodes)
  const left = results.filter(({ kind }) => kind === 'left').length
  const exitCode = left > 0 && evacuation.leaveUnmovable !== true ? 1 : migrationExitCode(results)
  for (const line of [...resultTable(results), ...nextSteps(evacuation, exitCode, left)]) print(line)
  return exitCode
}

// Names the VMs that `roomfence maintenance` would kill.

export interface Named {
  readonly room: readonly string[]
  readonly node: readonly string[]
}

/** As they are typed, for the next command. */
const flagsOf = (named: Named): string =>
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
