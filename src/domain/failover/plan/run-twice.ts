/** Virtual machines that others started elsewhere before anything proved that their node has stopped: they may run twice. Pure. */
import type { VmRecord } from '../fence/fence.ts'
import { fullName } from '../fence/names.ts'
import { writePathOf } from './write-path.ts'
import type { PlanInput } from './plan-input.ts'
import { volumesByClaim } from './snapshot.ts'

/** Someone force-deleted its pod or Node. The danger ends when a proof holds. */
export function mayRunTwice({ committed, snapshot, proofs, config }: PlanInput, workload: VmRecord): boolean {
  const node = committed.nodes.find((one) => one === workload.node)
  if (node === undefined || workload.proof !== '' || proofs.node(node).isProved) return false
  const claims = snapshot.vmis.get(fullName(workload))?.claims ?? []
  const byClaim = volumesByClaim(snapshot)
  const ofClaims = claims.map((claim) => byClaim.get(`${workload.namespace}/${claim}`) ?? [])
  const paths = ofClaims.flat().map((volume) => writePathOf(volume, config))
  const handles = paths.flatMap((path) => (path.kind === 'drbd' ? [path.name.handle] : []))
  const isDrbd = ofClaims.every(({ length }) => length > 0) && handles.length === paths.length
  return !isDrbd || handles.length === 0 || !proofs.workload(node, handles).isProved
}

export const runsTwice = (workload: VmRecord, newNode: string): VmRecord => ({
  ...workload,
  state: 'moved',
  newNode,
  reason: `another controller started it on ${newNode} before ${workload.node} was known to have stopped: it may run twice`,
})
