/** The agent's metrics (docs/metrics.md lists them; a test compares). Base units, own registry. */
import { collectDefaultMetrics, Counter, Gauge, Histogram, Registry } from 'prom-client'

/** Everything up to a VM that takes minutes to boot. */
const RECOVERY_BUCKETS = [1, 2, 5, 10, 15, 20, 30, 45, 60, 90, 120, 180, 300, 600]

export type Metrics = ReturnType<typeof createMetrics>

export function createMetrics() {
  const registry = new Registry()
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: 100 })
  const make = makerOf(registry)
  addFormerNames(registry)
  return {
    registry,
    ...conditionMetrics(make),
    ...standingMetrics(make),
    ...evidenceMetrics(make),
    ...protocolMetrics(make),
    ...storageMetrics(make),
    ...datastoreMetrics(make),
    ...failoverMetrics(make),
    ...capacityMetrics(make),
    ...recoveryMetrics(make),
  }
}

/** Gauges that were renamed after a release. Alerts and dashboards still use the former names. */
const RENAMED = { roomfence_fencing_paused: 'roomfence_fencing_suspended', roomfence_held_workloads: 'roomfence_blocked_workloads' }

function addFormerNames(registry: Registry): void {
  for (const [name, current] of Object.entries(RENAMED)) {
    const gauge: Gauge = new Gauge({
      name,
      help: `Deprecated name of ${current}.`,
      registers: [registry],
      collect: async () => gauge.set((await registry.getSingleMetric(current)?.get())?.values[0]?.value ?? 0),
    })
  }
}

export interface AgentDescription {
  readonly node: string
  /** Undefined: not known yet. */
  readonly room: string | undefined
  readonly version: string
  readonly isDryRun: boolean
}

/** Labels every series with the reporting agent. The labels `room` and `node` are reserved for the subject. */
export function describeAgent({ registry, buildInfo, dryRun }: Metrics, { node, room, version, isDryRun }: AgentDescription): void {
  registry.setDefaultLabels({ agent_node: node, ...(room === undefined ? {} : { agent_room: room }) })
  buildInfo.set({ version }, 1)
  dryRun.set(isDryRun ? 1 : 0)
}

type Maker = ReturnType<typeof makerOf>

const makerOf = (registry: Registry) => ({
  gauge: <L extends string = never>(name: string, help: string, labelNames: readonly L[] = []) =>
    new Gauge<L>({ name: `roomfence_${name}`, help, labelNames: [...labelNames], registers: [registry] }),
  counter: <L extends string = never>(name: string, help: string, labelNames: readonly L[] = []) =>
    new Counter<L>({ name: `roomfence_${name}`, help, labelNames: [...labelNames], registers: [registry] }),
  histogram: (name: string, help: string, buckets: readonly number[]) =>
    new Histogram({ name: `roomfence_${name}`, help, buckets: [...buckets], registers: [registry] }),
})

const conditionMetrics = ({ gauge }: Maker) => ({
  condition: gauge('condition', '1 for each condition that holds. `roomfence status` prints its reason and next step.', [
    'id',
    'severity',
    'subject',
  ]),
  conditionAlert: gauge('condition_alert', '1 for each condition that has lasted long enough to raise an alert.', [
    'id',
    'severity',
    'subject',
    'summary',
    'next',
  ]),
})

