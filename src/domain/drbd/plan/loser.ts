/** The plan for one DRBD resource on a fenced node, which never unlocks (docs/protocol/freeze-mode.md). Pure. */
import type { StorageEntry } from '../../../consensus/wire/storage-report.ts'
import type { ShownResource } from '../adapter/show.ts'
import type { DrbdCommand, NextStep } from '../commands.ts'
import { type ConnectionCommand, type ConnectionView, planConnections } from './connections.ts'
import type { Resource } from '../model.ts'

type Run = Extract<NextStep, { kind: 'run' }>
type Demotion = Extract<DrbdCommand, { kind: 'secondary-force' }>

/** `done` means that the resource was read as Secondary and no process holds the device open. */
export function planDemotion({ name, role, forceIoFailures }: Resource): NextStep<Demotion> {
  if (role === 'Primary') return { kind: 'run', command: { kind: 'secondary-force', resource: name }, why: 'Primary on a fenced node' }
  if (role !== 'Secondary') return { kind: 'wait', reason: `the role of ${name} is ${role}` }
  if (forceIoFailures) return { kind: 'wait', reason: `${name} is Secondary, but a process still holds it open: kill the openers` }
  return { kind: 'done', outcome: 'Secondary' }
}

export function planLoser(view: ConnectionView): NextStep<ConnectionCommand> {
  const cut = planConnections('disconnected', view)
  if (cut?.kind === 'run') return cut
  const demotion = planDemotion(view.resource)
  // A demotion acknowledges the writes in flight. So only containment demotes, after it has paused the pods, also those that start late.
  if (demotion.kind === 'run') return { kind: 'wait', reason: 'this node is fenced, and stops its workloads' }
  return demotion.kind === 'done' ? (planConnections('connected', view) ?? demotion) : demotion
}

interface PromotionView {
  readonly resource: Resource
  readonly shown: ShownResource | undefined
  readonly isFenced: boolean
  /** The kill has not ended, so a new Primary would still be demoted. */
  readonly isDemoting: boolean
  /** This agent has turned `auto-promote` off. LINSTOR's adjust turns it on again. */
  readonly isOff: boolean
  /** What an unfenced peer reports about this volume. */
  readonly survivorReport: (peer: string) => readonly StorageEntry[] | undefined
}

/**
 * The kubelet of a fenced node mounts the volumes of blocked pods as soon as DRBD has reconnected. The demotion would then interrupt fsck, or
 * leave a mount that fails every request. DRBD itself refuses the promotion while the volume is in use elsewhere.
 */
export function planAutoPromote({ resource, shown, isFenced, isDemoting, isOff, survivorReport }: PromotionView): Run | undefined {
  const { name, role, connections } = resource
  if (!isFenced)
    return isOff && !isDemoting
      ? { kind: 'run', command: { kind: 'promote-on', resource: name }, why: 'this node is un-fenced' }
      : undefined
  if (role !== 'Secondary' || shown?.autoPromote !== true) return undefined
  const ends = connections.flatMap(({ peer }) => survivorReport(peer) ?? [])
  if (ends.length === 0 || ends.some(({ isPrimary }) => isPrimary)) return undefined
  return { kind: 'run', command: { kind: 'promote-off', resource: name }, why: 'the kubelet must not mount it while this node is fenced' }
}
