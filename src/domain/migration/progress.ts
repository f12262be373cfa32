/** The next step of one VM's live migration, from what KubeVirt shows now. Pure. */
import { listAt, textAt } from '../../lib/kubernetes/reading.ts'
import type { VmInstance } from './cluster.ts'

export interface Migration {
  readonly namespace: string
  /** The name of the instance. */
  readonly name: string
  readonly uid: string
  readonly phase: string
  /** Why it failed or does not advance, if KubeVirt says so. */
  readonly trouble: string
}

/** Every condition of a migration names something that holds it up. */
function reasonOf(condition: unknown): readonly string[] {
  const type = textAt(condition, 'type')
  if (textAt(condition, 'status') === 'False') return []
  if (type === 'migrationRejectedByResourceQuota') return ['a ResourceQuota has no room for its target pod']
  return [textAt(condition, 'message') || textAt(condition, 'reason') || type]
}

export function migrationOf(object: unknown): Migration {
  const reasons = listAt(object, 'status', 'conditions').flatMap(reasonOf)
  return {
    namespace: textAt(object, 'metadata', 'namespace'),
    name: textAt(object, 'spec', 'vmiName'),
    uid: textAt(object, 'metadata', 'uid'),
    phase: textAt(object, 'status', 'phase') || 'Pending',
    trouble: textAt(object, 'status', 'migrationState', 'failureReason') || reasons.join('; '),
  }
}

export interface Move {
  readonly guest: VmInstance
  readonly isDestination: (node: string) => boolean
  /** Added to the selector of its target pod. */
  readonly nodeSelector?: Readonly<Record<string, string>>
}

export interface MigrationAttempt {
  /** The migration that this command created. */
  readonly uid?: string
  /** Why the API server refused to create one. */
  readonly refusal?: string
  /** The last trouble that was seen. KubeVirt deletes a target pod that finds no node, and with it the scheduler's message. */
  readonly trouble?: string
}

export type Progress =
  | { readonly kind: 'start' }
  | { readonly kind: 'waiting'; readonly text: string; readonly trouble: string }
  | { readonly kind: 'moved' | 'gone' | 'stuck' | 'failed'; readonly text: string }

/** How long a VM may take from one phase of its start to the next. */
const START_TIMEOUT_MS = 120_000
export const STUCK_TEXT = 'it does not run: it has been starting for over 2 min'

/** No guest runs in such a VM, so nothing is lost when its node is rebooted. A clock that is far off must not prolong the wait. */
export const isStuck = ({ startingSinceMs }: VmInstance, wallMs: number): boolean =>
  startingSinceMs !== undefined && Math.abs(wallMs - startingSinceMs) > START_TIMEOUT_MS

interface Seen {
  readonly instance: VmInstance | undefined
  /** Those of this VM. */
  readonly migrations: readonly Migration[]
  readonly wallMs: number
}

/** A migration in progress is followed whoever created it, so an interrupted command can continue. */
export function progressOf(move: Move, attempt: MigrationAttempt, { instance, migrations, wallMs }: Seen): Progress {
  if (instance?.uid !== move.guest.uid) return { kind: 'gone', text: 'it stopped or restarted meanwhile' }
  const active = migrations.find(({ phase }) => phase !== 'Succeeded' && phase !== 'Failed')
  if (active) return { kind: 'waiting', text: `migration ${active.phase}`, trouble: active.trouble }
  if (isStuck(instance, wallMs)) return { kind: 'stuck', text: STUCK_TEXT }
  if (instance.startingSinceMs !== undefined) return { kind: 'waiting', text: 'it is still starting', trouble: '' }
  if (!instance.isRunning) return { kind: 'failed', text: 'KubeVirt does not know whether it runs' }
  if (move.isDestination(instance.node)) return { kind: 'moved', text: 'migrated' }
  if (attempt.refusal !== undefined) return { kind: 'failed', text: `refused: ${attempt.refusal}` }
  if (attempt.uid === undefined) return { kind: 'start' }
  const own = migrations.find(({ uid }) => uid === attempt.uid)
  if (!own) return { kind: 'failed', text: 'its migration was cancelled' }
  if (own.phase === 'Succeeded') return { kind: 'failed', text: `KubeVirt moved it to ${instance.node} instead` }
  const reason = own.trouble || attempt.trouble || `see kubectl -n ${instance.namespace} describe vmim`
  return { kind: 'failed', text: `migration failed: ${reason}` }
}

export const migrationManifest = (
  { namespace, name }: Pick<VmInstance, 'namespace' | 'name'>,
  addedNodeSelector: Move['nodeSelector'],
): object => ({
  apiVersion: 'kubevirt.io/v1',
  kind: 'VirtualMachineInstanceMigration',
  metadata: { generateName: addedNodeSelector ? 'roomfence-home-' : 'roomfence-evacuate-', namespace },
  spec: { vmiName: name, ...(addedNodeSelector && { addedNodeSelector }) },
})
