/** The lines of `roomfence check`, each in one place: what is asked, and how it is judged by what the agent knows already. Pure. */
import { fencedNodes, isMovable, memberOf } from '../protocol/membership.ts'
import { hasPermit } from '../protocol/running.ts'
import type { State } from '../protocol/state.ts'
import { isWitnessInReach } from '../protocol/witness-view.ts'
import type { DatastoreStatus } from '../datastore/runtime/datastore-status.ts'
import { arrayLines } from './array-lines.ts'
import { type CheckFinding, type CheckLine, fail, secondsAgo, warn, when } from './check-line.ts'
import { nodeLines } from './node-lines.ts'
import { peerLines } from './peer-lines.ts'
import { freezeReasons, roomLosses } from './room-loss.ts'

export const checkLines: readonly CheckLine[] = [
  ...nodeLines,
  {
    group: 'membership',
    claim: 'this node is a member and not fenced',
    findings: ({ state }) => membershipFindings(state),
  },
  {
    group: 'membership',
    claim: 'this node has a permit',
    findings: ({ state, nowMs }) =>
      when(!hasPermit(state, nowMs), () => fail('no majority acks this node, or it may not run', 'roomfence status: what waits')),
  },
  {
    group: 'membership',
    claim: 'the nodes are in two rooms',
    findings: ({ state }) => {
      const rooms = new Set(state.durable.membership?.members.map(({ room }) => room))
      return when(rooms.size !== 2, () =>
        fail(`rooms: ${[...rooms].join(', ') || 'none'}`, 'kubectl get nodes -L topology.kubernetes.io/zone'),
      )
    },
  },
  ...peerLines,
  {
    group: 'surroundings',
    claim: 'the witness answers and has a vote',
    findings: ({ state, nowMs }) => witnessFindings(state, nowMs),
  },
  {
    group: 'surroundings',
    claim: 'the way to the witness leads through no other room',
    findings: ({ witnessLostWith: lost, nowMs }) =>
      lost
        ? [
            warn(
              `it fell silent together with ${lost.room}, ${secondsAgo(lost.atMs, nowMs)}: if that way leads through ${lost.room}, no vote is left`,
              'tracepath to the witness, from a node of each room: no hop may be in the other one',
            ),
          ]
        : [],
  },
  {
    group: 'surroundings',
    claim: 'an API server answers',
    findings: ({ api }) =>
      when(api.isReachable !== true, () => fail(api.failure || 'not asked yet', 'kubectl get --raw /readyz, from this node')),
  },
  {
    group: 'surroundings',
    claim: 'the agents have the rights that they use',
    findings: ({ lackingRights = [] }) =>
      when(lackingRights.length > 0, () => fail(`they may not ${lackingRights.join(', ')}`, 'kubectl apply -f deploy/10-rbac.yaml')),
  },
  {
    group: 'surroundings',
    claim: 'the admission policies are in force',
    findings: ({ missingPolicies }) =>
      when(missingPolicies?.length !== 0, () =>
        warn(
          missingPolicies
            ? `deaths are confirmed on control sockets alone, without ${missingPolicies.join(', ')}`
            : 'no API server said so yet',
          'kubectl apply -f deploy/15-admission.yaml',
        ),
      ),
  },
  {
    group: 'surroundings',
    claim: 'each configured BMC answers here, is that of its node, and may switch it off',
    findings: ({ bmcs }) =>
      bmcs.flatMap(({ node, problem }) =>
        when(problem !== undefined, () =>
          warn(`${node}: ${problem ?? ''}`, 'docs/power.md, "When a BMC is not used"; a fence waits for another proof'),
        ),
      ),
  },
  {
    group: 'storage',
    claim: 'each storage that is to refuse fenced nodes says by which address it knows them',
    findings: ({ unnamedClients = [] }) =>
      when(unnamedClients.length > 0, () =>
        warn(
          `${unnamedClients.length} would not be refused, and need a proof of their own; ${unnamedClients[0] ?? ''}`,
          'docs/network-fence.md, "When no address is named"',
        ),
      ),
  },
  ...arrayLines,
  {
    group: 'storage',
    claim: 'DRBD answers, and nothing there needs an operator',
    findings: ({ storage: { problem, alarms } }) => [
      ...when(typeof problem === 'string', () => fail(problem ?? '', 'drbdsetup status, on this node')),
      ...alarms.map(({ text }) => fail(text, 'roomfence status')),
    ],
  },
  {
    group: 'storage',
    claim: 'the datastore is ready for the loss of a room',
    findings: ({ datastore }) => (datastore ? datastoreFindings(datastore) : []),
  },
  {
    group: 'storage',
    claim: 'the datastore can go on after a blackout',
    findings: ({ instanceNodes = [], hasHostAgent }) =>
      when(instanceNodes.length > 0 && hasHostAgent === false, () =>
        warn(
          'there is no host agent of this version here: an API server whose datastore waits for agents may never start',
          'install the boot guard on all nodes, and again after an update: docs/distributions.md, "The boot guard"',
        ),
      ),
  },
  {
    group: 'storage',
    claim: 'every volume here has freeze mode',
    findings: ({ storage: { volumes }, state: { durable } }) => {
      const fenced = durable.membership ? fencedNodes(durable.membership) : []
      const texts = volumes.flatMap(({ resource, reasons }) => freezeReasons(reasons, fenced).map((reason) => ({ resource, reason })))
      return [...Map.groupBy(texts, ({ reason }) => reason)].map(([reason, ones]) =>
        warn(`${ones.map(({ resource }) => resource).join(', ')}: ${reason}`, 'docs/operations.md, "DRBD in freeze mode"'),
      )
    },
  },
  {
    group: 'rooms',
    claim: 'every node that runs VMs is a member',
    findings: ({ unguarded }) =>
      when(unguarded.length > 0, () =>
        fail(
          `${unguarded.join(', ')}: no member, so never fenced, and its VMs never come back`,
          'give it its room label; then its agent joins by itself',
        ),
      ),
  },
  {
    group: 'rooms',
    claim: 'each room may be lost now',
    findings: (known) =>
      roomLosses(known.state, known, known.nowMs).flatMap(({ room, obstacles }) =>
        obstacles.map(({ reason, next }) => fail(`${room}: ${reason}`, next)),
      ),
  },
]

