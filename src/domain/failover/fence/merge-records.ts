/** Merges two agents' records of one fence. Pure. */
import { type FenceStatus, isSettled, type RecordedLease, type VmRecord } from './fence.ts'
import { fullName } from './names.ts'

/** `stored`: the first record wins. `settled`: a final state wins. `set`: a value from either side is kept. */
const MERGE_RULES: Readonly<Record<keyof VmRecord, 'stored' | 'settled' | 'set'>> = {
  kind: 'stored',
  namespace: 'stored',
  name: 'stored',
  uid: 'stored',
  node: 'stored',
  priority: 'stored',
  runStrategy: 'stored',
  phaseBefore: 'stored',
  endedAt: 'stored',
  set: 'stored',
  state: 'settled',
  reason: 'settled',
  newNode: 'settled',
  replacedBy: 'settled',
  at: 'settled',
  proof: 'set',
  startAsked: 'set',
  outcome: 'set',
}

function mergeRecords(stored: VmRecord, ours: VmRecord): VmRecord {
  const hasSettled = isSettled(ours.state) && !isSettled(stored.state)
  const isOurs = (field: keyof VmRecord): boolean =>
    ours[field] !== undefined && { stored: false, settled: hasSettled, set: !stored[field] }[MERGE_RULES[field]]
  return { ...stored, ...Object.fromEntries(Object.entries(ours).filter(([field]) => isOurs(field as keyof VmRecord))) }
}

export function mergeStatus(remote: FenceStatus, local: FenceStatus): FenceStatus {
  const workloads = new Map(remote.workloads.map((stored) => [stored.uid, stored]))
  for (const ours of local.workloads) workloads.set(ours.uid, mergeRecords(workloads.get(ours.uid) ?? ours, ours))
  const leaseKey = (lease: RecordedLease): string => `${fullName(lease)} ${lease.holder}`
  const leases = new Map([...local.leases, ...remote.leases].map((lease) => [leaseKey(lease), lease]))
  for (const lease of local.leases) if (lease.released) leases.set(leaseKey(lease), lease)
  return {
    ...remote,
    longhorn: remote.longhorn ?? local.longhorn,
    workloads: [...workloads.values()],
    leases: [...leases.values()],
    unfenced: [...remote.unfenced, ...local.unfenced.filter(({ node }) => !remote.unfenced.some((other) => other.node === node))],
    nodes: remote.nodes.length > 0 ? remote.nodes : local.nodes,
    startedAt: remote.startedAt === '' ? local.startedAt : remote.startedAt,
  }
}
