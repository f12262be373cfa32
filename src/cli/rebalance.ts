/** The output of `roomfence rebalance --plan`: a table, or migrations for `kubectl create`. Pure. */
import type { AwayVm, Homecoming } from '../agent/queries/rebalance.ts'
import { inColumns } from './columns.ts'

const canGo = ({ waitsFor }: AwayVm): boolean => waitsFor === ''

export function rebalanceText({ vms }: Homecoming): string {
  if (vms.length === 0) return 'Every VM runs in the room in which it was before the last fence.\n'
  const rows = vms.map(({ namespace, name, runsOn, home, waitsFor }) => [`${namespace}/${name}`, runsOn, home, waitsFor || 'nothing'])
  return [
    ...inColumns([['VM', 'RUNS ON', 'HOME', 'WAITS FOR'], ...rows]),
    '',
    `${vms.filter(canGo).length} of ${vms.length} can go home now. roomfence starts no migration. To start all that can:`,
    '  roomfence rebalance --plan -o yaml | kubectl create -f -',
    '',
  ].join('\n')
}

/** The migration objects for the VMs that can move now. */
export const migrationsOf = ({ vms, hostnames }: Homecoming): object => ({
  apiVersion: 'v1',
  kind: 'List',
  items: vms.filter(canGo).map(({ namespace, name, home }) => ({
    apiVersion: 'kubevirt.io/v1',
    kind: 'VirtualMachineInstanceMigration',
    metadata: { generateName: 'roomfence-home-', namespace },
    spec: { vmiName: name, addedNodeSelector: { 'kubernetes.io/hostname': hostnames?.[home] || home } },
  })),
})