const standingMetrics = ({ gauge }: Maker) => ({
  buildInfo: gauge('build_info', '1, with the version of this agent.', ['version']),
  dryRun: gauge('dry_run', '1 while this agent only decides and records.'),
  epoch: gauge('epoch', 'Number of the membership that this node has learned; -1 before genesis.'),
  isInstalled: gauge(
    'epoch_installed',
    '1 when majorities of the votes before and of the present ones are known to have learned the epoch.',
  ),
  permitRemaining: gauge('permit_remaining_seconds', 'How long this node may still run if nobody acks any more; 0 or less: it may not.'),
  containment: gauge('containment', '1 for the level that this node is at: none, pause or kill.', ['level']),
  containmentVerified: gauge(
    'containment_verified',
    '1 when the present pause or kill was verified; 0 while it is not, and while there is none.',
  ),
  containmentBlind: gauge(
    'containment_blind',
    '1 while this agent does not see the pods of its node: it verifies no pause and no kill, and states no watchdog.',
  ),
  fencedNodes: gauge('fenced_nodes', 'Nodes fenced in the present epoch, without those in maintenance.'),
  fencingSuspended: gauge('fencing_suspended', '1 while an operator has suspended all fencing.'),
  roomSurvivable: gauge(
    'room_survivable',
    '1 when the cluster would get on by itself if the room were lost now, as far as this agent knows; `roomfence status` says why not. None without a permit.',
    ['room'],
  ),
  operatorNeeded: gauge(
    'operator_needed',
    '1 for each thing that does not go on by itself: `next` is what to do, `wait` is fence, silence, datastore, or votes where this node has no permit.',
    ['wait', 'next'],
  ),
  roomsWithoutVote: gauge('rooms_without_vote', 'Rooms that run and do not vote, as too few of their nodes are back and in sync.'),
  nodesInMaintenance: gauge('nodes_in_maintenance', 'Nodes that an operator has put in maintenance, and whose agent runs.'),
  conflict: gauge('conflict', '1 when two memberships of the same epoch were seen: an operator must pick one.'),
  invariantBroken: gauge(
    'invariant_broken',
    '1 when this agent found an error of its own: its node is paused until the agent is restarted; the log and `roomfence status` say what it was.',
  ),
  formatInUse: gauge('format', 'Format of what agents say, agree on and store that the membership names; 0 before genesis.'),
  formatNewest: gauge('format_newest', 'Newest format that this program speaks.'),
  notUnderstood: gauge(
    'not_understood',
    '1 while this program does not know all that the membership says: nothing runs on its node until a newer version is installed.',
  ),
  otherTimes: gauge(
    'other_times',
    '1 for a time that the configuration of a node says otherwise than all go by: it is not in force before all say the same.',
    ['peer', 'time'],
  ),
  coordinator: gauge('coordinator', '1 while this agent executes fences.'),
  admissionPoliciesMissing: gauge(
    'admission_policies_missing',
    'Admission policies of roomfence that are not in force. With one missing, deaths are confirmed on control sockets alone.',
  ),
})

const evidenceMetrics = ({ gauge, counter }: Maker) => ({
  peerSilence: gauge('peer_silence_seconds', 'Time since a peer that is not in maintenance was last heard on any heartbeat path.', [
    'peer',
  ]),
  peerStorageConnected: gauge('peer_storage_connected', '1 while a DRBD connection to the peer is up.', ['peer']),
  packetsSent: counter('packets_sent_total', 'Packets sent by this process.'),
  packetsReceived: counter('packets_received_total', 'Packets taken by this process.'),
  packetsRefused: counter('packets_refused_total', 'Packets that were not believed, by reason.', ['reason']),
  packetsUnsent: counter('packets_unsent_total', 'Packets that could not be sent, by reason.', ['reason']),
  packetsDropped: counter(
    'packets_dropped_total',
    'Packets that the kernel dropped because this process did not take them in time: what it did not hear then is no silence of others.',
  ),
  receiveBuffer: gauge('receive_buffer_bytes', 'What the kernel keeps of heartbeats while this process is busy, by path the least.'),
  peerMoved: gauge('peer_at_other_address', '1 for a peer that sends from another address than it is known by: it gets no answers.', [
    'peer',
    'known',
    'seen',
  ]),
  witnessReachable: gauge('witness_reachable', '1 while the witness answers.'),
  witnessVoting: gauge('witness_voting', '1 while the witness has a vote in the present epoch.'),
  apiReachable: gauge('api_reachable', '1 while an API server answers that it is ready.'),
  watchdogArmed: gauge('watchdog_armed', '1 while the watchdog is open and petted by this agent.'),
  bmcsUnusable: gauge(
    'bmcs_unusable',
    'BMCs that this agent could not have switch off their node, without those of fenced nodes; `roomfence check` says why.',
  ),
  resets: counter('resets_total', 'Times this node reset itself, by what could not be verified: pause or kill. Kept over boots.', [
    'cause',
  ]),
  watchdogFailures: counter('watchdog_failures_total', 'Pets that the device did not take.'),
})

const protocolMetrics = ({ counter, histogram }: Maker) => ({
  fences: counter('fences_total', 'Fences learned by this agent.'),
  vetoes: counter('vetoes_total', 'Vetoes of this voter and refusals of its own proposals.'),
  permitLosses: counter('permit_losses_total', 'Times this node lost its permit and paused.'),
  late: counter('late_total', 'Times this agent was late itself and lost the right to accuse.'),
  persistSeconds: histogram(
    'persist_seconds',
    'Time to bring a promise or a membership to disk, fsync included.',
    [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1, 5],
  ),
  logLinesDropped: counter('log_lines_dropped_total', 'Lines of the log that nobody read in time: stdout was full.'),
  persistFailures: counter('persist_failures_total', 'Writes of the durable state that failed: until one holds, this node says nothing.'),
})

