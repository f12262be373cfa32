/**
 * Nodes that are alive although their agent has exited (docs/protocol/choosing.md, "A node without an agent"). Pure.
 *
 * The kubelet's Lease is a sign of life only after an announced exit. If it counted for every node, neither room could fence the other in a link cut that leaves
 * both connected to the API server.
 */
import type { NodeId } from './ids.ts'
import type { Contact } from './process.ts'
import type { NodeReading, State } from './state.ts'

/** Kubernetes' default duration of a node's Lease, which the kubelet renews every 10 s. */
const LEASE_MS = 40_000

/** Whether its agent announced its exit, and no successor is known to have started since. */
export const hasExited = ({ absence, statement }: Contact): boolean => absence?.hasExited ?? statement?.isRestarting === true

/** Also true if the exit was never seen on the Node, because the agent may have failed to record it there. */
export const mayRunWithoutAgent = (contact: Contact): boolean =>
  hasExited(contact) || (contact.statement?.isRestarting === true && contact.exitEndedAtMs <= contact.heardAtMs)

/**
 * Whether its agent announced its exit less than `restartMs` ago, or the successor is still starting. An agent that started later counts from when it read
 * the announcement on the Node.
 */
export function isRestarting({ process, timings }: State, node: NodeId, nowMs: number): boolean {
  const contact = process.contacts.get(node)
  if (contact?.statement?.isRestarting === true) return nowMs - contact.heardAtMs < timings.restartMs
  // A starting agent may stall on a busy node. Only a DRBD connection would then show that the node is alive.
  if (contact?.statement) return nowMs - contact.exitEndedAtMs < timings.detectNodeMs && contact.storageAtMs < contact.exitEndedAtMs
  return contact?.absence?.hasExited === true && nowMs - contact.absence.firstReadAtMs < timings.restartMs
}

/** Whether its agent has exited, and its kubelet still renews the Lease. */
export function isAgentless({ process }: State, node: NodeId, nowMs: number): boolean {
  const absence = process.contacts.get(node)?.absence
  return absence?.hasExited === true && nowMs - absence.renewedAtMs < LEASE_MS
}

export function onNodeRead(contact: Contact, reading: NodeReading, nowMs: number): void {
  const { absence, statement } = contact
  // A successor's heartbeat overtook the API server's answer.
  if (statement && !statement.isRestarting) return
  // The kubelet could not renew while the API server was down either, so that time does not count.
  const blindMs = absence && nowMs - absence.readAtMs > LEASE_MS / 2 ? nowMs - absence.readAtMs : 0
  if (absence?.hasExited === true && !reading.hasExited) contact.exitEndedAtMs = nowMs
  contact.absence = {
    hasExited: reading.hasExited,
    firstReadAtMs: absence?.firstReadAtMs ?? nowMs,
    readAtMs: nowMs,
    renewTime: reading.renewTime,
    renewedAtMs: absence && absence.renewTime !== reading.renewTime ? nowMs : (absence?.renewedAtMs ?? -Infinity) + blindMs,
  }
}

/**
 * The members whose Node and Lease the shell should read: those that announced their exit, and those that may have done so before this agent started. An ordinary
 * restart ends before the first read, and an ordinary failure causes none.
 */
export function nodesToRead({ durable, process, self, timings }: State, nowMs: number): readonly NodeId[] {
  const isDue = (contact: Contact | undefined): boolean =>
    contact?.statement
      ? contact.statement.isRestarting && nowMs - contact.heardAtMs >= timings.restartMs / 4
      : nowMs - process.startedAtMs >= timings.detectMs / 2
  return (durable.membership?.members ?? [])
    .filter(({ node, standing }) => node !== self.node && standing !== 'fenced' && isDue(process.contacts.get(node)))
    .map(({ node }) => node)
}
