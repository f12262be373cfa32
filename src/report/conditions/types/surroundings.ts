/** Conditions of the services that an agent depends on: the witness, the API server and the power switches. Pure. */
import { isWitnessInReach } from '../../../consensus/protocol/witness-view.ts'
import type { DatastoreStatus } from '../../../domain/datastore/runtime/run-datastore.ts'
import type { AgentFacts } from '../agent-facts.ts'
import { fail, secondsAgo, warn, when } from '../check-line.ts'
import { type ConditionFinding, type ConditionType, info } from '../condition.ts'

/** The first releases did not grant it, and a failover works without it. */
const VOLUME_RELEASE_RIGHT = 'patch nodes/status'

export const surroundingConditions: readonly ConditionType[] = [
  {
    id: 'WitnessUnavailable',
    summary: 'cannot count on a vote of the witness',
    check: { group: 'surroundings', claim: 'the witness answers and has a vote' },
    alert: 'RoomfenceWitnessUnreachable',
    findings: witnessFindings,
  },
  {
    id: 'WitnessBehindRoom',
    summary: 'may reach the witness only through the other room',
    check: { group: 'surroundings', claim: 'each room reaches the witness without passing through another room' },
    findings: ({ witnessLostWith: lost, nowMs }) =>
      lost
        ? [
            warn(
              `the witness fell silent together with ${lost.room}, ${secondsAgo(lost.atMs, nowMs)}: its route may pass through that room`,
              'run tracepath to the witness from a node of each room: no hop may be in the other room',
            ),
          ]
        : [],
  },
  {
    id: 'ApiUnreachable',
    summary: 'reaches no API server',
    check: { group: 'surroundings', claim: 'an API server answers' },
    alert: 'RoomfenceApiUnreachable',
    findings: ({ api }) =>
      when(api.isReachable !== true, () =>
        fail(`no API server answers: ${api.failure || 'not asked yet'}`, 'kubectl get --raw /readyz, from this node'),
      ),
  },
  {
    id: 'RightsMissing',
    summary: 'lacks API permissions',
    check: { group: 'surroundings', claim: 'the agents have the rights that they use' },
    findings: ({ lackingRights = [] }) => {
      const required = lackingRights.filter((right) => right !== VOLUME_RELEASE_RIGHT)
      return [
        ...when(required.length > 0, () => fail(`the agents may not ${required.join(', ')}`, 'kubectl apply -f deploy/10-rbac.yaml')),
        ...when(lackingRights.includes(VOLUME_RELEASE_RIGHT), () =>
          warn(
            `the agents may not ${VOLUME_RELEASE_RIGHT}, so a ReadWriteOnce disk waits for the slowest proof of any pod on its node`,
            'kubectl apply -f deploy/15-admission.yaml -f deploy/10-rbac.yaml',
          ),
        ),
      ]
    },
  },
  {
    id: 'AdmissionPoliciesMissing',
    summary: 'has not found the admission policies',
    check: { group: 'surroundings', claim: 'the admission policies are in force' },
    findings: ({ missingPolicies }) =>
      when(missingPolicies?.length !== 0, () =>
        warn(
          missingPolicies
            ? `without ${missingPolicies.join(', ')}, confirmations are accepted only on an agent's control socket`
            : 'the admission policies have not been read yet',
          'kubectl apply -f deploy/15-admission.yaml',
        ),
      ),
  },
  {
    id: 'PowerSwitchUnusable',
    summary: 'cannot be powered off by this agent',
    check: { group: 'surroundings', claim: 'each configured power switch answers, belongs to its node, and may power it off' },
    isInUse: ({ bmcs }) => bmcs.length > 0,
    alert: 'RoomfenceBmcUnusable',
    findings: ({ bmcs }) =>
      bmcs.flatMap(({ node, problem }) =>
        when(problem !== undefined, () => ({
          ...warn(
            `cannot power off ${node}: ${problem ?? ''}`,
            'docs/integrations/power.md, "When a BMC is not used"; a fence waits for another proof',
          ),
          subject: [node],
        })),
      ),
  },
]

function witnessFindings({ state, nowMs }: AgentFacts): readonly ConditionFinding[] {
  const seat = state.durable.membership?.witness
  const { failure = 'no answer', isStale } = state.process.witness
  if (!seat) return [warn('there is no witness: the loss of the preferred room needs an operator', 'install a witness: docs/install.md')]
  if (!isWitnessInReach(state, nowMs))
    return [fail(`the witness is unreachable: ${failure}`, 'start the witness, or repair the route to it')]
  return when(!seat.isVoting || isStale, () => warn('the witness has no vote yet', 'wait: it gets its vote back automatically'))
}

