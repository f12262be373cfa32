/** The agent's metrics (docs/reference/metrics.md lists them; a test compares). Base units, own registry. */
import { collectDefaultMetrics, Counter, Gauge, Histogram, Registry } from 'prom-client'

/** Everything up to a VM that takes minutes to boot. */
const RECOVERY_BUCKETS = [1, 2, 5, 10, 15, 20, 30, 45, 60, 90, 120, 180, 300, 600]

export type Metrics = ReturnType<typeof createMetrics>

export function createMetrics() {
  const registry = new Registry()
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: 100 })
  const gauge = <L extends string = never>(name: string, help: string, labelNames: readonly L[] = []) =>
    new Gauge<L>({ name: `roomfence_${name}`, help, labelNames: [...labelNames], registers: [registry] })
  const counter = <L extends string = never>(name: string, help: string, labelNames: readonly L[] = []) =>
    new Counter<L>({ name: `roomfence_${name}`, help, labelNames: [...labelNames], registers: [registry] })
  const histogram = (name: string, help: string, buckets: readonly number[]) =>
    new Histogram({ name: `roomfence_${name}`, help, buckets: [...buckets], registers: [registry] })
  addFormerNames(registry)
  return {
    registry,

    // Conditions.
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

    // The standing of this agent.
    buildInfo: gauge('build_info', '1, with the version and commit of this agent.', ['version', 'commit']),
    dryRun: gauge('dry_run', '1 while this agent only decides and records.'),
    epoch: gauge('epoch', 'Number of the membership that this node has learned; -1 before genesis.'),
    isInstalled: gauge('epoch_installed', '1 when majorities of the previous and the current votes are known to have learned the epoch.'),
    permitRemaining: gauge(
      'permit_remaining_seconds',
      'Time until this node loses its permit if no more acks arrive. Zero or less means no permit.',
    ),
    containment: gauge('containment', '1 for the current containment level: none, pause or kill.', ['level']),
    containmentVerified: gauge('containment_verified', '1 while a pause or kill is in effect and verified.'),
    containmentBlind: gauge(
      'containment_blind',
      '1 while this agent cannot see the pods of its node, and so cannot verify a pause or kill.',
    ),
    fencedNodes: gauge('fenced_nodes', 'Nodes fenced in the present epoch, without those in maintenance.'),
    fencingSuspended: gauge('fencing_suspended', '1 while an operator has suspended all fencing.'),
    rebootAllowed: gauge('reboot_allowed', '1 if `roomfence check-reboot` would succeed for this node.'),
    roomSurvivable: gauge('room_survivable', '1 if the loss of this room would need no operator. Absent if this agent cannot tell.', [
      'room',
    ]),
    operatorNeeded: gauge(
      'operator_needed',
      '1 for each problem that needs an operator. `next` is the step to take; `wait` is fence, silence, datastore or votes.',
      ['wait', 'next'],
    ),
    roomsWithoutVote: gauge('rooms_without_vote', 'Rooms that run and do not vote, as too few of their nodes are back and in sync.'),
    nodesInMaintenance: gauge('nodes_in_maintenance', 'Nodes that an operator has put in maintenance, and whose agent runs.'),
    conflict: gauge('conflict', '1 when two memberships of the same epoch were seen: an operator must pick one.'),
    invariantBroken: gauge('invariant_broken', '1 after an internal error. The node stays paused until the agent is restarted.'),
    formatInUse: gauge('format', 'The state and wire format that the cluster uses; 0 before genesis.'),
    formatNewest: gauge('format_newest', 'The newest format that this agent supports.'),
    notUnderstood: gauge('not_understood', '1 while this agent is too old for the membership. Its node runs nothing until it is upgraded.'),
    otherTimes: gauge('other_times', '1 if a configured timing differs from the agreed one, which stays in force until all nodes match.', [
      'peer',
      'time',
    ]),
    coordinator: gauge('coordinator', '1 while this agent executes fences.'),
    admissionPoliciesMissing: gauge(
      'admission_policies_missing',
      'Admission policies that are not in force. Without them, confirmations work only on the control socket.',
    ),

    // Heartbeats and other evidence.
    peerSilence: gauge('peer_silence_seconds', 'Time since a peer that is not in maintenance was last heard on any heartbeat path.', [
      'peer',
    ]),
    peerStorageConnected: gauge('peer_storage_connected', '1 while a DRBD connection to the peer is up.', ['peer']),
    packetsSent: counter('packets_sent_total', 'Packets sent by this process.'),
    packetsReceived: counter('packets_received_total', 'Packets accepted by this process.'),
    packetsRefused: counter('packets_refused_total', 'Rejected packets, by reason.', ['reason']),
    packetsUnsent: counter('packets_unsent_total', 'Packets that could not be sent, by reason.', ['reason']),
    packetsDropped: counter('packets_dropped_total', 'Packets that the kernel dropped because this process did not read them in time.'),
    receiveBuffer: gauge('receive_buffer_bytes', 'Size of the smallest receive buffer among the heartbeat paths.'),
    peerMoved: gauge('peer_at_other_address', '1 for a peer that sends from an unknown address, and so gets no answers.', [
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
      'Power switches of unfenced nodes that this agent cannot use. `roomfence check` gives the reason.',
    ),
    resets: counter(
      'resets_total',
      'Self-resets of this node, by the containment that could not be verified: pause or kill. Kept across reboots.',
      ['cause'],
    ),
    watchdogFailures: counter('watchdog_failures_total', 'Failed writes to the watchdog device.'),

    // The protocol.
    fences: counter('fences_total', 'Fences learned by this agent.'),
    vetoes: counter('vetoes_total', 'Vetoes of this voter and refusals of its own proposals.'),
    permitLosses: counter('permit_losses_total', 'Times this node lost its permit and paused.'),
    late: counter('late_total', 'Times this agent was delayed so long that it ignored the silence of its peers.'),
    persistSeconds: histogram(
      'persist_seconds',
      'Time to save the durable state, including fsync.',
      [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1, 5],
    ),
    logLinesDropped: counter('log_lines_dropped_total', 'Log lines that were dropped because stdout was full.'),
    persistFailures: counter('persist_failures_total', 'Failed saves of the durable state. The node does not vote until a save succeeds.'),

    // DRBD.
    storageResources: gauge('storage_resources', 'DRBD resources on this node.'),
    storageUnprotected: gauge(
      'storage_resources_without_freeze_mode',
      'DRBD resources on this node without freeze mode, and so without a storage proof.',
    ),
    volumesWithoutReplica: gauge(
      'storage_volumes_without_replica',
      'DRBD volumes written on this node that have no UpToDate replica in this room. Absent for a fenced room.',
      ['room'],
    ),
    storageFrozen: gauge('storage_resources_frozen', 'DRBD resources that are Primary on this node and whose I/O is frozen.'),
    resyncVolumes: gauge('storage_resync_volumes', 'DRBD volumes of the whole site that are resyncing, as this agent knows.'),
    resyncLeft: gauge('storage_resync_left_bytes', 'What those resyncs still have to copy.'),
    resyncSeconds: gauge('storage_resync_left_seconds', 'The time until they end at the present rate. NaN while one makes no progress.'),
    storagePathCut: gauge(
      'storage_path_cut_resources',
      'DRBD resources that are frozen on this node because the storage path to a live peer is cut. `maintenance` has the options of the command that ends that.',
      ['peer', 'maintenance'],
    ),
    replicasSkipped: gauge(
      'storage_replicas_skipped',
      'Replicas that this node knows to be suspect, to differ, or to be stuck before a resync. `peer` is the node of the replica.',
      ['peer'],
    ),
    replicaRepairs: counter('storage_repairs_total', 'Copies that this agent ordered to a suspect replica: `marked` blocks, or `full`.', [
      'copy',
    ]),
    drbdFailures: counter('drbd_command_failures_total', 'Commands of drbdsetup that failed, by command.', ['command']),

    // The API server's datastore, on the nodes that have an instance of it.
    datastorePrimary: gauge('datastore_primary', '1 while the datastore’s instance on this node is the primary.'),
    datastoreInSync: gauge('datastore_in_sync', '1 while both datastore instances have every acknowledged write.'),
    datastoreWaiting: gauge('datastore_waiting', '1 while the datastore waits for an operator. `roomfence status` gives the reason.'),
    datastoreActions: counter('datastore_actions_total', 'Commands sent to the datastore instance on this node, by action and outcome.', [
      'action',
      'outcome',
    ]),

    // The failover.
    failoverEvents: counter('failover_events_total', 'Steps of the failover, by kind.', ['kind']),
    blockedWorkloads: gauge('blocked_workloads', 'Workloads that the present failover holds back, with their reasons in the Fence object.'),
    unplaced: gauge('unplaced_workloads', 'Pods created since a current fence that cannot be scheduled. The Fence has the reasons.'),
    unfenceBackoff: gauge('unfence_backoff_seconds', 'Remaining back-off before a flapping node can be un-fenced.', ['node']),
    attachmentsLate: gauge(
      'volume_attachments_late',
      'VolumeAttachments of fenced nodes that are past their deadline, by whether only one node may have the volume (blocks) or many.',
      ['blocks'],
    ),

    // The capacity count.
    capacityMovingCpu: gauge('capacity_moving_cpu_cores', 'Processors requested by the pods that would move if the room were lost.', [
      'room',
    ]),
    capacityMovingMemory: gauge('capacity_moving_memory_bytes', 'Memory requested by the pods that would move if the room were lost.', [
      'room',
    ]),
    capacityMovingPods: gauge('capacity_moving_pods', 'Pods that would move if the room were lost.', ['room']),
    capacityFreeCpu: gauge('capacity_free_cpu_cores', 'Free CPU on the surviving nodes if the room were lost.', ['room']),
    capacityFreeMemory: gauge('capacity_free_memory_bytes', 'Free memory on the surviving nodes if the room were lost.', ['room']),
    capacityUnplaced: gauge('capacity_unplaced_pods', 'Pods that would find no node if the room were lost.', ['room']),
    unguarded: gauge('node_unguarded', '1 for each node that runs VMs or StatefulSet pods but is not a member, and so is never fenced.', [
      'node',
    ]),
    capacityCounts: counter('capacity_counts_total', 'Capacity checks by this agent, by outcome: ok or failed.', ['outcome']),

    // Recovery.
    fencePhase: gauge('fence_phase', '1 for the phase of each present fence, by the agent that executes it.', ['fence', 'phase']),
    fenceSeconds: histogram(
      'fence_seconds',
      'Time from when the coordinator learns a fence until all its workloads have settled.',
      RECOVERY_BUCKETS,
    ),
    recoverySeconds: histogram(
      'vm_recovery_seconds',
      'Time from when the coordinator learns a fence until a VM runs on a survivor.',
      RECOVERY_BUCKETS,
    ),
    kubernetesCalls: counter('kubernetes_calls_total', 'Calls to the API server, by method and outcome.', ['method', 'outcome']),

    // Only the coordinator has series of these.
    roomState: gauge(
      'room_state',
      'State of each room as this agent sees it: 0 running, 1 resyncing, 2 degraded, 3 in maintenance, 4 fenced, 5 paused, 6 silent.',
      ['room'],
    ),
    nodeState: gauge('node_state', 'Like `roomfence_room_state`, for each node.', ['member', 'room']),
    vms: gauge('vms', 'VMs by state: running, starting, frozen, paused, down, unknown or off. Absent until read.', ['state']),
    vmStall: gauge('vm_stall_seconds', 'How long a VM is, or was last, frozen or paused. The last 50 stalls.', ['vm']),
    vmsDown: gauge('vms_down', 'VMs that ran before a fence, do not run now, and need an operator. Absent if this agent cannot tell.'),
    vmDownSince: gauge(
      'vm_down_since_timestamp_seconds',
      'Last sign of life of a VM that has not returned. `state` is starting or down. At most 50, down ones first.',
      ['vm', 'state', 'reason', 'fence'],
    ),
    vmProtection: gauge('vm_protection', 'VMs by what the loss of their room would do: protected, unprotected, unknown or off.', [
      'room',
      'state',
    ]),
    vmUnprotected: gauge('vm_unprotected', '1 for a VM that would stay down if its room were lost. At most 50 VMs.', [
      'vm',
      'room',
      'reason',
    ]),
    fenceStart: gauge('fence_start_timestamp_seconds', 'Last sign of life before each of the last 20 fences. `cause` is loss or planned.', [
      'fence',
      'subject',
      'cause',
    ]),
    fenceEnd: gauge('fence_end_timestamp_seconds', 'When the last node of a fence was un-fenced, and by whom.', ['fence', 'operator']),
    fenceVms: gauge('fence_vms', 'VMs of a fence, by state: running, starting, down or off.', ['fence', 'state']),
    fenceDowntime: gauge('fence_longest_downtime_seconds', 'Longest VM downtime of a fence.', ['fence']),
    memberState: gauge('member_state', 'State of each node: 0 votes, 1 has no vote yet, 2 in maintenance, 3 fenced.', ['member', 'room']),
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
  readonly commit: string
  readonly isDryRun: boolean
}

/** Labels every series with the reporting agent. The labels `room` and `node` are reserved for the subject. */
export function describeAgent({ registry, buildInfo, dryRun }: Metrics, { node, room, version, commit, isDryRun }: AgentDescription): void {
  registry.setDefaultLabels({ agent_node: node, ...(room === undefined ? {} : { agent_room: room }) })
  buildInfo.set({ version, commit }, 1)
  dryRun.set(isDryRun ? 1 : 0)
}
