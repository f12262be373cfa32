/** Rules that the simulator does not run, each with the unit test that must fail without it. */
import { edit } from '../support/mutation.ts'

const caughtBy = (test: string, file: string, changes: Readonly<Record<string, string>>) =>
  Object.entries(changes).map(([find, replace]) => ({ test, edit: edit(file, find, replace) }))

const REAL = 'test/kernel/real-volumes'
const SELF_RESET = 'src/protocol/self-reset'

export const ruleMutations = [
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
  }),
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
  ...caughtBy('src/agent/guard/bound-pods', 'agent/guard/bound-pods.ts', { '[randomUUID(), JSON_NULL]': '[]' }),
  ...caughtBy('src/boot-guard/boot-guard', 'boot-guard/peer-agents.ts', { "=== 'ECONNREFUSED'": "!== ''" }),
  ...caughtBy('src/failover/plan/plan.array', 'failover/plan/out-of-service.ts', {
    "proofs.node(node, 'kernel')": 'proofs.node(node)',
    'releasing.add(node)': ';',
  }),
  ...caughtBy('src/failover/plan/plan.array', 'failover/plan/plan.ts', { 'outOfService.releasing.has(node)': 'false' }),
  ...caughtBy('src/failover/plan/plan.shutdown', 'failover/plan/vm.ts', { ' && record.phaseBefore !== NODE_SHUTDOWN_PHASE': '' }),
]
