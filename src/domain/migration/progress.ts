/** The next step of one VM's live migration, from what KubeVirt shows now. Pure. */
import type { MigratableView, MigrationView } from '../../lib/kubernetes/kubevirt.ts'

export interface Move {
  readonly guest: MigratableView
  readonly isDestination: (node: string) => boolean
  /** Added to the selector of its target pod. */
  readonly nodeSelector?: Readonly<Record<string, string>>
}

export interface MigrationAttempt {
  /** The migration that this command created. */
  readonly uid?: string
  /** Why the API server refused to create one. */
  readonly refusal?: string
  /** The last problem that was seen. KubeVirt deletes a target pod that finds no node, and with it the scheduler's message. */
  readonly problem?: string
}

export type Progress =
  | { readonly kind: 'start' }
  | { readonly kind: 'waiting'; readonly text: string; readonly problem: string }
  | { readonly kind: 'moved' | 'gone' | 'stuck' | 'failed'; readonly text: string }

/** How long a VM may take from one phase of its start to the next. */
const START_TIMEOUT_MS = 120_000
export const STUCK_TEXT = 'it does not run: it has been starting for over 2 min'

/** No guest runs in such a VM, so nothing is lost when its node is rebooted. A clock that is far off must not prolong the wait. */
export const isStuck = ({ startingSinceMs }: MigratableView, wallMs: number): boolean =>
  startingSinceMs !== undefined && Math.abs(wallMs - startingSinceMs) > START_TIMEOUT_MS

interface Seen {
  readonly instance: MigratableView | undefined
  /** Those of this VM. */
  readonly migrations: readonly MigrationView[]
  readonly wallMs: number
}

/** A migration in progress is followed whoever created it, so an interrupted command can continue. */
export function progressOf(move: Move, attempt: MigrationAttempt, { instance, migrations, wallMs }: Seen): Progress {
  if (instance?.uid !== move.guest.uid) return { kind: 'gone', text: 'it stopped or restarted meanwhile' }
  const active = migrations.find(({ phase }) => phase !== 'Succeeded' && phase !== 'Failed')
  if (active) return { kind: 'waiting', text: `migration ${active.phase}`, problem: active.problem }
  if (isStuck(instance, wallMs)) return { kind: 'stuck', text: STUCK_TEXT }
  if (instance.startingSinceMs !== undefined) return { kind: 'waiting', text: 'it is still starting', problem: '' }
  if (instance.phase !== 'Running') return { kind: 'failed', text: 'KubeVirt does not know whether it runs' }
  if (move.isDestination(instance.nodeName)) return { kind: 'moved', text: 'migrated' }
  if (attempt.refusal !== undefined) return { kind: 'failed', text: `refused: ${attempt.refusal}` }
  if (attempt.uid === undefined) return { kind: 'start' }
  const own = migrations.find(({ uid }) => uid === attempt.uid)
  if (!own) return { kind: 'failed', text: 'its migration was cancelled' }
  if (own.phase === 'Succeeded') return { kind: 'failed', text: `KubeVirt moved it to ${instance.nodeName} instead` }
  const reason = own.problem || attempt.problem || `see kubectl -n ${instance.namespace} describe vmim`
  return { kind: 'failed', text: `migration failed: ${reason}` }
}

export const migrationManifest = (
  { namespace, name }: Pick<MigratableView, 'namespace' | 'name'>,
  addedNodeSelector: Move['nodeSelector'],
): object => ({
  apiVersion: 'kubevirt.io/v1',
  kind: 'VirtualMachineInstanceMigration',
  metadata: { generateName: addedNodeSelector ? 'roomfence-home-' : 'roomfence-evacuate-', namespace },
  spec: { vmiName: name, ...(addedNodeSelector && { addedNodeSelector }) },
})
