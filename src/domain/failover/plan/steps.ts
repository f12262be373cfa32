/** The steps a plan is made of: plain data, each with the reason why it may be done. */
import type { Taint } from '../../../lib/kubernetes/node.ts'
import type { PodView, Toleration } from '../../../lib/kubernetes/pod.ts'
import type { RecordedLease, VmRecord } from '../fence/fence.ts'
import type { Proof } from '../fence/proofs.ts'
import type { VmAction } from './vm.ts'

interface StepBase {
  /** The same step of the next plan has the same key. */
  readonly key: string
  readonly why: string
  /** The key of a step that, where it is part of the same round, must have succeeded first. */
  readonly needs?: string
}

export type Step = StepBase &
  (
    | {
        readonly kind: 'taint'
        readonly node: string
        readonly taint: Taint
        /** If set, the taint applies only while the node is in this boot. */
        readonly bootId?: string | undefined
      }
    /** Only reads the Node. */
    | { readonly kind: 'same-boot'; readonly node: string; readonly bootId: string }
    /** Removes our out-of-service taint. */
    | { readonly kind: 'back-in-service'; readonly node: string }
    /** Excludes the node from Medik8s. */
    | { readonly kind: 'exclude'; readonly node: string }
    | { readonly kind: 'tolerate'; readonly pod: PodView; readonly tolerations: readonly Toleration[] }
    /** With `resourceVersion`, only if the Lease has not changed since. */
    | { readonly kind: 'release-lease'; readonly lease: RecordedLease; readonly resourceVersion?: string }
    /** Removes these entries from the Node's `status.volumesInUse`. */
    | { readonly kind: 'release-volumes'; readonly node: string; readonly volumes: readonly string[] }
    | { readonly kind: 'fail-pod'; readonly pod: PodView }
    | {
        readonly kind: 'delete-pod'
        readonly pod: PodView
        readonly proof: Proof['kind'] | 'none'
        readonly vm: string | undefined
        readonly isGraceful?: true
      }
    | { readonly kind: 'vm'; readonly workload: VmRecord; readonly action: VmAction }
  )

/** A pod that cannot be marked as failed is not deleted either. */
export const isDelete = (step: Step): step is Extract<Step, { readonly kind: 'delete-pod' | 'fail-pod' }> =>
  step.kind === 'delete-pod' || step.kind === 'fail-pod'

export interface Stage {
  readonly name: string
  readonly isBarrier: boolean
  readonly steps: readonly Step[]
}
