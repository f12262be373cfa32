/** Rules that the simulator's mutations do not cover, each with the unit test that must fail without it. */
import { edit } from '../support/mutation.ts'

const caughtBy = (test: string, file: string, changes: Readonly<Record<string, string>>) =>
  Object.entries(changes).map(([find, replace]) => ({ test, edit: edit(file, find, replace) }))

const REAL = 'test/kernel/real-volumes'
const DATASTORE = 'src/datastore/takeover'
const HELD = 'src/failover/plan/held-mounts'
const NEXT_STEP = 'src/storage/drbd/replicas/next-step'
const SELF_RESET = 'src/protocol/self-reset'

export const ruleMutations = [
  ...caughtBy(DATASTORE, 'datastore/takeover.ts', {
    'OLDEST_STATEMENT_MS = 10_000': 'OLDEST_STATEMENT_MS = Infinity',
    'lastFence === 0 || epoch > lastFence': 'lastFence === 0 || epoch !== lastFence',
    'latest < 0 || !isSinceFence(own, latest)': 'false',
    'if (mayOpen) return': 'if (mayServe) return',
    'isAgreed && facts.isWithdrawn': 'isAgreed',
    'heard.statement.wentOnFor <= latest': 'true',
  }),
  ...caughtBy(DATASTORE, 'datastore/own-statement.ts', {
    ' && followedTo >= since': '',
    '(isHandingOver(pair) && isShut(reading, pair.lastAction))': 'isHandingOver(pair)',
  }),
  ...caughtBy(REAL, 'containment/pods.ts', { ', ...writes.pending(open).map(stillOpen)': '' }),
  ...caughtBy(REAL, 'containment/open-volumes.ts', {
    '...ofPods, ...staged': '...ofPods',
    "['ext4', 'xfs']": '[]',
    'node?.isBlockDevice() !== true': 'true',
  }),
  ...caughtBy('src/containment/open-volumes', 'containment/open-volumes.ts', {
    "writes === '0'": 'true',
    'memory?.save([...known.values()])': '',
    '.includes(basename(path))': '.includes("")',
  }),
  ...caughtBy('src/containment/kernel-writes', 'containment/kernel-writes.ts', {
    'isClean = isHeldSinceBoot': 'isClean = true',
    'unstarted.has(podUid)': 'true',
    "hasRun === false ? 'frozen' : 'no-cgroup'": "'frozen'",
  }),
  ...caughtBy('src/containment/containment', 'containment/kill.ts', {
    "({ role }: Resource) => role !== 'Secondary'": "(one: Resource) => one.role !== 'Secondary' || one.forceIoFailures",
  }),
  ...caughtBy(SELF_RESET, 'protocol/consent.ts', { 'isClaimed && !isTrue': 'false' }),
  ...caughtBy(SELF_RESET, 'protocol/step.ts', { 'ack.sequence >= state.process.terms.fromSequence': 'true' }),
  ...caughtBy(SELF_RESET, 'protocol/wake.ts', { 'process.sentAtMs.clear()': '', 'process.permitSeenAtMs = -Infinity': '' }),
  ...caughtBy(SELF_RESET, 'protocol/self-reset.ts', {
    'terms.isAcked || isNewcomer(state)': 'true',
    'own.incarnation === self.incarnation': 'true',
    'durable.isWatchdogWithdrawn || process.workloads.areHeld': 'false',
    'process.watchdogMs === undefined && ': '',
    'containment.targetSinceMs + watchdogMs': '-Infinity',
    ' && withdrawal === undefined': '',
    'format >= LONG_GRACE_FORMAT && ': '',
    '0 : terms.graceMs': '0 : 0',
    'Math.min(graceMs, grantedGraceMs(state))': 'graceMs',
    'Math.min(graceMs, timings.unmountGraceMs)': 'graceMs',
    'containment.pausedAtMs + 2 * timings.killMs': 'Infinity',
  }),
  ...caughtBy(SELF_RESET, 'protocol/running.ts#isCleared', { ' && workloads.isEmpty === true': '' }),
  ...caughtBy('src/protocol/acceptor', 'protocol/acceptor.ts#onPrepare', { ' && canFinish': '' }),
  ...caughtBy('src/protocol/consent.step', 'protocol/running.ts#reviewShutdown', { ' && !isFenceExpected(state, nowMs)': '' }),
  ...caughtBy(SELF_RESET, 'protocol/step.ts#onDoors', { ' && watchdogMs === undefined': '' }),
  ...caughtBy('src/protocol/power', 'protocol/power.ts', {
    '!isOff || isBmcDistrusted(state, node)': '!isOff',
    ' && !isBmcDistrusted(state, node)': '',
  }),
  ...caughtBy('src/containment/watchdog.test', 'containment/watchdog.ts', { 'refuseUnreliable(device, folder, identity, options)': '' }),
  ...caughtBy('src/agent/guard/petting', 'agent/guard/petting.ts', { '!isStuck && ': '', ' && !measured?.isSurvived': '' }),
  ...caughtBy('src/agent/guard/guard.host', 'agent/guard/guard.ts', {
    'clearShutdownMarker(stateDirectory)': '',
    "options.feed({ kind: 'woke' })": '',
  }),
  ...caughtBy('src/agent/guard/host-stopping', 'agent/guard/host-stopping.ts', { '(isAnnounced && ': '(' }),
  ...caughtBy('test/agent/reinstallation', 'agent/lifecycle/exit.ts', { 'isLeft ? SAVE_WITHIN_MS : 0': '0' }),
  ...caughtBy('src/agent/guard/bound-pods', 'agent/guard/bound-pods.ts', { '[randomUUID(), JSON_NULL]': '[]' }),
  ...caughtBy('src/boot-guard/boot-guard', 'boot-guard/peer-agents.ts', { "=== 'ECONNREFUSED'": "!== ''" }),
  ...caughtBy('src/failover/plan/plan.array', 'failover/plan/out-of-service.ts', {
    "handle]) : proofs.node(node, 'kernel')": 'handle]) : proofs.node(node)',
    'withVolumes.push(node)': ';',
    'snapshot.nodes.get(node)?.hasInTreeVolumes': 'false',
    'hasRebooted(node, input) || ': '',
  }),
  ...caughtBy('src/failover/plan/plan.array', 'failover/plan/attachments.ts', {
    'node === name': 'false',
    'hasInTreeVolumes === true': 'uid === ""',
    "kind === 'ready' || kind === 'stuck')": 'true)',
  }),
  ...caughtBy(HELD, 'failover/plan/held-mounts.ts', {
    ' || node?.isUnready === true': '',
    'isReporting(node) || ': '',
    ' || !isOff(proofs.node(name as NodeId))': '',
    "phase === 'Pending'": 'false',
    ' && isReporting(evidence.snapshot.nodes.get(verdict.pod.nodeName))': '',
    "verdict.proof === 'network' || ": '',
    "kind !== 'drbd'": 'true',
  }),
  ...caughtBy(HELD, 'failover/plan/out-of-service.ts', {
    ', ...holding.map(({ pod }) => pod.nodeName)': '',
    ' && !attachment.isTerminating': '',
  }),
  ...caughtBy(HELD, 'failover/plan/stages.ts', {
    'isGraceful: true': '',
    'sameBootSteps(input, findings)': '[]',
    'backInServiceSteps(input, findings)': '[]',
  }),
  ...caughtBy(HELD, 'failover/plan/waves.ts', { 'ending.has(uid) || ': '' }),
  ...caughtBy(HELD, 'failover/plan/record.ts', { 'open.isLeftToKubelet': 'false' }),
  ...caughtBy('src/agent/guard/guard.test', 'protocol/running.ts#mayKeepHeldMounts', {
    'state.durable.bootId !== state.self.bootId': 'false',
    'isAcked(state, nowMs)': 'false',
  }),
  ...caughtBy('src/agent/guard/guard.test', 'containment/kernel-writes.ts', { ' && mayKeepHeldMounts()': '' }),
  ...caughtBy('src/agent/genesis/introduce', 'agent/genesis/introduce.ts', {
    ' || published.permittedIn !== identity.permittedIn': '',
    'savedBoot !== bootId': 'true',
  }),
  ...caughtBy('src/failover/run/taint-node', 'failover/run/taint-node.ts', { 'bootId !== node.bootId': 'false' }),
  ...caughtBy('src/failover/plan/plan.shutdown', 'failover/plan/vm.ts', { ' && record.phaseBefore !== NODE_SHUTDOWN_PHASE': '' }),
  ...caughtBy('src/agent/guard/petting', 'agent/guard/petting.ts#createPetting', {
    '!watchdog || !mayStateWatchdog(options)': '!watchdog',
  }),
  ...caughtBy('src/storage/drbd/runtime/host', 'storage/drbd/execute.ts#runLine', { '!isWrongNamespace(refused)': 'true' }),
  ...caughtBy('src/storage/drbd/runtime/storage-status', 'storage/drbd/runtime/storage-status.ts#storageStatus', {
    "'Primary' || isDiskless(resource)": "'Primary'",
  }),
  ...caughtBy('src/storage/drbd/runtime/plans', 'storage/drbd/runtime/plans.ts#stepsOfEpoch', { 'plannedIn !== epoch()': 'false' }),
  ...caughtBy(NEXT_STEP, 'storage/drbd/replicas/views.ts#isInGrace', { 'nowMs - learnedAtMs < GRACE_MS': 'false' }),
  ...caughtBy(NEXT_STEP, 'storage/drbd/tie-breaker.ts#planTieBreakerLeaving', { 'leaving.has(one.peer)': 'false' }),
  ...caughtBy(NEXT_STEP, 'storage/drbd/removal.ts#mayBeRemoved', {
    'isDisklessPeer(connection) &&': '',
    "connection.peerRole === 'Secondary'": 'true',
  }),
  ...caughtBy(NEXT_STEP, 'storage/drbd/replicas/releases.ts#createReleases', { 'suspended.fencing ||': '', 'hasPod ||': '' }),
  ...caughtBy('src/storage/drbd/memory.test', 'storage/drbd/memory.ts#whileAway', {
    'before.isVouched ||': '',
    '|| before.hasFollowed === true': '',
    'before.losses ?? 0': 'before.losses ?? Infinity',
  }),
  ...caughtBy('src/storage/drbd/memory.test', 'storage/drbd/memory.ts#whileConnected', {
    'known.losses ?? -1': 'known.losses ?? Infinity',
    '|| known.isInherited === true': '',
  }),
  ...caughtBy('src/storage/drbd/runtime/host.test', 'storage/drbd/firewall.ts#createFirewall', { 'restored.length > 0': 'false' }),
  ...caughtBy('src/storage/drbd/runtime/host.test', 'storage/drbd/runtime/host.ts#createHost', { ', ...notUp': '' }),
  ...caughtBy('src/storage/drbd/memory.test', 'storage/drbd/memory.ts#noticedByPeer', { 'hasMissedOne || ': '' }),
  ...caughtBy('src/storage/drbd/doubt.test', 'storage/drbd/doubt.ts#behindUntilMs', {
    '+ LONGEST_SHUTDOWN_MS': '+ Infinity',
    'absent.every(isKnownBehind)': 'absent.some(isKnownBehind)',
  }),
  ...caughtBy('src/storage/drbd/replicas/freeze-statements', 'storage/drbd/replicas/freeze-statements.ts#isOfLastConnection', {
    'isIdentified || ': '',
    ' && losses === memory.peerLosses': '',
  }),
  ...caughtBy('src/protocol/cut-off', 'protocol/cut-off.ts', {
    'isOwnRoomSplit && ': '',
    'lead < 0': 'true',
    'Math.max(heardAtMs, aliveAtMs)': 'heardAtMs',
    'Math.min(agoMs, memory.startedAgoMs)': 'agoMs',
    'nowMs - seenAtMs < timings.detectNodeMs': 'false',
  }),
  ...caughtBy('src/protocol/contact', 'protocol/contact.ts#coordinator', { '!isUnacked': 'true' }),
  ...caughtBy('src/protocol/shutdown', 'protocol/shutdown.ts#awaitedReturns', {
    'isLastVoter || ': '',
    ' || statement?.isLeaving !== false': '',
  }),
  ...caughtBy('src/containment/cgroup.test', 'containment/cgroup.ts#cgroupGrip', { "freeze.trim() === '1'": 'false' }),
  ...caughtBy('src/agent/guard/long-grace', 'agent/guard/long-grace.ts#watchLongGrace', {
    'mayRelease && evictionMs': 'evictionMs',
    'evictionMs >= LONG_GRACE_MS': 'true',
    'isFreezeMode && isAllowed': 'isAllowed',
    'configuration.containment.unmountGraceMs !== undefined': 'false',
    '!options.areVmsOnDrbd()': 'false',
  }),
  ...caughtBy('src/agent/guard/long-grace', 'agent/guard/long-grace.ts', { 'isFenced(connection.peer)': 'false' }),
  ...caughtBy('src/containment/pods.test', 'containment/pods.ts', {
    '(await judge(paused)).length === 0': 'true',
    'isEmpty = found.length === 0': 'isEmpty ||= found.length === 0',
  }),
  ...caughtBy(SELF_RESET, 'protocol/running.ts#isCleared', {
    '!workloads.hasOpenVolumes': 'true',
    'containment.isVerified': 'true',
    'workloads.isEmpty === true': 'true',
  }),
  ...caughtBy(SELF_RESET, 'protocol/self-reset.ts#patienceUntilMs', {
    'hasKilled && workloads.isEmpty === true': 'false',
    'workloads.isEmpty === true': 'true',
    '!workloads.hasOpenVolumes': 'true',
    'process.isFreshBoot || hasKilled': 'process.isFreshBoot',
    'isOut(state)': "state.epoch.own?.standing === 'fenced'",
  }),
  ...caughtBy(SELF_RESET, 'protocol/self-reset.ts#SLOW_KILL_MS', { '30_000': '0' }),
  ...caughtBy('src/protocol/rejoin', 'protocol/rejoin.ts#returnPolicy', { 'rejoinAfterMs === undefined': 'true' }),
  ...caughtBy('src/storage/drbd/doubt', 'storage/drbd/doubt.ts#behindUntilMs', {
    'areAllKnown &&': '',
    'absent.every(isKnownBehind)': 'true',
  }),
  ...caughtBy('test/contract/witness-dns', 'witness/last-address.ts#createLastAddress', { 'readAddress(file, host)': 'undefined' }),
  ...caughtBy('src/storage/drbd/version', 'storage/drbd/version.ts#judgeVersion', { "isBefore(version, '9.1.7')": 'false' }),
  ...caughtBy('src/storage/longhorn/judge', 'storage/longhorn/judge.ts#noteModes', { 'dataIds.get(name) ??': '' }),
  ...caughtBy('src/storage/network-fence/closed-storage.proof', 'storage/network-fence/ceph-namespaces.ts#cephNamespaceProblem', {
    'items.length > 0': 'false',
  }),
  ...caughtBy('src/preflight/linstor-lines', 'preflight/linstor-lines.ts', {
    'placeCount < 2 ||': '',
    'resource.isBalanced &&': 'false &&',
    "FREEZING, protocol: 'C'": 'FREEZING',
  }),
  ...caughtBy('src/unfence/agent-report', 'unfence/agent-report.ts#agentReport', { '&& isDetached !== true': '' }),
]
