/** Conditions of a fence, from the first silence to the un-fence. Pure. */
import { contactOf, isCopied, isHeard } from '../../../consensus/protocol/contact.ts'
import { waitingFences } from '../../../consensus/protocol/fence-proposal.ts'
import { forcedConfirmation } from '../../../consensus/protocol/forced.ts'
import { consentedNodes, fencedNodes, type Member } from '../../../consensus/protocol/membership.ts'
import { nodeProof } from '../../../consensus/protocol/proof.ts'
import { hasMajority, hasPermit } from '../../../consensus/protocol/running.ts'
import { returnCommand } from '../../../domain/failover/fence/names.ts'
import { fail, type Finding, type Findings, info, warn } from '../../check.ts'
import { WITHOUT_ROOMFENCE } from '../../room-loss/problems.ts'
import type { AgentFacts } from '../agent-facts.ts'
import type { ConditionType } from '../condition.ts'
import { lostNodes } from '../unfenced-loss.ts'

export const fenceConditions: readonly ConditionType[] = [
  {
    id: 'FailoverBlocked',
    summary: 'runs a failover that needs an operator',
    alert: 'RoomfenceOperatorNeeded',
    findings: ({ blockedFailovers }) => blockedFailovers.map(({ waitingFor, next }) => ({ ...fail(waitingFor, next), wait: 'fence' })),
  },
  { id: 'SilentNotFenced', summary: 'is silent and cannot be fenced', alert: 'RoomfenceOperatorNeeded', findings: silenceFindings },
  { id: 'DuplicateAgent', summary: 'has two agents with the same state', alert: 'RoomfenceOperatorNeeded', findings: duplicateFindings },
  {
    id: 'MustStayOff',
    summary: 'was declared dead, and may not know that it is fenced',
    check: { group: 'rooms', claim: 'no node that was declared dead must stay off' },
    isInUse: () => false,
    findings: stayOffFindings,
  },
  { id: 'ProofPending', summary: 'is fenced, but not yet proved to have stopped', findings: proofFindings },
  {
    id: 'FailoverRunning',
    summary: 'runs a failover',
    findings: ({ underWay }) => underWay.map((fence) => info(`${fence} is in progress`, `kubectl get fence ${fence} -o yaml`)),
  },
  { id: 'AwaitingUnfence', summary: 'is fenced and waits to return', alert: 'RoomfenceNodesFenced', findings: returnFindings },
]

/** A node without a permit cannot tell what the others are waiting for, so it calls no operator for them. */
const ofOthers = ({ state, nowMs }: AgentFacts, subject: readonly string[], reason: string, next: string): Finding => ({
  ...fail(reason, next),
  subject,
  ...(hasPermit(state, nowMs) && { wait: 'silence' }),
})

function silenceFindings(known: AgentFacts): Findings {
  const { membership } = known.state.durable
  if (known.state.brakes.isDryRun) {
    const lost = lostNodes(known)
    return lost && ofOthers(known, lost.nodes, `${lost.subject} is lost, and its VMs will not restart`, WITHOUT_ROOMFENCE)
  }
  // Without a majority, `NoPermit` has the only advice that works here.
  return (membership && hasMajority(known.state, known.nowMs) ? waitingFences(known.state, membership, known.nowMs) : []).map(
    ({ nodes, reason, next }) => ofOthers(known, nodes, `${nodes.join(', ')} silent and not fenced: ${reason}`, next),
  )
}

function duplicateFindings(known: AgentFacts): Findings {
  return (known.state.durable.membership?.members ?? [])
    .filter(({ node, incarnation }) => isCopied(known.state, node, incarnation))
    .map(({ node }) =>
      ofOthers(
        known,
        [node],
        `two agents run as ${node}, on its state directory and on a copy of it, so both are ignored`,
        `switch the copy off; then on ${node}: rm -r /var/lib/roomfence/protocol, and delete the pod of its agent`,
      ),
    )
}

/** After a forced epoch that no witness has, only the survivors can tell these nodes that they are fenced. */
function stayOffFindings({ state }: AgentFacts): Findings {
  const { membership } = state.durable
  const witnessEpoch = state.process.witness.register?.membership.epoch ?? -1
  const isUnaware = ({ node, standing, lastFence }: Member): boolean =>
    standing === 'fenced' && node !== state.self.node && lastFence > Math.max(witnessEpoch, contactOf(state, node).epoch ?? -1)
  const subject =
    membership?.members.filter((one) => isUnaware(one) && forcedConfirmation(membership, one.node)).map(({ node }) => node) ?? []
  return (
    subject.length > 0 && {
      ...warn(
        `${subject.join(', ')} must stay off: no witness knows of the confirmation, so VMs could run there on old data`,
        'repair the link between the rooms first, and only then switch them on',
      ),
      subject,
    }
  )
}

function proofFindings({ state, nowMs }: AgentFacts): Findings {
  const fenced = state.durable.membership ? fencedNodes(state.durable.membership) : []
  // Only the survivors collect proofs.
  if (fenced.includes(state.self.node)) return []
  return fenced.flatMap((node) => {
    const proof = nodeProof(state, node, nowMs)
    if (proof.isProved) return []
    const reason = `${node} is fenced, but not yet known to have stopped`
    if (proof.readyAtMs !== undefined) return { ...info(reason, 'wait for its watchdog'), subject: [node] }
    const next = isHeard(state, node, nowMs)
      ? `it still answers: run roomfence status on ${node} to see why it has not stopped its workloads`
      : `check that it is powered off; then roomfence confirm-dead --node ${node} --by NAME`
    return { ...warn(`${reason}: ${proof.reason}`, next), subject: [node] }
  })
}

/** Nodes that wait for the same thing share one finding and one command. */
function returnFindings({ state, returns }: AgentFacts): Findings {
  // On a fenced node these commands may be rejected. `NotInService` has its next step.
  if (state.epoch.own?.standing === 'fenced') return []
  const { membership } = state.durable
  const consented = new Set<string>(membership && consentedNodes(membership))
  const alike = Map.groupBy(returns, ({ waitingFor, step }) => `${waitingFor}\n${step}`)
  return [...alike.values()].flatMap((group) => {
    const subject = group.map(({ node }) => node)
    return group.slice(0, 1).map(({ waitingFor, step }) => {
      const isOrderly = step === 'unfence' && subject.every((node) => consented.has(node))
      const first = isOrderly ? 'wait: a node that stopped in order returns by itself by default. If it does not: ' : ''
      return { ...warn(`${subject.join(', ')} fenced, waiting for ${waitingFor}`, `${first}${returnCommand(step, subject)}`), subject }
    })
  })
}
