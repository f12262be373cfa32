/** What differs between the embedded cluster and a real control plane. */
import type { FailoverConfig } from '../../../../src/domain/failover/plan/config.ts'
import type { ControlPlane } from '../../../e2e/cluster/control-plane/start.ts'
import type { FakeNodes } from '../../../e2e/cluster/nodes/fake-nodes.ts'
import type { Access } from '../../../support/api-client.ts'
import type { FailoverBed } from '../../../support/failover-bed.ts'

export type BackendName = 'embedded' | 'real'

/** A cluster of a kind that suites cannot share: it is started for one suite. */
export type ClusterKind = 'without-kubevirt'

/** The rooms of both backends, with two nodes each. Tests lose `room-b`, or one node of it. */
export const SURVIVING_ROOM = 'room-a'
export const LOST_ROOM = 'room-b'

export interface BackendNode {
  readonly name: string
  readonly room: string
}

export interface Backend {
  readonly name: BackendName
  readonly kind: ClusterKind | undefined
  /** The API server, as a member of system:masters. */
  readonly access: Access
  readonly nodes: readonly BackendNode[]
  /** Timings that suit this backend's speed. */
  readonly config: FailoverConfig
  /** The interval at which `until` polls. */
  readonly pollMs: number
  /**
   * How long after a power loss Kubernetes itself has deleted every pod of the dead nodes that does not tolerate it: NotReady, then one node after the
   * other is tainted, then the pods' toleration of it runs out.
   */
  readonly evictedAfterMs: number
  /** A token of ServiceAccount `roomfence/<name>`, which need not exist. */
  tokenOf(serviceAccount: string): Promise<string>
  /** All at one moment. */
  power(nodes: readonly string[], to: 'on' | 'off'): Promise<void>
  bootId(node: string): string
  /** The embedded backend's inside, for faults: `undefined` in the real one. */
  readonly embedded?: FailoverBed
  /** The real one's programs and fake nodes. */
  readonly real?: { readonly controlPlane: ControlPlane; readonly fakeNodes: FakeNodes }
  close(): Promise<void>
}
