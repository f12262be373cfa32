/** Whether a node may come back: the checks of an un-fence, each with its reason and what to do (docs/protocol/operator.md). Pure. */
import type { NodeId } from '../../consensus/protocol/ids.ts'
import { memberOf } from '../../consensus/protocol/membership.ts'
import { firstNames } from '../../consensus/protocol/reasons.ts'
import type { State } from '../../consensus/protocol/state.ts'
import { entriesFor, type StorageEntry } from '../../consensus/wire/storage-report.ts'
import type { RecordedFlapping } from '../failover/fence/fence.ts'
import { flappingNote } from './flapping.ts'

/** What the node's own agent says in its present incarnation. */
export interface AgentReport {
  /** The epoch under which it killed its workloads. A pause does not count. */
  readonly killedUnderEpoch: number | undefined
  /** Undefined if it sent no report, which does not mean that it has no resources. */
  readonly resources:
    | readonly {
        readonly name: string
        readonly isPrimary: boolean
        /** No survivor that has a replica of it is connected. */
        readonly isApart: boolean
      }[]
    | undefined
}

export interface UnfenceFacts {
  readonly node: NodeId
  readonly isThere: boolean
  readonly isReady: boolean
  /** The kubelet was seen renewing its Lease, so the Node's status is current. */
  readonly isFresh: boolean
  readonly lastFence: number
  readonly report: AgentReport | undefined
  /** Pods from before the fence that should be gone. Blocked and opted-out pods do not count. */
  readonly oldPods: readonly string[]
  readonly volumeAttachments: readonly string[]
  /** Medik8s' taints. It continues its remediation after the node returns, and then evicts every pod. */
  readonly remediation: readonly string[]
  /** It was fenced and un-fenced not long before, and its back-off is not over yet. */
  readonly flapping: RecordedFlapping | undefined
}

export type UnfenceCheck = 'exists' | 'ready' | 'killed' | 'old-pods' | 'volume-attachments' | 'storage' | 'remediation' | 'flapping'

export interface FailedCheck {
  readonly node: NodeId
  readonly check: UnfenceCheck
  readonly reason: string
  readonly nextStep: string
}

export interface UnfenceVerdict {
  readonly isAllowed: boolean
  readonly rejectedBy: readonly FailedCheck[]
  /** Checks that failed and that `force` overrode: recorded. */
  readonly overridden: readonly FailedCheck[]
}

/** `force` overrides every check except the kill of the old workloads. */
export function checkUnfence(facts: readonly UnfenceFacts[], isForced: boolean): UnfenceVerdict {
  const failed = facts.flatMap(failedChecks)
  const rejectedBy = failed.filter((check) => !isForced || check.check === 'killed')
  return { isAllowed: rejectedBy.length === 0, rejectedBy, overridden: failed.filter((check) => !rejectedBy.includes(check)) }
}

function failedChecks(facts: UnfenceFacts): readonly FailedCheck[] {
  const { node, report } = facts
  const failed: FailedCheck[] = []
  const fail = (check: UnfenceCheck, reason: string, nextStep: string): void => {
    failed.push({ node, check, reason, nextStep })
  }
  if (!facts.isThere)
    fail('exists', 'its Node object does not exist', 'start its kubelet, or put the node in maintenance if it will not return')
  else if (!facts.isReady) fail('ready', 'it is not Ready', 'wait for its kubelet, or check the node conditions')
  else if (!facts.isFresh)
    fail('ready', 'its kubelet has not renewed its Lease during the check, so its Ready condition may be stale', 'check its kubelet')
  const killed = killProblem(facts)
  if (killed !== undefined)
    fail('killed', killed, 'start its agent, which kills the remaining workloads and reports it, also after a reboot')
  if (facts.oldPods.length > 0)
    fail(
      'old-pods',
      `it still has ${firstNames(facts.oldPods)} from before the fence`,
      'wait until they are cleared, or read the reason in the Fence object',
    )
  if (facts.volumeAttachments.length > 0) {
    fail(
      'volume-attachments',
      `${firstNames(facts.volumeAttachments)} still attached to it`,
      'wait for the attach-detach controller and the CSI attacher',
    )
  }
  const apart = report?.resources?.filter(({ isApart }) => isApart) ?? []
  if (apart.length > 0)
    fail(
      'storage',
      `DRBD ${firstNames(apart.map(({ name }) => name))} not connected to the survivors, so its replicas may be stale`,
      'if roomfence volumes does not list them for the node, wait for its LINSTOR satellite or read its log; otherwise repair the storage network, or see docs/integrations/linstor.md, "Fenced and returning nodes". If LINSTOR has evicted the node, roomfence check --pre prints the command that restores it',
    )
  const storage = storageProblem(report)
  if (storage !== undefined) fail('storage', storage, 'see roomfence volumes')
  if (facts.remediation.length > 0)
    fail(
      'remediation',
      `Medik8s is remediating it (taint ${firstNames(facts.remediation)}), and will evict everything that runs there`,
      'wait until Medik8s removes that taint: kubectl get selfnoderemediations -A',
    )
  const { flapping } = facts
  if (flapping !== undefined)
    fail('flapping', flappingNote(flapping), 'find out why it was lost again; the request is accepted then, or at once with "force"')
  return failed
}