const storageMetrics = ({ gauge, counter }: Maker) => ({
  storageResources: gauge('storage_resources', 'DRBD resources on this node.'),
  storageUnprotected: gauge(
    'storage_resources_without_freeze_mode',
    'DRBD resources on this node for which freeze mode does not hold: no storage proof.',
  ),
  volumesWithoutReplica: gauge(
    'storage_volumes_without_replica',
    'DRBD volumes written on this node of which the room, another one, has no replica that is UpToDate: none while the whole room is fenced.',
    ['room'],
  ),
  storageFrozen: gauge('storage_resources_frozen', 'DRBD resources on this node that are Primary here and whose I/O stands still.'),
  storagePathCut: gauge(
    'storage_path_cut_resources',
    'DRBD resources whose writer on this node stands still because the storage path to a peer that lives is cut.',
    ['peer'],
  ),
  replicasSkipped: gauge(
    'storage_replicas_skipped',
    'Connected replicas of a peer that get no write of this node: they must be invalidated before that connection is lost.',
    ['peer'],
  ),
  drbdFailures: counter('drbd_command_failures_total', 'Commands of drbdsetup that failed, by command; each is tried again.', ['command']),
})

/** The API server's datastore, on the nodes that have an instance of it. */
const datastoreMetrics = ({ gauge, counter }: Maker) => ({
  datastorePrimary: gauge('datastore_primary', '1 while the datastore’s instance on this node is the primary.'),
  datastoreInSync: gauge(
    'datastore_in_sync',
    '1 while both instances of the datastore have every acknowledged write: whichever room is lost, the other one can go on.',
  ),
  datastoreWaiting: gauge(
    'datastore_waiting',
    '1 while the datastore stands still until an operator decides; `roomfence status` says why.',
  ),
  datastoreActions: counter('datastore_actions_total', 'What the datastore’s instance on this node was told, by action and outcome.', [
    'action',
    'outcome',
  ]),
})

const failoverMetrics = ({ gauge, counter }: Maker) => ({
  failoverEvents: counter('failover_events_total', 'Steps of the failover, by kind.', ['kind']),
  blockedWorkloads: gauge('blocked_workloads', 'Workloads that the present failover holds back, with their reasons in the Fence object.'),
  unplaced: gauge(
    'unplaced_workloads',
    'Pods made since a present fence that no node takes, with the scheduler’s reasons in the Fence object.',
  ),
  unfenceBackoff: gauge(
    'unfence_backoff_seconds',
    'How long the un-fence of a node that was fenced again soon after its last one still has to wait.',
    ['node'],
  ),
  attachmentsLate: gauge(
    'volume_attachments_late',
    'VolumeAttachments of fenced nodes that are past their deadline, by whether only one node may have the volume (blocks) or many.',
    ['blocks'],
  ),
})

const capacityMetrics = ({ gauge, counter }: Maker) => ({
  capacityMovingCpu: gauge('capacity_moving_cpu_cores', 'Processors requested by the pods that would move if the room were lost.', [
    'room',
  ]),
  capacityMovingMemory: gauge('capacity_moving_memory_bytes', 'Memory requested by the pods that would move if the room were lost.', [
    'room',
  ]),
  capacityMovingPods: gauge('capacity_moving_pods', 'Pods that would move if the room were lost.', ['room']),
  capacityFreeCpu: gauge('capacity_free_cpu_cores', 'Processors that the nodes left would have free if the room were lost.', ['room']),
  capacityFreeMemory: gauge('capacity_free_memory_bytes', 'Memory that the nodes left would have free if the room were lost.', ['room']),
  capacityUnplaced: gauge('capacity_unplaced_pods', 'Pods that would find no node by their requests if the room were lost.', ['room']),
  unguarded: gauge('node_unguarded', '1 for each node that runs VMs or pods of StatefulSets and is no member: it is never fenced.', [
    'node',
  ]),
  capacityCounts: counter('capacity_counts_total', 'Counts of the above by this agent, by outcome: ok or failed.', ['outcome']),
})

const recoveryMetrics = ({ gauge, counter, histogram }: Maker) => ({
  fencePhase: gauge('fence_phase', '1 for the phase of each present fence, by the agent that executes it.', ['fence', 'phase']),
  fenceSeconds: histogram(
    'fence_seconds',
    'From the fence being learned by the coordinator until all that ran there has settled.',
    RECOVERY_BUCKETS,
  ),
  recoverySeconds: histogram(
    'vm_recovery_seconds',
    'From the fence being learned by the coordinator to the VM running on a survivor.',
    RECOVERY_BUCKETS,
  ),
  kubernetesCalls: counter('kubernetes_calls_total', 'Calls to the API server, by method and outcome.', ['method', 'outcome']),
})
