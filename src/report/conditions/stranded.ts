/** The VMs that a loss has left without a current replica. The failover finds that out only after the proof, which can take a minute. Pure. */
import { nodeId } from '../../consensus/protocol/ids.ts'
import { entriesFor, isCurrentReplica } from '../../consensus/wire/storage-report.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import type { Site, SiteFacts } from './site.ts'

/** @returns `namespace/name` of each. Empty until every node that is left has reported. */
export function strandedVms({ inventory, reported }: SiteFacts, { rooms, vms = [] }: Site): readonly string[] {
  const left = rooms.flatMap(({ nodes }) => nodes).filter(({ state }) => !['silent', 'fenced', 'maintenance'].includes(state))
  const reports = left.map(({ node }) => reported?.(nodeId(node)))
  if (!inventory || reports.includes(undefined)) return []
  const isStranded = (claim: string): boolean => {
    const resource = inventory.resources.get(claim) ?? ''
    return inventory.drbdResources.has(resource) && !reports.some((entries) => entriesFor(entries, resource).some(isCurrentReplica))
  }
  return vms
    .filter(({ state }) => state === 'starting' || state === 'unknown' || state === 'frozen')
    .filter((vm) => inventory.instances.get(fullName(vm))?.claims.some((claim) => isStranded(`${vm.namespace}/${claim}`)))
    .map(fullName)
}
