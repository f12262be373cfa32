/** Rules that neither the simulator's mutations nor `npm run test:mutation` cover, each with the unit test that must fail without it. */
import { edit } from '../../support/mutation.ts'

const caughtBy = (test: string, file: string, changes: Readonly<Record<string, string>>) =>
  Object.entries(changes).map(([find, replace]) => ({ test, edit: edit(file, find, replace) }))

const REAL = 'test/integration/kernel/real-volumes'
const DATASTORE = 'src/domain/datastore/takeover'
const NEXT_STEP = 'src/domain/drbd/plan/next-step'
const SELF_RESET = 'src/consensus/protocol/self-reset'

export const ruleMutations = [
  ...caughtBy('src/domain/drbd/runtime/storage.test', 'domain/drbd/runtime/storage.ts', {
    'volume.isAwaited = false': '',
    'epoch !== this.#epoch': 'false',
  }),
  ...caughtBy(DATASTORE, 'domain/datastore/takeover.ts', {
    'OLDEST_STATEMENT_MS = 10_000': 'OLDEST_STATEMENT_MS = Infinity',
    'lastFence === 0 || epoch > lastFence': 'lastFence === 0 || epoch !== lastFence',
    'latest < 0 || !isSinceFence(own, latest)': 'false',
    'if (mayOpen) return': 'if (mayServe) return',
    'isAgreed && facts.isWithdrawn': 'isAgreed',
    'heard.statement.wentOnFor <= latest': 'true',
  }),
  ...caughtBy(DATASTORE, 'domain/datastore/statements.ts', {
    ' && followedTo >= since': '',
    '(isHandingOver(pair) && isShut(reading, pair.lastAction))': 'isHandingOver(pair)',
  }),
  ...caughtBy(REAL, 'domain/containment/pods.ts', { ', ...this.#writes.pending(this.openVolumes).map(stillOpen)': '' }),
  ...caughtBy(REAL, 'domain/containment/open-volumes.ts', {
    '...ofPods, ...staged': '...ofPods',
    "['ext4', 'xfs']": '[]',
    'node?.isBlockDevice() !== true': 'true',
  }),
  ...caughtBy('src/domain/containment/open-volumes', 'domain/containment/open-volumes.ts', {
    "writes === '0'": 'true',
    'this.#memory?.save([...this.#known.values()])': '',
    '.includes(basename(path))': '.includes("")',
  }),
  ...caughtBy('src/domain/containment/kernel-writes', 'domain/containment/kernel-writes.ts', {
    'isClean = isHeldSinceBoot': 'isClean = true',
    'this.#unstarted.has(podUid)': 'true',
    "hasRun === false ? 'frozen' : 'no-cgroup'": "'frozen'",
  }),
  ...caughtBy('src/domain/containment/containment', 'domain/containment/demotion.ts', {
    "({ role }: Resource) => role !== 'Secondary'": "(one: Resource) => one.role !== 'Secondary' || one.forceIoFailures",
  }),
  ...caughtBy(SELF_RESET, 'consensus/protocol/consent.ts', { 'isClaimed && !isTrue': 'false' }),
  ...caughtBy(SELF_RESET, 'consensus/protocol/step.ts', { 'ack.sequence >= state.process.terms.fromSequence': 'true' }),
  ...caughtBy(SELF_RESET, 'consensus/protocol/running.ts#dropGrants', {
    'process.sentAtMs.clear()': '',
    'process.permitSeenAtMs = -Infinity': '',
  }),
  ...caughtBy(SELF_RESET, 'consensus/protocol/self-reset.ts', {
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
  ...caughtBy(SELF_RESET, 'consensus/protocol/running.ts#isCleared', { ' && workloads.isEmpty === true': '' }),
  ...caughtBy('src/consensus/protocol/acceptor', 'consensus/protocol/acceptor.ts#onPrepare', { ' && canFinish': '' }),
  ...caughtBy('src/consensus/protocol/acceptor', 'consensus/protocol/acceptor.ts#acceptedValues', {
    ', process.witness.register?.accepted': '',
  }),
  ...caughtBy('src/consensus/protocol/consent.step', 'consensus/protocol/running.ts#reviewShutdown', {
    ' && !isFenceExpected(state, nowMs)': '',
  }),
  ...caughtBy(SELF_RESET, 'consensus/protocol/step.ts#onDoors', { ' && watchdogMs === undefined': '' }),
  ...caughtBy('src/consensus/protocol/power', 'consensus/protocol/power.ts', {
    '!isOff || isBmcDistrusted(state, node)': '!isOff',
    ' && !isBmcDistrusted(state, node)': '',
  }),
  ...caughtBy('src/domain/containment/watchdog.test', 'domain/containment/watchdog.ts', {
    'refuseUnreliable(device, folder, this.identity, this.options)': '',
  }),
  ...caughtBy('src/app/agent/guard/watchdog', 'app/agent/guard/watchdog.ts', { '!isStuck && ': '', ' && !measured?.isSurvived': '' }),
  ...caughtBy('src/app/agent/guard/guard.host', 'app/agent/guard/guard.ts', {
    "this.#env.feed({ kind: 'woke' })": '',
  }),
  ...caughtBy('src/app/agent/guard/host-shutdown', 'app/agent/guard/host-shutdown.ts', {
    '(isAnnounced && ': '(',
    'rmSync(this.#marker, { force: true })': '',
  }),
  ...caughtBy('test/integration/agent/reinstallation', 'app/agent/lifecycle.ts', { 'isLeft ? SAVE_TIMEOUT_MS : 0': '0' }),
  ...caughtBy('src/app/agent/guard/own-pods.bound-pods', 'app/agent/guard/own-pods.ts', { '[randomUUID(), null]': '[]' }),
  ...caughtBy('src/app/boot-guard/boot-guard', 'app/boot-guard/boot-guard.ts', { "=== 'ECONNREFUSED'": "!== ''" }),
  ...caughtBy('test/integration/failover/execute.', 'domain/failover/executor/execute.ts', {
    'options.isUnfenced?.(step.pod.nodeName) === true': 'false',
  }),
  ...caughtBy('src/app/agent/guard/guard.test', 'consensus/protocol/running.ts#mayKeepHeldMounts', {
    'state.durable.bootId !== state.self.bootId': 'false',
    'isAcked(state, nowMs)': 'false',
  }),
  ...caughtBy('src/app/agent/guard/guard.test', 'domain/containment/kernel-writes.ts', { ' && this.#mayKeepHeldMounts()': '' }),
  ...caughtBy('src/app/agent/genesis/introduce', 'app/agent/genesis/introduce.ts', {
    ' || published.permittedIn !== identity.permittedIn': '',
    'savedBoot !== bootId': 'true',
  }),
  ...caughtBy('src/domain/failover/executor/execute-step.taint-node', 'domain/failover/executor/execute-step.ts', {
    'bootId !== node.bootId': 'false',
  }),
  ...caughtBy('src/app/agent/guard/watchdog', 'app/agent/guard/watchdog.ts#NodeWatchdog', {
    '!device || !mayStateWatchdog(this.#env)': '!device',
  }),
  ...caughtBy('src/domain/drbd/runtime/host', 'domain/drbd/adapter/execute.ts#CommandRunner', { '!isWrongNamespace(refused)': 'true' }),
  ...caughtBy('src/domain/drbd/runtime/storage-status', 'domain/drbd/runtime/storage-status.ts#volumeStatus', {
    "'Primary' || isDiskless(resource)": "'Primary'",
  }),
  ...caughtBy('src/domain/storage/linstor.test', 'domain/storage/linstor.ts#AttachReadiness', { "state === 'unnoticed'": 'false' }),
  ...caughtBy('src/domain/drbd/runtime/plans.order.test', 'domain/drbd/runtime/queue.ts#CommandQueue', {
    'set(resource, Infinity)': 'set(resource, nowMs)',
    'Math.max(startedAtMs, last.atMs)': 'startedAtMs',
    'batchSizeFor(resources)': 'BATCH_SIZE',
    'if (this.#running.has(resource)) ': '',
    'last.startedAtMs - startedAtMs >= HUNG_AFTER_MS ||': '',
  }),
  ...caughtBy('src/domain/drbd/adapter/new-connections.test', 'domain/drbd/adapter/new-connections.ts#knownAfter', {
    'nowMs + DELETE_TIMEOUT_MS': 'nowMs',
    "connectionState === 'Connected' ? undefined : ": '',
  }),
  ...caughtBy('src/domain/unfence/manual-vms.test', 'domain/unfence/manual-vms.ts#leftoverManual', {
    "&& proof !== ''": '',
    'member.lastFence > spec.epoch &&': '',
  }),
  ...caughtBy('src/report/room-loss/assess.test', 'report/room-loss/assess.ts', {
    'isPeerSkipped || ': '',
    'verdict?.isPeerClient === false': 'false',
    '[...lost, ...remaining].flatMap': 'lost.flatMap',
    'needed.has(resource)': 'true',
    'hasVolumes ?': 'true ?',
    'silent.length > 0': 'false',
  }),
  ...caughtBy('src/app/agent/queries/status.test', 'report/room-loss/assess.ts', { 'lacksCurrentDisk ||': '' }),
  ...caughtBy(NEXT_STEP, 'domain/drbd/runtime/volume.ts#Volume', { 'suspended.fencing ||': '' }),
  ...caughtBy('src/domain/drbd/runtime/host.test', 'domain/drbd/adapter/firewall.ts#Firewall', { 'this.restored.length > 0': 'false' }),
  ...caughtBy('src/domain/drbd/runtime/host.test', 'domain/drbd/runtime/host.ts#DrbdHost', { ', ...absent': '' }),
  ...caughtBy('src/consensus/protocol/proposer', 'consensus/protocol/proposer.ts#advancePrepare', {
    'askAgain(state, out, now, attempt, nowMs)': 'undefined',
  }),
  ...caughtBy('src/consensus/protocol/cut-off', 'consensus/protocol/cut-off.ts', {
    'isOwnRoomSplit && ': '',
    'lead < 0': 'true',
    'aliveAtMs >= startedAtMs || ': '',
    'heardAtMs >= startedAtMs && ': '',
    'statement?.isAcked === false': 'false',
    ' || hasPromised': '',
    'Math.min(agoMs, memory.startedAgoMs)': 'agoMs',
    'nowMs - seenAtMs < timings.detectNodeMs': 'false',
  }),
  ...caughtBy('src/consensus/protocol/contact', 'consensus/protocol/contact.ts#coordinator', {
    '!isUnacked': 'true',
    '!isQuarantineKnown || ': '',
  }),
  ...caughtBy('src/consensus/protocol/contact', 'consensus/protocol/contact.ts#isHostSilent', {
    '!isTogether': 'false',
    'silentForMs(state, node, nowMs) < timings.detectMs': 'false',
    'process.awakeSinceMs, ': '',
    ', process.droppedAtMs': '',
  }),
  ...caughtBy('src/consensus/protocol/contact', 'consensus/protocol/timings.ts', { 'Math.max(detectHostMs, permitMs)': 'detectHostMs' }),
  ...caughtBy('src/report/conditions/reboot', 'report/conditions/reboot.ts#storageObstacles', {
    'last.length > 0': 'false',
    ' && !detaching.has(resource)': '',
    ' || end.isDetached === true': '',
    ' && !unused.has(resource)': '',
  }),
  ...caughtBy('src/consensus/protocol/shutdown', 'consensus/protocol/shutdown.ts#awaitedReturns', {
    'isLastVoter || ': '',
    ' || statement?.isLeaving !== false': '',
  }),
  ...caughtBy('src/domain/containment/cgroup.test', 'domain/containment/cgroup.ts#CgroupControl', { "freeze.trim() === '1'": 'false' }),
  ...caughtBy('src/app/agent/guard/long-grace', 'app/agent/guard/long-grace.ts#LongGrace', {
    'mayRelease && evictionMs': 'evictionMs',
    'evictionMs >= this.#periodMs': 'true',
    'this.#isFreezeMode && isAllowed': 'isAllowed',
    'configuration.containment.unmountGraceMs !== undefined': 'false',
    '!this.#pods.areVmsOnDrbd': 'false',
    'hasAsynchronousDatastore(configuration)': 'false',
  }),
  ...caughtBy('src/domain/containment/pods.test', 'domain/containment/pods.ts', {
    '(await judge(paused)).length === 0': 'true',
    'isEmpty = found.length === 0': 'isEmpty ||= found.length === 0',
  }),
  ...caughtBy(SELF_RESET, 'consensus/protocol/running.ts#isCleared', {
    '!workloads.hasOpenVolumes': 'true',
    'containment.isVerified': 'true',
    'workloads.isEmpty === true': 'true',
  }),
  ...caughtBy(SELF_RESET, 'consensus/protocol/self-reset.ts#slowCheckUntilMs', {
    'hasKilled && workloads.isEmpty === true': 'false',
    'workloads.isEmpty === true': 'true',
    '!workloads.hasOpenVolumes': 'true',
    'process.isFreshBoot || hasKilled': 'process.isFreshBoot',
    'isOut(state)': "state.epoch.own?.standing === 'fenced'",
  }),
  ...caughtBy(SELF_RESET, 'consensus/protocol/self-reset.ts#SLOW_KILL_MS', { '30_000': '0' }),
  ...caughtBy('src/consensus/protocol/rejoin', 'consensus/protocol/rejoin.ts#returnPolicy', { 'rejoinAfterMs === undefined': 'true' }),
  ...caughtBy('test/integration/contract/witness-dns', 'consensus/witness/last-address.ts#AddressCache', {
    'readAddresses(file).get(host)': 'undefined',
  }),
  ...caughtBy('src/domain/drbd/adapter/version', 'domain/drbd/adapter/version.ts#judgeVersion', { "isBefore(version, '9.1.7')": 'false' }),
  ...caughtBy('src/domain/storage/longhorn/judge', 'domain/storage/longhorn/judge.ts#noteModes', { 'dataIds.get(name) ??': '' }),
  ...caughtBy(
    'src/domain/storage/network-fence/closed-storage.proof',
    'domain/storage/network-fence/closed-storage.ts#cephNamespaceProblem',
    {
      'items.length > 0': 'false',
    },
  ),
  ...caughtBy('src/report/preflight/linstor', 'domain/piraeus/placement.ts', { ' && maxInRoom < count': '' }),
  ...caughtBy('src/report/preflight/linstor', 'report/preflight/linstor.ts', {
    'resource.isBalanced &&': 'false &&',
    "FREEZING, protocol: 'C'": 'FREEZING',
  }),
  ...caughtBy('src/domain/unfence/checks.agent-report', 'domain/unfence/checks.ts#hasDisk', { '&& isDetached !== true': '' }),
]