function datastoreFindings({ problem, waits, isInSync, weakness, otherTools }: DatastoreStatus): readonly CheckFinding[] {
  if (problem !== null) return [fail(`its instance here is not known: ${problem}`, 'datastore in the configuration; is it running?')]
  if (otherTools.length > 0) return [fail(`${otherTools.join(', ')} promotes here, too: roomfence does nothing`, 'leave it to one of them')]
  if (waits !== null) return [fail(waits.reason, waits.next)]
  return when(!isInSync, () =>
    warn(weakness ?? 'the primary does not say that the standby has every write', 'docs/protocol/datastore.md, "Setting it up"'),
  )
}

function membershipFindings({ self, durable: { membership }, epoch }: State): readonly CheckFinding[] {
  if (!membership) return [fail('there is no membership yet', 'roomfence init, once every agent runs')]
  if (epoch.hasConflict) return [fail('two memberships of one epoch exist', 'docs/operations.md')]
  const member = memberOf(membership, self.node)
  if (!member) return [fail(`${self.node} is not a member yet`, 'wait: the others take it in when they hear it')]
  if (member.room !== self.room && !isMovable(member))
    return [
      fail(
        `its label says room ${self.room}, and all agreed on ${member.room}`,
        `roomfence maintenance --node ${self.node} --by NAME; restart its agent; end the maintenance when status shows its room`,
      ),
    ]
  if (member.isInMaintenance) return [warn(`${self.node} is in maintenance`, `roomfence end-maintenance --node ${self.node} --by NAME`)]
  return when(member.standing === 'fenced', () => fail(`${self.node} is fenced`, `roomfence unfence --node ${self.node} --by NAME`))
}

function witnessFindings(state: State, nowMs: number): readonly CheckFinding[] {
  const seat = state.durable.membership?.witness
  if (!seat) return [warn('there is no witness: the loss of the preferred room needs an operator', 'docs/install.md, "By hand"')]
  if (!isWitnessInReach(state, nowMs))
    return [fail(state.process.witness.failure ?? 'no answer', 'start the witness, or mend the way to it')]
  return when(!seat.isVoting || state.process.witness.isStale, () => warn('it has no vote yet', 'wait: it gets its vote back by itself'))
}
