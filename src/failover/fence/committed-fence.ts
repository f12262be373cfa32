/** What the failover is given: which nodes a committed fence names, and why (docs/protocol/execution.md). */
import type { FenceEvidence } from './fence.ts'
import type { ClusterId, Epoch, NodeId, Room } from '../../protocol/ids.ts'

export interface CommittedFence {
  /** Name of the Fence object, DNS-1123: `fence-7`. */
  readonly id: string
  readonly epoch: Epoch
  readonly clusterId: ClusterId
  readonly nodes: readonly NodeId[]
  readonly rooms: readonly Room[]
  /** The nodes that consented to the fence. */
  readonly consented?: readonly NodeId[]
  readonly reason: string
  /** Absent if the agent has restarted since. */
  readonly evidence?: FenceEvidence
  readonly carriedOutBy: NodeId
  /** Decide and record, touch nothing. */
  readonly isDryRun: boolean
}