// Conditions of the API server's datastore. Pure.

export const datastoreConditions: readonly ConditionType[] = [
  {
    id: 'DatastoreNotReady',
    summary: 'has a datastore instance that is not ready for a takeover',
    check: { group: 'storage', claim: 'the datastore is ready for the loss of a room' },
    isInUse: ({ datastore }) => datastore !== undefined,
    alert: { severity: 'warning', afterMs: 300_000 },
    findings: ({ datastore }) => (datastore ? readinessFindings(datastore) : []),
  },
  {
    id: 'DatastoreHoldsVote',
    summary: 'does not vote until its datastore instance has caught up',
    findings: ({ datastore, state }) =>
      when(typeof datastore?.voteWait === 'string', () =>
        warn(
          `${state.self.node} does not vote yet: ${datastore?.voteWait ?? ''}`,
          'docs/protocol/datastore.md, "The vote of a room that is back"; to let it vote as it is: roomfence use-datastore --by NAME',
        ),
      ),
  },
  {
    id: 'HostAgentMissing',
    summary: 'cannot run an agent after a blackout',
    check: { group: 'storage', claim: 'the datastore can restart after a blackout' },
    isInUse: ({ datastore, instanceNodes = [] }) => datastore !== undefined || instanceNodes.length > 0,
    findings: ({ instanceNodes = [], hasHostAgent }) =>
      when(instanceNodes.length > 0 && hasHostAgent === false, () =>
        warn(
          'there is no host agent of this version here: an API server whose datastore waits for agents may never start',
          'install the boot guard on all nodes, and again after an update: docs/install-options.md, "The boot guard"',
        ),
      ),
  },
]

function readinessFindings({ problem, waits, isInSync, weakness, unmet = [] }: DatastoreStatus): readonly ConditionFinding[] {
  if (waits !== null) return [{ ...fail(waits.reason, waits.next), wait: 'datastore' }]
  if (problem !== null)
    return [
      fail(`cannot read the datastore instance on this node: ${problem}`, 'check that it runs, and check datastore in the configuration'),
    ]
  return [
    ...unmet.map(({ node, effect, reason, next }) =>
      Object.assign((effect === 'risks' ? warn : fail)(`on ${node}, ${reason}`, next), { subject: [node] }),
    ),
    ...when(!isInSync, () =>
      warn(
        `the datastore's standby may lack writes: ${weakness ?? 'the primary has not confirmed it'}`,
        'check its replication: docs/integrations/datastore.md',
      ),
    ),
  ]
}

// Conditions of the agent's configuration file. Pure.

export const configurationConditions: readonly ConditionType[] = [
  {
    id: 'ConfigurationInvalid',
    summary: 'runs on its last valid configuration',
    check: { group: 'this node', claim: 'the configuration is valid' },
    alert: { severity: 'warning', afterMs: 0 },
    findings: ({ configured: { error } }) =>
      when(error !== undefined, () =>
        fail(
          `this agent runs on its last valid configuration: ${error}`,
          'fix the file, test it with roomfence check --file FILE, and restart the agent',
        ),
      ),
  },
  {
    id: 'ConfigurationOutdated',
    summary: 'has settings that should be changed',
    findings: ({ configured: { warnings } }) =>
      warnings
        .slice(0, 1)
        .map((first) =>
          info(`${first}${warnings.length > 1 ? ` (and ${warnings.length - 1} more warnings)` : ''}`, 'roomfence check --file FILE'),
        ),
  },
  {
    id: 'UnknownRoom',
    summary: 'has an API server configured for a room that does not exist',
    check: { group: 'membership', claim: 'the configuration names existing rooms' },
    isInUse: ({ configured }) => configured.apiServerRooms.length > 0,
    alert: { severity: 'warning', afterMs: 600_000 },
    findings: ({ configured, state }) => {
      const rooms = new Set<string>(state.durable.membership?.members.map(({ room }) => room))
      return configured.apiServerRooms
        .filter((room) => rooms.size > 0 && !rooms.has(room))
        .map((room) =>
          fail(
            `apiServers names room "${room}", but the rooms are ${[...rooms].join(', ')}`,
            'correct the name; in Helm values, put quotes around names such as "01" and "no"',
          ),
        )
    },
  },
]
