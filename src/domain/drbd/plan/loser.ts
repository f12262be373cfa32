/** The plan for one DRBD resource on a fenced node, which never unlocks (docs/protocol/freeze-mode.md). Pure. */
import type { DrbdCommand, NextStep } from '../commands.ts'
import { type ConnectionCommand, type ConnectionView, planConnections } from './connections.ts'
import type { Resource } from '../model.ts'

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
