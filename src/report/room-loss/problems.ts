/** The catalogue of what can stand against the loss of a room. A rule returns a code with its subject and fields, and finds its words here. Pure. */
import { firstNames, roomText } from '../../consensus/protocol/reasons.ts'
import { PRIORITY_ANNOTATION } from '../../domain/failover/fence/names.ts'
import type { Advice, Problem } from '../../lib/problem.ts'
import { plural } from '../conditions/vm-lines.ts'

type Names = readonly string[]
export type Component = keyof typeof COMPONENTS

const COMPONENTS = {
  etcd: {
    name: 'etcd',
    flag: '--etcd-rooms',
    remedy: 'run one etcd member in each room and a third outside both, or use the datastore takeover',
  },
  apiServers: { name: 'the API server', flag: '--api-server-rooms', remedy: 'run an API server in each room' },
} as const

const GUIDE = 'docs/install.md, "The control plane"'
const SPREAD = 'run a replica in each room, with topologySpreadConstraints on the room label'

const say = (reason: string, next: string): Advice => ({ reason, next })
const confirmLater = (room: string): string => `once ${room} is lost and off: roomfence confirm-dead --room ${room} --by NAME`
const stateIt = (key: Component): string =>
  `state where it runs, in the value controlPlane.${key} or with check --pre ${COMPONENTS[key].flag}: ${GUIDE}`
const checkEach = ([first = '']: Names, resource: string): string =>
  `check each, as in: kubectl -n ${first.replace('/', ` get ${resource} `)}`

export const DRY_RUN = say(
  'roomfence is in dry run, and fences nothing',
  'finish the installation, but never during an outage: the last lines of roomfence check name the next step',
)

export const WITHOUT_ROOMFENCE =
  'bring the lost nodes back, or recover their VMs as you would without roomfence. Do not arm roomfence during the outage'

/** The room must not be lost. */
const OBSTACLES = {
  NoOtherRoom: ([room]: Names) => say(`there is no other room than ${room}`, 'give the nodes of the other room their room label'),
  OthersInMaintenance: (nodes: Names, room: string) =>
    say(
      `${room} is the last room that runs; in maintenance: ${nodes.join(', ')}`,
      `roomfence end-maintenance --node ${nodes.join()} --by NAME`,
    ),
  OthersFenced: (nodes: Names, room: string, haveConsented: boolean) =>
    say(
      `${room} is the last room that runs; fenced: ${nodes.join(', ')}`,
      `${haveConsented ? 'they stopped in order, and by default return by themselves once they run. If they do not' : 'when they are repaired'}: roomfence unfence --node ${nodes.join()} --by NAME`,
    ),
  ControlPlaneLost: (nodes: Names, key: Component, lost: number, all: number, repairable: Names) =>
    say(
      `${key === 'etcd' ? `etcd would lose its majority, with ${lost} of its ${all} members` : 'no API server would be left'}${nodes.length === 0 ? '' : ` (${firstNames(nodes)})`}, so no VM would restart`,
      repairable.length > 0
        ? `bring back ${firstNames(repairable)}`
        : `${COMPONENTS[key].remedy}. If one runs outside the cluster, ${stateIt(key)}`,
    ),
  FencingSuspended: (_: Names, by: string) => say(`fencing is suspended by ${by}`, 'roomfence resume --by NAME'),
  VotersSilent: (nodes: Names) =>
    say(`${nodes.join()} would not vote: not heard`, 'look at their agents and links: kubectl -n roomfence get pods -o wide'),
  /** Without nodes, it is about the whole site. */
  VotersInDryRun: (nodes: Names) =>
    nodes.length === 0
      ? DRY_RUN
      : say(`${nodes.join()} would not vote: dry run`, 'set isDryRun: false in the configuration, and restart the agents'),
  VotersLeaving: (nodes: Names) => say(`${nodes.join()} would not vote: its agent stops`, 'wait until it runs again'),
  RoomWithoutVote: ([room]: Names, waitsFor: string) => say(`${roomText(room ?? '')} has no vote`, waitsFor),
  NoWitness: (_: Names, room: string) =>
    say('there is no witness, and the others have too few votes without one', `set up a witness, or ${confirmLater(room)}`),
  WitnessSilent: ([node]: Names, failure: string | undefined, room?: string) =>
    say(
      `the witness does not answer ${node}${failure === undefined ? '' : ` (${failure})`}`,
      `start the witness or repair the route to it${room === undefined ? '' : `; otherwise, ${confirmLater(room)}`}`,
    ),
  WitnessWithoutVote: () => say('the witness answers, and has no vote yet', 'wait: it gets its vote back by itself'),
  TooFewVotes: (_: Names, room: string) => say('too few votes would be left', confirmLater(room)),
  ApiUnreachable: (nodes: Names) =>
    say(
      `none of ${nodes.join()} reaches an API server, so nothing would start there`,
      'bring the API server back: kubectl get --raw /readyz',
    ),
  NoProof: (nodes: Names) =>
    say(
      `${nodes.join()}: no working watchdog and no freeze mode, so its VMs would wait for an operator`,
      'on each of them: roomfence status -o wide, fields watchdog and storage.volumes',
    ),
  ReplicaUnconfirmed: (volumes: Names, node: string) =>
    say(
      `${firstNames(volumes)}: it is not certain that the replica on ${node} has all writes`,
      'wait some seconds after a connect, and for a resync: roomfence volumes',
    ),
  NoOtherReplica: (volumes: Names) =>
    say(
      `${firstNames(volumes)}: no other room has a replica that is known to be current`,
      'roomfence volumes: connect the replica there, or wait for its resync; else make one there',
    ),
  StandbyLagging: (_: Names, weakness: string | null) =>
    say(
      `the datastore's standby may lack writes: ${weakness ?? 'the primary has not confirmed it'}`,
      'wait, or repair its replication: docs/integrations/datastore.md',
    ),
  TakeoverBlocked: ([node]: Names, { reason, next }: Advice) => say(`the datastore on ${node} could not take over: ${reason}`, next),
  NoCapacity: (first: Names, count: number, room: string) =>
    say(
      `${plural(count, 'pod', 'pods')} would find no node: ${first.join(', ')}${count > first.length ? ' and more' : ''}`,
      `add nodes, or relax requests and placement rules. roomfence drill ${room} gives the reasons`,
    ),
  VmsStayDown: (first: Names, count: number, reason: string, room: string) =>
    say(`${plural(count, 'VM', 'VMs')} would stay down; ${first[0]}: ${reason}`, `roomfence drill ${room} gives the reason for each`),
  WebhookLost: (names: Names) =>
    say(`webhook ${firstNames(names)} would block the failover, and none of its pods would start in another room`, SPREAD),
  VmPreempted: (vms: Names) =>
    say(
      `to make space, the scheduler would shut down VMs in the surviving room: ${firstNames(vms)}`,
      'add capacity, or give expendable pods a PriorityClass with a negative value',
    ),
  OperatorNeeded: (_: Names, { reason, next }: Advice) => say(reason, `after the loss: ${next}`),
}

