/** `roomfence rebalance --apply`: undoes an evacuation, and migrates VMs home (docs/operations.md, "Bring a room back"). */
import { setTimeout as sleep } from 'node:timers/promises'
import { readFences } from '../../../domain/failover/fence/fence-object.ts'
import { fullName } from '../../../domain/failover/fence/names.ts'
import { readSite } from '../../../domain/migration/cluster.ts'
import { type AwayVm, type Homecoming, type MemberStatus, planHomecoming, whyNotBack } from '../../../domain/migration/home.ts'
import { migrationManifest, type Move } from '../../../domain/migration/progress.ts'
import { inColumns } from '../../../report/conditions/columns.ts'
import { migrateAll, migrationExitCode, type MigrationRun, noteHome, resultFor, resultTable, setCordon } from './migrate.ts'

/** Only an agent knows whose replicas are in sync. */
type ReadMembers = () => Promise<readonly MemberStatus[]>

/** Each look reads all pods, so it is repeated less often than that at a migration. */
const SLOWER = 3

async function planNow({ client, roomLabel }: MigrationRun, members: readonly MemberStatus[]) {
  const [site, fences] = await Promise.all([readSite(client, roomLabel), readFences(client, {})])
  return { site, ...planHomecoming({ site, fences, members }) }
}

async function planWhenBack(run: MigrationRun, readMembers: ReadMembers) {
  let shown = ''
  for (;;) {
    const members = await readMembers()
    const plan = await planNow(run, members)
    if (plan.awaited.length === 0 || performance.now() >= run.untilMs) return { members, ...plan }
    const text = plan.awaited.map(whyNotBack).join('; ')
    if (text !== shown) run.print(`waiting: ${text} (kubectl roomfence status shows why)`)
    shown = text
    await sleep(SLOWER * run.lookEveryMs)
  }
}

/** @returns the exit code */
export async function rebalance(run: MigrationRun, readMembers: ReadMembers): Promise<number> {
  const { client, roomLabel, print } = run
  const { site, members, vms, uncordon, awaited } = await planWhenBack(run, readMembers)
  for (const { name } of uncordon) await setCordon(run, name, false)
  const homes = new Map(vms.filter(canGo).map((vm) => [fullName(vm), vm.home]))
  const moves = site.guests.flatMap((guest): Move[] => {
    const home = homes.get(fullName(guest))
    const isDestination = (node: string): boolean => site.hosts.some(({ name, room }) => name === node && room === home)
    return home === undefined ? [] : [{ guest, isDestination, nodeSelector: { [roomLabel]: home } }]
  })
  const left = vms.filter((vm) => !canGo(vm)).map((vm) => resultFor({ ...vm, node: vm.runsOn }, 'left', `not moved: ${vm.waitsFor}`))
  const results = [...(await migrateAll(run, moves)), ...left]
  const after = await planNow(run, members)
  for (const guest of after.settled) await noteHome(client, guest, undefined)
  for (const line of resultTable(results)) print(line)
  for (const { name, cordon } of after.site.hosts) {
    const why = members.flatMap((member) => (member.node === name ? (whyNotBack(member) ?? []) : []))
    if (cordon !== 'none') print(`node ${name} stays cordoned: ${cordon === 'other' ? 'evacuate did not cordon it' : why.join()}`)
  }
  const away = after.vms.length
  print(
    away === 0 ? 'Every VM runs in its home room.' : `VMs that keep running away from home: ${away}. To try again, repeat this command.`,
  )
  return migrationExitCode(results) || (awaited.length > 0 ? 3 : Math.min(left.length, 1))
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
