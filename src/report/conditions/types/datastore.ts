/** Conditions of the API server's datastore. Pure. */
import type { DatastoreStatus } from '../../../domain/datastore/runtime/datastore-status.ts'
import { fail, warn, when } from '../check-line.ts'
import type { ConditionFinding, ConditionType } from '../condition.ts'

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
