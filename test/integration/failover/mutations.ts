/** For each test with an id, a plausible bug that removes its rule. `mutations.main.ts` expects the test to fail with it. */
import { globSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Edit } from '../../support/mutation.ts'

/** From the repository's root. */
export interface Mutation extends Edit {
  readonly id: string
  /** The wait that times out, if the setup fails before the test runs. */
  readonly awaited?: string | undefined
}

type Edits = Readonly<Record<string, readonly [inFunction: string, find: string, replace: string, awaited?: string]>>

const inFile = (file: string, edits: Edits): readonly Mutation[] =>
  Object.entries(edits).map(([id, [name, find, replace, awaited]]) => ({
    id,
    place: name === '' ? file : `${file}#${name}`,
    find,
    replace,
    awaited,
  }))

/** Starts a VM that did not run. No rule comes close to that, so this adds a step. */
const startingAll = (runStrategy: string): readonly [string, string, string] => [
  'followVms',
  '  return { workloads: next, steps, unplaced }\n',
  `  for (const vm of snapshot.vms.values())
    if (vm.runStrategy === '${runStrategy}' && ageMs(vm.uid) < 500)
      steps.push({ kind: 'vm', key: vm.uid, workload: vm as never, action: { kind: 'start' }, why: '' })
  return { workloads: next, steps, unplaced }\n`,
]

