/** `roomfence rebalance --apply`: undoes an evacuation, and migrates VMs home (docs/operations.md, "Bring a room back"). */
import { setTimeout as sleep } from 'node:timers/promises'
import { readFences } from '../../../domain/failover/fence/fence-object.ts'
import { fullName } from '../../../domain/failover/fence/names.ts'
import { readSite, roomOfNode } from '../../../domain/migration/cluster.ts'
import { type AwayVm, type Homecoming, type MemberStatus, planHomecoming, whyNotBack } from '../../../domain/migration/home.ts'
import { migrationManifest, type Move } from '../../../domain/migration/progress.ts'
import { inColumns } from '../../../report/conditions/columns.ts'
import { Migrations } from './migrate.ts'
import { noteWarning, writeHomeNotes } from './home-notes.ts'
import { setCordon } from './cordons.ts'
import { type MigrationRun, type ReadMembers, requireRights, retry, withRetriedReads } from './workstation.ts'

/** Each look reads all pods, so it is repeated less often than that at a migration. */
const SLOWER = 3

async function planNow({ client, roomLabel }: MigrationRun, members: readonly MemberStatus[]) {
  const [site, fences] = await Promise.all([readSite(client, roomLabel), readFences(client, {})])
  return { site, ...planHomecoming({ site, fences, members }) }
}

/** If every node is back, only virt-handler is awaited. */
const hintFor = (members: readonly MemberStatus[]): string =>
  members.some((member) => whyNotBack(member) !== undefined)
    ? 'kubectl roomfence status shows why'
    : 'kubectl get pods -A -l kubevirt.io=virt-handler -o wide shows why'

async function planWhenBack(run: MigrationRun, readMembers: ReadMembers) {
  let shown = ''
  for (;;) {
    const members = await retry(run, readMembers)
    const plan = await planNow(run, members)
    if (plan.awaited.length === 0 || performance.now() >= run.untilMs) return { members, ...plan }
    const text = plan.awaited.join('; ')
    if (text !== shown) run.print(`waiting: ${text} (${hintFor(members)})`)
    shown = text
    await sleep(SLOWER * run.lookEveryMs)
  }
}

type Plan = Awaited<ReturnType<typeof planNow>>

function movesOf({ site, vms }: Plan): readonly Move[] {
  const homes = new Map(vms.filter(canGo).map((vm) => [fullName(vm), vm.home]))
  return site.guests.flatMap((guest): Move[] => {
    const home = homes.get(fullName(guest))
    const isDestination = (node: string): boolean => roomOfNode(site, node) === home
    return home === undefined ? [] : [{ guest, isDestination, nodeSelector: { [site.roomLabel]: home } }]
  })
}

function closingLines({ site, vms }: Plan, members: readonly MemberStatus[]): readonly string[] {
  const cordons = site.nodes.flatMap(({ name, cordon }) => {
    const why = members.flatMap((member) => (member.node === name ? (whyNotBack(member) ?? []) : []))
    return cordon === 'none' ? [] : [`node ${name} stays cordoned: ${cordon === 'other' ? 'evacuate did not cordon it' : why.join()}`]
  })
  const away = `VMs that keep running away from home: ${vms.length}. To try again, repeat this command.`
  return [...cordons, vms.length === 0 ? 'Every VM runs in its home room.' : away]
}

/** Rejects only before it has changed anything. @returns the exit code */
export async function rebalance(given: MigrationRun, readMembers: ReadMembers): Promise<number> {
  const run = withRetriedReads(given)
  const { members, ...plan } = await planWhenBack(run, readMembers)
  const moves = movesOf(plan)
  const nodes = plan.uncordon.map(({ name }) => name)
  await requireRights(run, { nodes, namespaces: moves.map(({ guest }) => guest.namespace) })
  const migrations = new Migrations(run)
  for (const { guest } of moves) migrations.record(guest, 'start', 'not started')
  const left = plan.vms.filter((vm) => !canGo(vm))
  for (const vm of left) migrations.record({ ...vm, nodeName: vm.runsOn }, 'left', `not moved: ${vm.waitsFor}`)
  let closing: readonly string[] = ['VMs that have not moved keep running where they are. To continue, run this command again.']
  let away = left.length
  await migrations.attempt(async () => {
    for (const node of nodes) await setCordon(run, node, false)
    await migrations.migrate(moves)
    const after = await planNow(run, members)
    away = after.vms.length
    const unwritten = await writeHomeNotes(
      run,
      after.settled.map((guest) => ({ guest, room: undefined })),
    )
    closing = [...unwritten.map(noteWarning), ...closingLines(after, members)]
  })
  for (const line of [...migrations.report(), ...closing]) run.print(line)
  return migrations.exitCode || (plan.awaited.length > 0 ? 3 : Math.min(away, 1))
}

// The output of `roomfence rebalance --plan`: a table, or migrations for `kubectl create`. Pure.

const canGo = ({ waitsFor }: AwayVm): boolean => waitsFor === ''

export function rebalanceText({ vms }: Homecoming): string {
  if (vms.length === 0) return 'Every VM runs in its home room.\n'
  const rows = vms.map((vm) => [fullName(vm), vm.runsOn, vm.home, vm.waitsFor || 'nothing'])
  return [
    ...inColumns([['VM', 'RUNS ON', 'HOME', 'WAITS FOR'], ...rows]),
    '',
    `${vms.filter(canGo).length} of ${vms.length} can go home now.${vms.some(canGo) ? ' To migrate them, run this on a workstation: roomfence rebalance --apply' : ''}`,
    '',
  ].join('\n')
}

/** The migration objects for the VMs that can move now. */
export const migrationsOf = ({ vms, roomLabel }: Homecoming): object => ({
  apiVersion: 'v1',
  kind: 'List',
  items: vms.filter(canGo).map((vm) => migrationManifest(vm, { [roomLabel]: vm.home })),
})
