/** Plausible bugs in the code that `npm run test:mutation` does not cover. `mutations.main.ts` expects the test with that id to fail. */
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

/** A test whose rule has two guards is listed twice, and both are removed together. */
export const mutations: readonly Mutation[] = [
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