/**
 * Only the node's own report of its kill counts. A new boot id does not: the recorded boot may be older than the one that was fenced
 * (docs/protocol/proofs.md).
 */
function killProblem({ report, lastFence }: UnfenceFacts): string | undefined {
  if (report === undefined) return 'its agent does not report, so it is unknown whether its workloads were killed'
  const { killedUnderEpoch } = report
  if (killedUnderEpoch === undefined) return `its agent has not killed its workloads for fence-${lastFence}`
  return killedUnderEpoch >= lastFence ? undefined : `its agent last killed its workloads before fence-${lastFence}`
}

function storageProblem(report: AgentReport | undefined): string | undefined {
  if (report?.resources === undefined) return 'its agent does not report the state of its DRBD resources'
  const primary = report.resources.filter(({ isPrimary }) => isPrimary)
  return primary.length === 0 ? undefined : `DRBD ${firstNames(primary.map(({ name }) => `${name} (Primary)`))} not Secondary`
}

// Summarizes a node's current statements for the checks of an un-fence. Pure.

/** Whether no surviving replica is connected. */
const isApart = (ends: readonly StorageEntry[]): boolean =>
  ends.some(({ isConnected }) => !isConnected) &&
  !ends.some(({ isConnected, isOwnUpToDate, isPeerUpToDate }) => isConnected && (isPeerUpToDate || !isOwnUpToDate))

/** Undefined unless the node is heard in its present incarnation. @param reported a node's storage report in the present epoch, if any */
export function agentReport(
  state: State,
  reported: (node: NodeId) => readonly StorageEntry[] | undefined,
  node: NodeId,
  nowMs: number,
): AgentReport | undefined {
  const { membership } = state.durable
  const contact = state.process.contacts.get(node)
  if (!membership || !contact?.statement || contact.incarnation !== memberOf(membership, node)?.incarnation) return undefined
  if (nowMs - contact.heardAtMs > state.timings.detectMs) return undefined
  const { killedEpoch } = contact.statement
  // A replica must meet the survivors that may have newer data. If there is none, its verdict decides after the un-fence whether it is used.
  const mayHaveData = ({ resource, peer, verdict }: StorageEntry): boolean => {
    // A peer that is no member may be a survivor under another name.
    const standing = memberOf(membership, peer as NodeId)?.standing
    if (peer === '' || standing === 'fenced' || verdict?.isPeerClient === true) return false
    const entries = reported(peer as NodeId)
    const [end] = entriesFor(entries, resource)
    // A node that does not vote yet may not show all of its volumes.
    return end === undefined ? entries === undefined || standing !== 'voting' : hasDisk(end)
  }
  const entries = reported(node)
  const resources =
    entries &&
    [...Map.groupBy(entries, ({ resource }) => resource)].map(([name, ends]) => ({
      name,
      isPrimary: ends.some(({ isPrimary }) => isPrimary),
      isApart: isApart(ends.filter((end) => hasDisk(end) && mayHaveData(end))),
    }))
  return { killedUnderEpoch: killedEpoch >= 0 ? killedEpoch : undefined, resources }
}

const hasDisk = ({ isClient, isDetached }: StorageEntry): boolean => !isClient && isDetached !== true