/** The answer is unknown. */
const UNKNOWNS = {
  NoPermit: ([node]: Names) =>
    say(`${node} may not run VMs, so it cannot tell`, 'run roomfence status on a node that runs. If none does, follow its first step'),
  LostInDryRun: ([room]: Names) =>
    say(`${roomText(room ?? '')} is lost already, so it has no forecast`, 'roomfence explain says what the armed site would have done'),
  NotCounted: ([room]: Names, node: string, counter: string) =>
    say(
      counter === node ? 'capacity has not been checked yet' : `${node} has no current capacity check from ${counter}`,
      `roomfence drill ${room} checks it now`,
    ),
  VmsUnknown: (first: Names, count: number, reason: string, room: string) =>
    say(
      `the restart of ${plural(count, 'VM', 'VMs')} cannot be predicted; ${first[0]}: ${reason}`,
      `roomfence drill ${room} gives the reason for each`,
    ),
  ReplicasUnreported: (nodes: Names) =>
    say(`there is no current report on the replicas of ${firstNames(nodes)}`, 'run roomfence status there, or start the agent there'),
  DatastoreUnseen: (instances: Names, node: string) =>
    say(`${node} cannot see the datastore`, `run roomfence status on ${instances.join(' or ')}`),
  ControlPlaneUnknown: (_: Names, key: Component) => say(`the cluster does not show where ${COMPONENTS[key].name} runs`, stateIt(key)),
  ControlPlaneUnlabelled: (nodes: Names, key: Component) =>
    say(`${COMPONENTS[key].name} depends on ${firstNames(nodes)}, whose room is not known`, stateIt(key)),
  ControlPlaneMisstated: ([place]: Names, key: Component, rooms: Names) =>
    say(`"${place}", stated for ${COMPONENTS[key].name}, is neither ${rooms.join(', ')} nor outside`, stateIt(key)),
}

/** Agents have no right to read these. They change no verdict. */
const UNCHECKED = {
  VmsNotChecked: (_: Names, error: string) => say(`the VMs could not be read: ${error}`, 'check again with the right to list them'),
  SecretsNotChecked: (names: Names) => say(`whether these Secrets exist: ${firstNames(names)}`, checkEach(names, 'secret')),
  WatchdogsNotChecked: ([node]: Names) =>
    say(
      `whether the watchdogs open, and whether the other nodes have one like ${node}`,
      'run roomfence check on each node, before and after arming',
    ),
  ConfigMapsNotChecked: (names: Names) => say(`whether these ConfigMaps exist: ${firstNames(names)}`, checkEach(names, 'configmap')),
  ServiceAccountsNotChecked: (names: Names) =>
    say(`whether these ServiceAccounts exist: ${firstNames(names)}`, checkEach(names, 'serviceaccount')),
  NetworksNotChecked: (names: Names) =>
    say(`whether these network definitions exist: ${firstNames(names)}`, checkEach(names, 'network-attachment-definition')),
}