/** A test whose rule has two guards is listed twice, and both are removed together. */
export const mutations: readonly Mutation[] = [
  ...inFile('src/domain/failover/plan/plan.ts', {
    'transaction-overtaken-by-unfence': [
      'overtakenNodes',
      'isUnfencedSince(annotations, committed)',
      'isUnfencedSince(annotations, { ...committed, epoch: Infinity })',
      'it waits for the node that it leaves alone',
    ],
  }),
  ...inFile('src/domain/failover/plan/stages.ts', {
    'order-fenced-on-all-nodes-first': ['fencedTaintSteps', 'untainted.map', 'untainted.slice(0, 1).map'],
    'order-out-of-service-before-any-delete-there': [
      'outOfServiceSteps',
      '{ eligible }: Findings): readonly Step[] => eligible',
      "{ eligible, verdicts }: Findings): readonly Step[] =>\n  eligible\n    .filter(() => verdicts.every(({ kind }) => kind !== 'ready'))",
    ],
    'order-stateful-after-vms-then-the-rest': ['stagesOf', "['control']", "['control', 'stateful']"],
    'jobs-fail-before-they-go': ['jobSteps', 'hasEnded ? [clear] : [fail, { ...clear, needs: key }]', '[clear]'],
    'resumed-at-every-write': ['jobSteps', '[clear]', '[]'],
    'blocked-immune-first': [
      'stagesOf',
      'steps: immunitySteps(verdicts.filter(',
      "steps: verdicts.some(({ kind }) => kind === 'ready') ? [] : immunitySteps(verdicts.filter(",
      'the Fence says that it is not immune',
    ],
    'control-plane-silent-calls': ['stagesOf', 'isBarrier: true', 'isBarrier: false'],
    'control-plane-forbidden-stops-in-order': ['stagesOf', 'isBarrier: true', 'isBarrier: false'],
    'kubevirt-hot-plug-comes-along': ['stagesOf', "['control']", "['control', 'hotplug']"],
    'single-node-room-mates-untouched': ['fencedTaintSteps', 'committed.nodes', '[...snapshot.nodes.keys()]'],
  }),
  ...inFile('src/domain/failover/plan/plan.ts', {
    'order-wave-size-and-readiness-gate': ['vmWaves', 'isStarting ? [] : waves.slice(0, 1)', 'waves.slice(0, 1)'],
    'order-waves-in-the-cluster': ['vmWaves', 'if (!config.waveReadinessGate) return waves', 'return waves'],
  }),
  ...inFile('src/domain/failover/plan/plan.ts', {
    'kubevirt-manual-idle-stays': startingAll('Manual'),
    'kubevirt-halted-stays': startingAll('Halted'),
    'kubevirt-receiver-stays': startingAll('WaitAsReceiver'),
    'kubevirt-replica-set': ['followVms', 'replacements.get(workload.set)?.shift()', 'replacements.get(workload.set)?.at(0)'],
  }),
  ...inFile('src/domain/failover/plan/out-of-service.ts', {
    'order-out-of-service-node-by-node': [
      'outOfServiceNodes',
      '&& !waitingFor.has(node)), waitingFor',
      '&& waitingFor.size === 0), waitingFor',
    ],
    'blocked-without-immunity-keeps-its-node-in-service': [
      'outOfServiceNodes',
      'isVulnerable(verdict) && !committed.isDryRun',
      'committed.id === verdict.reason',
      'the Fence says that it is not immune',
    ],
    'blocked-terminating-keeps-its-node-in-service': [
      'outOfServiceNodes',
      'pod.isTerminating',
      "pod.isTerminating && verdict.kind !== 'blocked'",
      'the terminating one alone keeps its node',
    ],
    'single-node-same-path': [
      'outOfServiceNodes',
      'eligible: committed.nodes.filter((node) => snapshot',
      'eligible: committed.nodes.filter((node) => committed.rooms.length > 0 && snapshot',
    ],
  }),
  ...inFile('src/domain/failover/plan/plan-status.ts', {
    'transaction-fence-shows-all': ['nodeRecords', "answer.isProved ? answer.proof.kind : (known?.proof ?? '')", "''"],
    'resumed-knows-what-was': ['nextStatus', "recorded.startedAt === '' ? isoTime : recorded.startedAt", 'isoTime'],
    'attachments-watched-until-gone': [
      'stuckThings',
      '({ isLate }) => isLate',
      '() => false',
      'the fence waits for the kept attachment alone',
    ],
  }),
  ...inFile('src/domain/failover/plan/classify.ts', {
    'order-control-pods-first': ['classOf', "if (config.controlPods.some((selector) => matches(pod, selector))) return 'control'", ''],
    'kubevirt-control-pods-first': ['classOf', "if (config.controlPods.some((selector) => matches(pod, selector))) return 'control'", ''],
    'kubevirt-control-label': [
      'classOf',
      "pod.owner?.kind === 'VirtualMachineInstance'",
      "pod.owner?.kind === 'VirtualMachineInstance' && pod.labels['roomfence.io/control'] === undefined",
    ],
    'order-vms-by-annotation-and-class': ['priorityOf', 'pod.priority', '0'],
    'skip-mirror-pods': ['skipReason', "pod.annotations['kubernetes.io/config.mirror'] !== undefined", 'pod.uid === undefined'],
    'skip-daemonset-pods': ['skipReason', "pod.owner?.kind === 'DaemonSet'", "pod.owner?.kind === 'none'"],
    'skip-pods-that-tolerate-everything': ['staysByTolerations', 'toleratesEverything(tolerations)', 'tolerations.length === -1'],
    'skip-pods-that-tolerate-our-taints': [
      'classifyPods',
      'isOfLonghorn(pod) || (needed',
      "isOfLonghorn(pod) || (pod.name === '' && needed",
      'everything but the kept pod has settled',
    ],
    'skip-opted-out-pods': ['classifyPods', '[pod, vmi, vm]', '[vmi, vm]'],
    'skip-opted-out-vms': ['classifyPods', '[pod, vmi, vm]', '[pod]'],
    'order-nothing-with-storage-goes-unproved': ['proofNeeded', "pod.owner?.kind === 'StatefulSet'", "pod.owner?.kind === 'none'"],
    'order-without-storage-no-wait': ['proofNeeded', "kind: 'none'", "kind: 'node', why: 'to be sure'", '1 pods of late-web run in room-a'],
    'kubevirt-migration-target-lost': [
      'classOf',
      "vmi !== undefined && vmi.nodeName !== '' && ![vmi.nodeName, vmi.postCopyNode].includes(pod.nodeName) ? 'migration-target' : 'launcher'",
      "'launcher'",
    ],
  }),
  ...inFile('src/domain/failover/fence/taints.ts', {
    'order-out-of-service-is-no-schedule': ['outOfServiceTaint', "effect: 'NoSchedule'", "effect: 'NoExecute'"],
    'order-foreign-taints-kept': ['withTaint', 'taint !== same', 'taint !== same && isOurs(taint)'],
    'blocked-outlasts-eviction': ['immuneTolerations', 'return unlimited', 'return toleration', 'the Fence says that it is not immune'],
  }),
  ...inFile('src/domain/failover/executor/execute-step.ts', {
    'order-taints-carry-the-version': ['taintNode', 'resourceVersion: node.resourceVersion, ', ''],
    'transaction-superseded': ['taintNode', 'fencedBy !== undefined && fencedBy > fence.epoch', 'fencedBy === -1'],
  }),
  ...inFile('src/domain/failover/executor/execute-step.ts', {
    'order-deletes-name-the-uid': ['executeStep', 'gracePeriodSeconds: step.isGraceful ? GRACEFUL_SECONDS : 0,', ''],
    'kubevirt-virt-api-hangs': [
      'executeStep',
      "case 'delete-pod':",
      "case 'delete-pod':\n      if (step.vm !== undefined) await client.patchMerge(`/apis/kubevirt.io/v1/namespaces/${step.vm.replace('/', '/virtualmachineinstances/')}`, {}, call)",
    ],
  }),
  ...inFile('src/domain/failover/executor/execute-step.ts', {
    'kubevirt-nothing-is-stopped': [
      'executeVmStep',
      "case 'start': try {",
      "case 'start':\n      try {\n        await client.putSubresource(paths.startVirtualMachine(namespace, name).replace(/start$/, 'stop'), {}, call).catch(() => undefined)",
    ],
    'kubevirt-away-touched': [
      'executeVmStep',
      'client.patchMerge(path, body, { ...call, isDryRun: true }).then(() => client.patchMerge(path, body, call))',
      'client.patchMerge(path, body, call)',
    ],
  }),
  ...inFile('src/domain/failover/executor/execute-step.ts', {
    'order-gone-is-done': [
      'unlessReplaced',
      "if (isKubeError(error, 'not-found')) return 'gone' if (isKubeError(error, 'conflict'))",
      "if (isKubeError(error, 'conflict'))",
    ],
    'control-plane-dropped-in-the-middle': [
      'unlessReplaced',
      "isKubeError(error, 'not-found')",
      "isKubeError(error, 'not-found', 'unavailable')",
    ],
    'transaction-two-executors': [
      'unlessReplaced',
      "if (isKubeError(error, 'not-found')) return 'gone' if (isKubeError(error, 'conflict'))",
      "if (isKubeError(error, 'conflict'))",
    ],
  }),
  ...inFile('src/domain/failover/executor/execute.ts', {
    'order-concurrency-bounded-and-halved': ['Concurrency.adapt', 'Math.floor(limit / 2)', 'limit'],
    'control-plane-slow': [
      'Concurrency.adapt',
      'else if (durationMs > SLOW_MS) this.#limit = Math.max(Math.min(MIN_WHEN_SLOW, limit), limit - 1)',
      '',
    ],
  }),
  ...inFile('src/domain/failover/executor/execute.ts', {
    'order-retry-after-honoured': [
      'Executor.isStopped',
      'signal.aborted || round.isApiAway || round.retryAfterMs !== undefined',
      'signal.aborted || round.isApiAway',
    ],
    'brakes-dry-run': ['Executor.tryStep', 'options.isDryRun', "options.dryRun && step.kind !== 'delete-pod'"],
    'dry-run-touches-nothing': ['Executor.tryStep', 'options.isDryRun', "options.dryRun && step.kind !== 'taint'"],
    'control-plane-webhook-silent': [
      'Executor.tryStep',
      'round.isApiAway ||= !(await answers(options))',
      'round.isApiAway = true',
      'the others are gone',
    ],
    'control-plane-rolled-back-workloads': ['SETTLE_MS', 'SETTLE_MS = 2_000', 'SETTLE_MS = Infinity', 'the blocked one is immune again'],
  }),
  ...inFile('src/domain/failover/executor/execute.ts', {
    'control-plane-webhook-silent': ['failedLast', 'if (retries.length === 0) return stages', 'return stages'],
  }),
  ...inFile('src/lib/kubernetes/client.ts', {
    'order-replacement-left-alone': ['createKubeClient', 'preconditions: { uid },', ''],
    'control-plane-stale-reads': ['createKubeClient', 'preconditions: { uid },', ''],
  }),
  ...inFile('src/lib/kubernetes/volumes.ts', {
    'claim-made-again': [
      'persistentVolumeView',
      "textAt(object, 'status', 'phase') === 'Bound'",
      "textAt(object, 'status', 'phase') !== ''",
    ],
  }),
  ...inFile('src/lib/kubernetes/kubevirt.ts', {
    'kubevirt-migration-source-lost': [
      'virtualMachineInstanceView',
      "nodeName: textAt(object, 'status', 'nodeName')",
      "nodeName:\n      (textAt(object, 'status', 'migrationState', 'endTimestamp') === '' && textAt(object, 'status', 'migrationState', 'targetNode')) ||\n      textAt(object, 'status', 'nodeName')",
    ],
  }),
  ...inFile('src/lib/kubernetes/watch.ts', {
    'kubevirt-not-installed': ['Informer.keepCurrent', "if (ending === 'absent') this.#onListed([])", '', 'the fence ends'],
  }),
  ...inFile('src/domain/failover/plan/pod-verdict.ts', {
    'finalizers-of-others-stay': [
      'decideWithProof',
      "other finalizers keep it: ${pod.finalizers.join(', ')}`",
      'other finalizers keep it`',
    ],
    'blocked-goes-on-when-fresh': [
      'decideWithProof',
      'reason !== undefined',
      'reason !== undefined || pod.isTerminating',
      'unlucky run in room-a',
    ],
  }),
  ...inFile('src/domain/failover/plan/vm.ts', {
    'kubevirt-always': [
      'byRunStrategy',
      "case 'Always': return byController(record, vm, config)",
      "case 'Always': return fate('Starting', 'started', { kind: 'start' })",
    ],
    'kubevirt-once-restarted-by-policy': ['byRunStrategy', "config.onceVms === 'restart'", "config.onceVms === 'leave'"],
    'kubevirt-rerun-on-failure': [
      'byRunStrategy',
      'vmi === undefined && !isStartAsked && clearedForMs >= config.startSafetyNetMs',
      '!record.startAsked',
    ],
    'kubevirt-once-left': ['byRunStrategy', "config.onceVms === 'restart'", "config.onceVms === 'leave'"],
    'kubevirt-followed-until-running': ['advanceVm', "running?.nodeName ?? ''", "running ? record.node : ''"],
    'resumed-does-nothing-twice': [
      'judgeVm',
      'const hasFailed =',
      "if (successor) return fate('Starting', 'another one', { kind: 'delete-vmi', uid: successor.uid })\n  const hasFailed =",
    ],
    'kubevirt-start-backoff-skipped': ['byController', 'config.skipStartBackoff && backoff.count <= 1', 'backoff.count < 1'],
    'kubevirt-start-backoff-manual': ['byRunStrategy', 'isFinal(record.phaseBefore)', "record.phaseBefore !== 'Running'"],
    'kubevirt-once-restarted': ['byRunStrategy', "config.onceVms === 'restart'", "config.onceVms === 'restart' && record.startAsked"],
    'kubevirt-stopped-meanwhile-stays': ['byRunStrategy', "['RerunOnFailure', 'Manual']", "['RerunOnFailure']"],
    'kubevirt-bare-instance-reported': ['restartVm', "fate('NoVirtualMachine'", "fate('Stopped'"],
    'kubevirt-each-ends-with-a-reason': ['advanceVm', 'reason: next.message', "reason: ''"],
    'kubevirt-away-and-back': [
      'byRunStrategy',
      "fate('Starting', 'Manual, and it was running: started', { kind: 'start' })",
      "fate('RunStrategy', 'Manual')",
    ],
  }),
  ...inFile('src/domain/failover/plan/record.ts', {
    'kubevirt-pool': ['kindOf', "owner?.kind === 'VirtualMachine'", "owner?.kind === 'none'"],
  }),
  ...inFile('src/domain/failover/plan/leases.ts', {
    'transaction-idempotent': ['leaseReleases', 'if (lease.released) continue', ''],
    'kubevirt-leases-need-the-proof': ['leaseReleases', 'isOff(proofs.node(lease.node as NodeId))', 'true'],
    'kubevirt-leader-leases-released': ['leasesOfNodes', "[holder, host, host.split('.')[0] ?? '']", '[holder]'],
    'kubevirt-virt-controller-lost': [
      'leasesOfNodes',
      'nodeByName.set(`${pod.namespace}/${pod.name}`, pod.nodeName)',
      '',
      'the fence ends',
    ],
  }),
  ...inFile('src/domain/failover/executor/failover.ts', {
    'control-plane-forbidden-immunity': ['Failover.onStepFailed', '!isTransient(error)', 'isTransient(error)'],
    'transaction-written-before-acting': ['Failover.record', 'isBehind && isPressing', 'isBehind && plan.stages.length === 0'],
    'kubevirt-manual-started-once': [
      'Failover.onStepDone',
      "if (step.kind === 'vm' && step.action.kind === 'start') this.#startAsked.add(step.workload.uid)",
      '',
    ],
    'kubevirt-away-others-served': ['Failover.restAfter', "round.failed.find(({ step }) => step.kind !== 'vm')", 'round.failed[0]'],
    'flapping-is-reported': ['Failover.round', 'flapping === undefined ? fence.status : { ...fence.status, flapping }', 'fence.status'],
  }),
  ...inFile('src/domain/failover/executor/failover.ts', {
    'control-plane-unreachable': ['Failover.backOff', 'this.#backoffMs * 2', 'this.#backoffMs'],
    'control-plane-rolled-back-fence': [
      'Failover.recover',
      "isKubeError(error, 'conflict', 'not-found')",
      "isKubeError(error, 'conflict')",
      'the fence is written again',
    ],
  }),
  ...inFile('src/domain/failover/executor/observation.ts', {
    'control-plane-forbidden-leases-and-events': ['Observation.onError', 'if (this.#errors.get(path) === error.code) return', ''],
    'single-node-room-mates-untouched': [
      'Observation.constructor',
      '({ name }) => nodes.includes(name)',
      '({ name }) => [...nodes].some((one) => one.slice(0, -1) === name.slice(0, -1))',
    ],
  }),
  ...inFile('src/domain/failover/executor/rbac.ts', {
    'control-plane-forbidden-names-the-rule': [
      'refusalReason',
      'return `the ServiceAccount lacks a rule: ${missingRule(error)}`',
      'return error.message',
      'fence: "roomfence.io"]',
    ],
  }),
  ...inFile('src/domain/scheduling/capacity.ts', {
    'capacity-counted-before': ['capacityAfterLoss', 'freeOf(survivors, placed)', 'freeOf(survivors, [])'],
  }),
  ...inFile('src/app/agent/queries/capacity-count.ts', {
    'capacity-count-changes-nothing': [
      'CapacityCount.count',
      'const predictions = []',
      "const predictions = []\n    await this.#env.client.patchMerge('/api/v1/nodes/' + survey.nodes[0]?.name, { metadata: { annotations: { 'roomfence.io/counted': 'yes' } } })",
    ],
  }),
  ...inFile('src/domain/failover/plan/plan-status.ts', {
    'unplaced-in-the-scheduler-s-words': ['unplacedWorkloads', 'reason: pod.unschedulable', "reason: 'no node takes it'"],
  }),
  ...inFile('src/domain/failover/executor/step-events.ts', {
    'unplaced-is-reported': [
      'StepEvents.reportPods',
      "this.#write(podSubject({ namespace, name: pod, uid }), 'FenceUnplaced', `after fence ${this.#fence.id}: ${reason}`)",
      '',
    ],
    'attachment-past-its-deadline-is-reported': [
      'StepEvents.reportNodes',
      "this.#progress({ kind: 'volume-attachment-stuck', volumeAttachment: name, node, reason })",
      '',
    ],
  }),
  ...inFile('src/domain/failover/plan/attachments.ts', {
    'access-modes-distinguished': ['followAttachments', 'isSingleNode(accessModes)', 'true'],
  }),
  ...inFile('src/domain/storage/linstor.ts', {
    'linstor-waits-for-device': ['', 'ofIt.some(isReported)', 'ofIt.length > 0'],
  }),
  ...inFile('src/domain/unfence/checks.ts', {
    'control-plane-stale-ready': ['failedChecks', '!facts.isFresh', 'facts.isFresh === undefined'],
    'unfence-rejected-while-off': [
      'storageProblem',
      "return 'its agent does not report the state of its DRBD resources'",
      'return undefined',
    ],
    'unfence-needs-the-kill': ['checkUnfence', "!isForced || check.check === 'killed'", '!isForced'],
    'flapping-forced': ['checkUnfence', "check.check === 'killed'", "check.check === 'killed' || check.check === 'flapping'"],
  }),
  ...inFile('src/domain/unfence/annotations.ts', {
    'unfence-of-a-room': ['releaseNode', 'withoutOurs(node.taints)', '[]'],
    'unfence-of-one-node': ['releaseNode', 'withoutOurs(node.taints)', 'node.taints'],
  }),
  ...inFile('src/domain/unfence/unfence.ts', {
    'no-failback': [
      'finishUnfence',
      'const fence = await readFence(client, fenceId(input.lastFence)) const manual',
      "for (const { metadata } of (await client.list('/api/v1/pods', { project: (pod) => pod as any, signal })).items)\n        if (metadata.ownerReferences?.[0]?.kind === 'ReplicaSet')\n          await client.delete('/api/v1/namespaces/' + metadata.namespace + '/pods/' + metadata.name, { uid: metadata.uid, gracePeriodSeconds: 0 })\n      const fence = await readFence(client, fenceId(input.lastFence))\n      const manual",
    ],
  }),
  ...inFile('src/domain/unfence/leftovers.ts', {
    'leftover-manual-starts': ['', 'lastFence > 0)', 'lastFence < 0)'],
  }),
  ...inFile('src/domain/unfence/facts.ts', {
    'flapping-waits': [
      'readFacts',
      'found && waitsForMs(found, input.clock.isoTime(), backoff) > 0 ? found : undefined',
      'found && undefined',
    ],
  }),
  ...inFile('deploy/crds/fences.roomfence.io.yaml', {
    'transaction-fence-object': ['', 'name: Held, type: integer', 'name: Kept, type: integer'],
  }),
]

const FOLDER = fileURLToPath(new URL('.', import.meta.url))

/** The file of each test that has an id and runs on the embedded backend. */
export const testFiles = (): ReadonlyMap<string, string> =>
  new Map(
    globSync('*.test.ts', { cwd: FOLDER }).flatMap((file) => {
      const ids = readFileSync(`${FOLDER}${file}`, 'utf8').matchAll(/(?<!if \(isReal\(\)\)\s+)\btest\(\s*'([a-z-]+): /g)
      return [...ids].map(([, id = '']) => [id, `test/integration/failover/${file}`] as const)
    }),
  )
