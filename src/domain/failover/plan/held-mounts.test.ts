import { expect, test } from 'vitest'
import { inputOnArray } from '../../../../test/support/array-plan.ts'
import { exampleLauncher } from '../../../../test/support/failover-examples.ts'
import { nodeView } from '../../../lib/kubernetes/node.ts'
import type { PodView } from '../../../lib/kubernetes/pod.ts'
import type { Proof } from '../fence/proofs.ts'
import { fencedTaint, outOfServiceTaint } from '../fence/taints.ts'
import type { PlanInput } from './plan-input.ts'
import { planFailover } from './plan.ts'

/** Node b1 had its last permit in the boot `old`, and has one pod whose volume is on an array. */
const start = {
  proof: 'timed' as Exclude<Proof['kind'], 'human'>,
  isGateOpen: true,
  reportedBoot: 'old',
  ready: 'True' as 'True' | 'False' | 'Unknown',
  isOutOfService: false,
  pod: 'bound' as 'bound' | 'terminating' | 'gone',
  isAttached: true,
  /** The machine itself, which the plan cannot see. */
  kubelet: 'off' as 'off' | 'connected' | 'cut off',
  isMounted: false,
}
type Cluster = typeof start

function inputOf(cluster: Cluster, podChange: Partial<PodView> = {}): PlanInput {
  const input = inputOnArray(() => ({ isProved: true, proof: { kind: cluster.proof, sinceMs: 0 } }), true)
  const b1 = nodeView({
    metadata: { name: 'b1', annotations: { 'roomfence.io/agent': '{"permittedIn":"old"}' } },
    spec: { taints: [fencedTaint(7), ...(cluster.isOutOfService ? [outOfServiceTaint] : [])] },
    status: { nodeInfo: { bootID: cluster.reportedBoot }, conditions: [{ type: 'Ready', status: cluster.ready }] },
  })
  const pod = exampleLauncher('till', { isTerminating: cluster.pod === 'terminating', tolerations: immune, ...podChange })
  return {
    ...input,
    committed: { ...input.committed, nodes: input.committed.nodes.slice(0, 1) },
    dataGate: () => (cluster.isGateOpen ? { isOpen: true } : { isOpen: false, reason: 'no replica' }),
    snapshot: {
      ...input.snapshot,
      nodes: new Map([['b1', b1]]),
      pods: cluster.pod === 'gone' ? [] : [pod],
      volumeAttachments: cluster.isAttached ? input.snapshot.volumeAttachments : [],
    },
  }
}

const immune = [{ operator: 'Exists', effect: 'NoExecute' }]

const changesOf = (input: PlanInput): readonly Partial<Cluster>[] =>
  planFailover(input)
    .stages.flatMap(({ steps }) => steps)
    .flatMap((step): Partial<Cluster>[] => {
      if (step.kind === 'delete-pod') return [{ pod: step.isGraceful ? 'terminating' : 'gone' }]
      if (step.kind === 'taint' || step.kind === 'back-in-service') return [{ isOutOfService: step.kind === 'taint' }]
      return []
    })

/** Everything that can happen next. The forced detach after six minutes is a documented limit, and is left out. */
function successorsOf(now: Cluster): readonly Cluster[] {
  const isConnected = now.kubelet === 'connected'
  const events: readonly (readonly [boolean, Partial<Cluster>])[] = [
    [true, changesOf(inputOf(now))[0] ?? {}],
    [true, { isGateOpen: true }],
    [now.kubelet !== 'connected', { kubelet: 'connected', reportedBoot: 'new', ready: 'False' }],
    [isConnected, { ready: 'True' }],
    [isConnected, { kubelet: 'cut off' }],
    [true, { kubelet: 'off', isMounted: false }],
    [!isConnected, { ready: 'Unknown' }],
    [isConnected && now.pod === 'bound' && now.isAttached, { isMounted: true }],
    [isConnected && now.pod !== 'bound', { isMounted: false, pod: 'gone' }],
    [now.pod === 'terminating' && now.isOutOfService && now.ready !== 'True', { pod: 'gone' }],
    [now.pod === 'gone' && (!now.isMounted || now.isOutOfService), { isAttached: false }],
  ]
  return events.flatMap(([isPossible, change]) => (isPossible ? [{ ...now, ...change }] : []))
}

test.each(['timed', 'killed'] as const)('in no order of events does a %s proof free a volume that a rebooted node has mounted', (proof) => {
  const first: Cluster = { ...start, proof, isGateOpen: false }
  const reached = new Map([[JSON.stringify(first), first]])
  for (const cluster of reached.values()) for (const next of successorsOf(cluster)) reached.set(JSON.stringify(next), next)
  const states = [...reached.values()]
  expect(states.filter(({ isMounted, pod }) => isMounted && pod === 'gone')).toEqual([])
  expect(states.some(({ isMounted, isOutOfService }) => isMounted && isOutOfService)).toBe(true)
  expect(states.some(({ reportedBoot, isAttached }) => reportedBoot === 'new' && !isAttached)).toBe(true)
})