/** These may delay the failover. They change no verdict. */
const WARNINGS = {
  Webhook: ([configuration]: Names, hooks: Names, resources: Names) =>
    say(
      `webhook ${firstNames(hooks, 2)} fails closed on ${resources.join(', ')}, and all its pods are in this room, so the failover waits for it`,
      `${SPREAD}; or set failurePolicy: Ignore in ${configuration}`,
    ),
  WebhooksNotRead: () =>
    say('webhooks were not checked', 'grant the right to list webhook configurations and EndpointSlices, as deploy/10-rbac.yaml does'),
  TolerantController: ([name]: Names) =>
    say(
      `${name} tolerates the taints of a fence, and all its pods are in this room, so the failover does not move it`,
      `if VMs need it to start: ${SPREAD}`,
    ),
  DiskNotInTemplate: ([vm]: Names, claims: Names) =>
    say(
      `${vm} would return without ${claims.join(', ')}, which only its instance has`,
      'add the disk to the template of the VirtualMachine',
    ),
  VmRevived: (vms: Names) =>
    say(
      `${firstNames(vms)} is off since it was killed with its node, and the failover would start it too`,
      'start it now if it should run; otherwise stop it with virtctl stop',
    ),
  DrbdDriverUnlisted: ([driver]: Names) =>
    say(
      `the volumes of ${driver} are DRBD resources, but a failover neither relies on their freeze mode nor checks them for the newest data`,
      `add ${driver} to config.failover.drbdDrivers`,
    ),
  PriorityAnnotation: () =>
    say(
      `${PRIORITY_ANNOTATION} only orders the restarts. It reserves no space, and pods without volumes move first`,
      'give expendable pods a PriorityClass with a negative value: docs/operations.md, "Capacity"',
    ),
}

/** These only qualify other problems. */
const NOTES = {
  VolumesOfOffVms: (volumes: Names) => say(`only VMs that stay off use ${firstNames(volumes)}`, 'nothing'),
}

const BY_SEVERITY = { obstacle: OBSTACLES, unknown: UNKNOWNS, unchecked: UNCHECKED, warning: WARNINGS }
const CATALOGUE = { ...OBSTACLES, ...UNKNOWNS, ...UNCHECKED, ...WARNINGS, ...NOTES }

export type RoomProblem = Problem<keyof typeof CATALOGUE>

export function problem<Code extends RoomProblem['code']>(code: Code, ...fields: Parameters<(typeof CATALOGUE)[Code]>): RoomProblem {
  const words = CATALOGUE[code] as (...given: readonly unknown[]) => Advice
  return { code, subject: fields[0] ?? [], ...words(...fields) }
}

export const withSeverity = (severity: keyof typeof BY_SEVERITY, problems: readonly RoomProblem[]): readonly RoomProblem[] =>
  problems.filter(({ code }) => code in BY_SEVERITY[severity])

/** The subjects of these are DRBD resources. They count only for the VMs that need one of them. */
export const isOfVolumes = ({ code }: RoomProblem): boolean => code === 'NoOtherReplica' || code === 'ReplicaUnconfirmed'

/** These sum up the forecasts of single workloads. They count for the room, but never for another VM. */
const OF_WORKLOADS: ReadonlySet<string> = new Set<RoomProblem['code']>([
  'NoCapacity',
  'VmsStayDown',
  'VmsUnknown',
  'VmPreempted',
  'OperatorNeeded',
  'NoProof',
])

export const isOfWholeRoom = (one: RoomProblem): boolean => !OF_WORKLOADS.has(one.code) && !isOfVolumes(one)

const AGAINST_FENCE: ReadonlySet<string> = new Set<RoomProblem['code']>([
  'FencingSuspended',
  'VotersSilent',
  'VotersLeaving',
  'RoomWithoutVote',
  'NoWitness',
  'WitnessSilent',
  'WitnessWithoutVote',
  'TooFewVotes',
])

/** Whether it would prevent the fence itself, and not only the restarts. */
export const isAgainstFence = ({ code }: RoomProblem): boolean => AGAINST_FENCE.has(code)

/** The forecast of each room finds the same drivers. */
export const unlistedDrivers = (byRoom: readonly (readonly RoomProblem[])[]): readonly RoomProblem[] => [
  ...new Map(byRoom.flat().flatMap((one) => (one.code === 'DrbdDriverUnlisted' ? [[one.reason, one] as const] : []))).values(),
]
