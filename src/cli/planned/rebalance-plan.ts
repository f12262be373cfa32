/** The output of `roomfence rebalance --plan`: a table, or migrations for `kubectl create`. Pure. */
import { fullName } from '../../failover/fence/names.ts'
import type { AwayVm, Homecoming } from '../../migration/home.ts'
import { migrationManifest } from '../../migration/progress.ts'
import { inColumns } from '../../conditions/columns.ts'

export const canGo = ({ waitsFor }: AwayVm): boolean => waitsFor === ''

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