const forced: readonly Partial<Cluster>[] = [{ isOutOfService: true }, { pod: 'gone' }]
const graceful: readonly Partial<Cluster>[] = [{ pod: 'terminating' }]
const ending = { phase: 'Failed', deletionGracePeriodSeconds: 1 }
const rebooted = { ...start, reportedBoot: 'new' }

test.each<[string, Partial<Cluster>, Partial<PodView>, readonly Partial<Cluster>[]]>([
  ['the last boot had a permit', {}, {}, forced],
  ['the node has rebooted', rebooted, {}, graceful],
  ['it was out of service already', { ...rebooted, isOutOfService: true }, {}, [{ isOutOfService: false }, ...graceful]],
  ['it has fallen silent since', { ...rebooted, ready: 'Unknown' }, {}, []],
  ['the pod is terminating', { ...rebooted, pod: 'terminating' }, {}, []],
  ['the pod is gone, and its volume still attached', { ...rebooted, pod: 'gone' }, {}, []],
  ['it was switched off since', { ...rebooted, ready: 'Unknown', proof: 'power', pod: 'terminating' }, {}, forced],
  ['it was switched off, and is starting again', { ...rebooted, ready: 'False', proof: 'power' }, {}, graceful],
  ['the storage refuses it', { ...rebooted, proof: 'network' }, {}, [{ pod: 'gone' }]],
  ['a pod has not started', {}, { phase: 'Pending' }, graceful],
  ['a pod has not started, and the node is silent', { ready: 'Unknown', pod: 'terminating' }, { phase: 'Pending' }, forced],
  ['a pod had not started, and the kubelet is ending it', { pod: 'terminating' }, ending, []],
  ['the kubelet was ending a pod, and the node is silent', { ready: 'Unknown', pod: 'terminating' }, ending, forced],
  ['a pod has not started, and the node is off', { proof: 'power' }, { phase: 'Pending' }, forced],
])('when %s', (_, cluster, pod, changes) => {
  expect(changesOf(inputOf({ ...start, ...cluster }, pod))).toEqual(changes)
})

test('the pod of a Job is not marked as failed, because the API server would then remove it before the unmount', () => {
  const job = { owner: { kind: 'Job', name: 'batch', uid: 'batch' }, labels: {} }
  const stepsOf = (cluster: Cluster) => planFailover(inputOf(cluster, job)).stages.flatMap(({ steps }) => steps)
  expect(stepsOf(rebooted)).toMatchObject([{ kind: 'delete-pod', isGraceful: true }])
  expect(stepsOf(start).map(({ kind }) => kind)).toEqual(['taint', 'fail-pod', 'delete-pod'])
})

test('a pod with only DRBD volumes does not wait for a rebooted kubelet', () => {
  const input = inputOf(rebooted)
  expect(changesOf({ ...input, config: { ...input.config, drbdDrivers: ['array.example.com'] } })).toEqual(forced)
})

test('an attachment that is being removed does not keep the node in service', () => {
  const input = inputOf({ ...rebooted, pod: 'gone' })
  const volumeAttachments = input.snapshot.volumeAttachments.map((one) => ({ ...one, isTerminating: true }))
  expect(changesOf({ ...input, snapshot: { ...input.snapshot, volumeAttachments } })).toEqual([{ isOutOfService: true }])
})

test('a forced delete on a node that is out of service needs a check of its boot id', () => {
  const [check, deletion] = planFailover(inputOf({ ...start, isOutOfService: true })).stages.flatMap(({ steps }) => steps)
  expect([check, deletion]).toMatchObject([{ kind: 'same-boot', bootId: 'old' }, { needs: check?.key }])
})

test('a VM whose pod is terminating keeps its proof, and delays the next wave', () => {
  const input = inputOf({ ...rebooted, pod: 'terminating' })
  const { snapshot } = input
  const pods = [...snapshot.pods, exampleLauncher('next', { volumes: exampleLauncher('till').volumes })]
  const recorded = planFailover(input).status
  const config = { ...input.config, waveReadinessGate: true }
  const plan = planFailover({ ...input, config, snapshot: { ...snapshot, pods, recorded } })
  expect(plan.status.workloads[0]).toMatchObject({ name: 'till', state: 'waiting', proof: 'timed' })
  expect(plan.stages).toEqual([])
})

test('a kubelet that does not unmount needs an operator after a minute', () => {
  const input = inputOf({ ...rebooted, pod: 'terminating', isAttached: false })
  const statusAfter = (nowMs: number) => planFailover({ ...input, nowMs, sinceMs: new Map([['operator unmount b1', 0]]) }).status
  expect(statusAfter(59_000).phase).toBe('Acting')
  expect(statusAfter(60_000)).toMatchObject({
    phase: 'NeedsOperator',
    operator: { next: expect.stringContaining('confirm-dead --node b1') },
  })
})
