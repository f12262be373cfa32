/** Conditions of the services that an agent depends on: the witness, the API server and the power switches. Pure. */
import { asFinding, fail, type Findings, warn } from '../../check.ts'
import { witnessState } from '../../room-loss/assess.ts'
import { problem } from '../../room-loss/problems.ts'
import type { AgentFacts } from '../agent-facts.ts'
import { secondsAgo } from '../columns.ts'
import type { ConditionType } from '../condition.ts'

/** The first releases did not grant it, and a failover works without it. */
const VOLUME_RELEASE_RIGHT = 'patch nodes/status'

export const surroundingConditions: readonly ConditionType[] = [
  {
    id: 'WitnessUnavailable',
    summary: 'cannot count on a vote of the witness',
    check: { group: 'surroundings', claim: 'the witness answers and has a vote' },
    alert: 'RoomfenceWitnessUnreachable',
    whyNotChecked: ({ state, nowMs }) =>
      state.brakes.isDryRun && witnessState(state, nowMs) === 'no-vote' && 'it answers, and gets its vote when the site is armed',
    findings: witnessFindings,
  },
  {
    id: 'WitnessBehindRoom',
    summary: 'may reach the witness only through the other room',
    check: { group: 'surroundings', claim: 'each room reaches the witness without passing through another room' },
    whyNotChecked: ({ state, nowMs }) =>
      witnessState(state, nowMs) === 'none' ? 'there is no witness' : 'only an outage shows that, so run tracepath from each room',
    findings: ({ witnessLostWith: lost, nowMs }) =>
      lost &&
      warn(
        `the witness fell silent together with ${lost.room}, ${secondsAgo(lost.atMs, nowMs)}: its route may pass through that room`,
        'run tracepath to the witness from a node of each room: no hop may be in the other room',
      ),
  },
  {
    id: 'ApiUnreachable',
    summary: 'reaches no API server',
    check: { group: 'surroundings', claim: 'an API server answers' },
    alert: 'RoomfenceApiUnreachable',
    findings: ({ api }) =>
      api.isReachable !== true &&
      fail(`no API server answers: ${api.failure || 'not asked yet'}`, 'kubectl get --raw /readyz, from this node'),
  },
  {
    id: 'RightsMissing',
    summary: 'lacks API permissions',
    check: { group: 'surroundings', claim: 'the agents have the rights that they use' },
    whyNotChecked: ({ lackingRights }) => lackingRights === undefined && 'no API server was asked',
    findings: ({ lackingRights = [] }) => {
      const required = lackingRights.filter((right) => right !== VOLUME_RELEASE_RIGHT)
      return [
        required.length > 0 && fail(`the agents may not ${required.join(', ')}`, 'kubectl apply -f deploy/10-rbac.yaml'),
        lackingRights.includes(VOLUME_RELEASE_RIGHT) &&
          warn(
            `the agents may not ${VOLUME_RELEASE_RIGHT}, so a ReadWriteOnce disk waits for the slowest pod on its node`,
            'kubectl apply -f deploy/15-admission.yaml -f deploy/10-rbac.yaml',
          ),
      ]
    },
  },
  {
    id: 'AdmissionPoliciesMissing',
    summary: 'has not found the admission policies',
    check: { group: 'surroundings', claim: 'the admission policies are in force' },
    findings: ({ missingPolicies }) =>
      missingPolicies?.length !== 0 &&
      warn(
        missingPolicies
          ? `without ${missingPolicies.join(', ')}, confirmations are accepted only on an agent's control socket`
          : 'the admission policies have not been read yet',
        'kubectl apply -f deploy/15-admission.yaml',
      ),
  },
  {
    id: 'PowerSwitchUnusable',
    summary: 'cannot be powered off by this agent',
    check: { group: 'surroundings', claim: 'each configured power switch answers, belongs to its node, and may power it off' },
    isInUse: ({ bmcs }) => bmcs.length > 0,
    alert: 'RoomfenceBmcUnusable',
    findings: ({ bmcs }) =>
      bmcs.map(
        ({ node, problem: failure }) =>
          failure !== undefined && {
            ...warn(
              `cannot power off ${node}: ${failure}`,
              'docs/integrations/power.md, "When a BMC is not used"; a failover waits for the watchdog or an operator',
            ),
            subject: [node],
          },
      ),
  },
]

function witnessFindings({ state, nowMs }: AgentFacts): Findings {
  const witness = witnessState(state, nowMs)
  if (witness === 'none')
    return warn('there is no witness: the loss of the preferred room needs an operator', 'install a witness: docs/install.md')
  if (witness === 'silent') return asFinding('fail', problem('WitnessSilent', [state.self.node], state.process.witness.failure))
  return witness === 'no-vote' && !state.brakes.isDryRun && asFinding('warn', problem('WitnessWithoutVote'))
}
