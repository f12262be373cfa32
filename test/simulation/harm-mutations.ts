/** Rules that keep roomfence from stopping healthy VMs, each with the scenario that needs it. */
import { edit } from '../support/mutation.ts'
import type { ScenarioMutation } from './mutant.ts'

export const harmMutations: readonly ScenarioMutation[] = [
  {
    name: 'a room that overrules a false confirmation keeps its taints',
    edits: [
      edit('app/agent/fences/coordinator.ts#hasLeftovers', "now.cause.kind !== 'fence'", "now.cause.kind === 'no-op'"),
      edit('app/agent/fences/coordinator.ts#hasLeftovers', '|| member.lastFence !== lastFence', ''),
    ],
    scenario: 'false-confirmation-reaches-the-api-first',
  },
  {
    name: 'a restarted agent gives wrongly confirmed nodes no time to object',
    edits: [edit('app/agent/fences/failovers.ts', 'this.#apiUnreachableAtMs, process.awakeSinceMs', 'this.#apiUnreachableAtMs')],
    scenario: 'false-confirmation-and-agent-restart',
  },
  {
    name: 'silence counts while the agent has no majority itself',
    edits: [edit('consensus/protocol/contact.ts#mayStillReturn', 'contact.returnGraceMs > 0', 'false')],
    scenario: 'switch-ports-return-one-by-one',
  },
  {
    name: 'each loss of the majority starts the wait again',
    edits: [edit('consensus/protocol/cut-off.ts#reviewOutage', 'lastLifeMs(contact) >= contact.outageAtMs', 'true')],
    scenario: 'room-lost-while-majority-flaps',
  },
  {
    name: 'an outnumbered node fences the others',
    // Three rules use this test, and each covers the others.
    edits: [edit('consensus/protocol/cut-off.ts#isOutnumbered', 'isOwnRoomSplit && lead < 0', 'false')],
    scenario: 'isolated-node-reaches-the-witness',
  },
  {
    name: 'silence counts while the agent is outnumbered',
    edits: [edit('consensus/protocol/cut-off.ts#reviewOutage', '!isSmallerSide', 'true')],
    scenario: 'switch-restarts-beside-the-witness',
  },
  {
    name: 'a node counts as stranded while the agent is outnumbered',
    edits: [edit('consensus/protocol/cut-off.ts#reviewOutage', 'process.outnumberedAtMs = nowMs', 'process.outnumberedAtMs = 0')],
    scenario: 'last-switch-port-returns-with-drbd-first',
  },
  {
    name: 'a node in quarantine does not state that, and stays the coordinator',
    edits: [edit('consensus/protocol/step.ts#statementOf', 'isInQuarantine(state)', 'false')],
    scenario: 'room-lost-beside-a-node-in-quarantine',
  },
  {
    name: 'detectHostMs has no effect',
    edits: [edit('consensus/protocol/contact.ts#suspects', 'isHostSilent(state, node, nowMs)', 'false')],
    scenario: 'dead-host-fenced-quickly',
  },
  {
    name: 'an outnumbered node does not state that it is stranded',
    edits: [edit('consensus/protocol/step.ts#statementOf', 'isOutnumbered(state, membership, nowMs)', 'false')],
    scenario: 'deaf-node-reaches-the-witness',
  },
  {
    name: 'a report does not identify its connection',
    edits: [edit('domain/drbd/volume/memory.ts#noticedByPeer', '(statement?.losses ?? -1) > (formerPeerLosses ?? Infinity)', 'false')],
    scenario: 'room-lost-just-after-a-short-cut',
  },
  {
    name: 'a node that consented must show that it is steady',
    edits: [edit('consensus/protocol/rejoin.ts#reviewReturns', 'policy.isPromptAfterConsent === true', 'false')],
    scenario: 'next-host-reboots-at-once',
  },
  {
    name: 'a shutdown does not wait for a returning node',
    edits: [edit('consensus/protocol/shutdown.ts#awaitedReturns', "own?.standing !== 'voting'", "own?.standing !== 'fenced'")],
    scenario: 'next-host-reboots-at-once',
  },
  {
    name: 'a host shuts down although its fence is still expected',
    edits: [edit('consensus/protocol/shutdown.ts#isFenceExpected', 'hearsOtherVoter(state, state.durable.membership, nowMs)', 'false')],
    scenario: 'room-shut-down-node-by-node',
  },
]
