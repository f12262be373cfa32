/** `roomfence rebalance --apply`: undoes an evacuation, and migrates VMs home (docs/operations.md, "Bring a room back"). */
import { setTimeout as sleep } from 'node:timers/promises'
import { readFences } from '../../failover/fence/fence-object.ts'
import { fullName } from '../../failover/fence/names.ts'
import { readSite } from '../../migration/cluster.ts'
import { planHomecoming, type MemberStatus, whyNotBack } from '../../migration/home.ts'
import type { Move } from '../../migration/progress.ts'
import { setCordon } from './cordon.ts'
import { migrationExitCode, migrateAll, noteHome, resultFor, resultTable, type MigrationRun } from './migrate.ts'
import { canGo } from './rebalance-plan.ts'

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
