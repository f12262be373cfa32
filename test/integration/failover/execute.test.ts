/** The executor's own promises, step by step, on the embedded API server. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { StepOutcome } from '../../../src/domain/failover/executor/execute-step.ts'
import { Executor, type ExecutorOptions } from '../../../src/domain/failover/executor/execute.ts'
import { fencedTaint } from '../../../src/domain/failover/fence/taints.ts'
import type { Step } from '../../../src/domain/failover/plan/steps.ts'
import { podView } from '../../../src/lib/kubernetes/pod.ts'
import { createFailoverBed, type FailoverBed, roomB, testClock, testConfig } from '../../support/failover-bed.ts'
import { exampleRecord } from '../../support/failover-examples.ts'
import { until } from '../../support/timing.ts'

let bed: FailoverBed
let outcomes: StepOutcome[]
/** Keys of the steps that were done. */
let done: string[]
/** Of the executor that was made last. */
let concurrency: Executor['concurrency']
beforeEach(async () => {
  bed = await createFailoverBed()
  // Nobody else writes what the steps are about: a kubelet that starts a pod in between makes another version of it.
  bed.cluster.stop()
  outcomes = []
  done = []
})
afterEach(async () => {
  await bed.close()
})

const options = (): ExecutorOptions => ({
  client: bed.client,
  config: { ...testConfig, apiCallMs: 2_000 },
  clock: testClock,
  fence: roomB,
  isDryRun: false,
  signal: new AbortController().signal,
  onDone: ({ key }, outcome) => {
    outcomes.push(outcome)
    done.push(key)
  },
  onFailed: () => {},
})
const executor = (more: Partial<ExecutorOptions> = {}) => {
  const made = new Executor({ ...options(), ...more })
  concurrency = made.concurrency
  return made
}
const taint = (node: string): Step => ({ kind: 'taint', key: `taint ${node}`, node, taint: fencedTaint(7), why: '' })
const podOn = (name: string) =>
  podView(
    bed.store.create('pods', {
      metadata: { name, namespace: 'default' },
      spec: { nodeName: 'b1', containers: [{ name: 'c', image: 'x' }] },
    }),
  )
const clear = (pod: ReturnType<typeof podView>): Step => ({
  kind: 'delete-pod',
  key: `delete ${pod.uid}`,
  pod,
  proof: 'none',
  vm: undefined,
  why: '',
})

describe('the executor', () => {
  test('deletes no more pods on a node that is un-fenced during a round', async () => {
    const stages = ['before', 'after'].map((name) => ({ name, isBarrier: false, steps: [clear(podOn(name))] }))
    await executor({ isUnfenced: (node) => node === 'b1' && done.length > 0 }).run(stages)
    expect(bed.store.list('pods', 'default').map(({ metadata }) => metadata.name)).toEqual(['after'])
  })

  test('stops calling an unresponsive KubeVirt after three failures, and does not slow other steps', async () => {
    const start = (name: string): Step => ({
      kind: 'vm',
      key: `start ${name}`,
      workload: exampleRecord(name, { namespace: 'default' }),
      action: { kind: 'start' },
      why: '',
    })
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 'k', 'l']
    let asked = 0
    bed.server.faults.set({
      isHanging: true,
      appliesTo: ({ path }) => {
        const isKubeVirt = path.includes('subresources.kubevirt.io')
        if (isKubeVirt) asked += 1
        return isKubeVirt
      },
    })
    const one = executor()
    const before = concurrency.now()
    const round = await one.run([
      { name: 'virtual machines', isBarrier: false, steps: names.map(start) },
      { name: 'other pods', isBarrier: false, steps: [clear(podOn('web'))] },
    ])
    expect(bed.store.get('pods', 'default', 'web')).toBeUndefined()
    expect(round).toMatchObject({ isApiAway: false, retryAfterMs: undefined })
    expect(asked).toBeGreaterThanOrEqual(3)
    expect(asked).toBeLessThanOrEqual(before + 2)
    expect(concurrency.now()).toBeGreaterThanOrEqual(before)
  })

  test('deletes in turns of a few seconds, so that VM steps are not delayed', async () => {
    let nowMs = 0
    // every look at the clock takes 200 ms, and a call two looks at least
    const slow = new Executor({
      ...options(),
      clock: { ...testClock, nowMs: () => (nowMs += 200) },
      config: { ...testConfig, maxConcurrency: 1 },
    })
    const pods = Array.from({ length: 20 }, (_, index) => podOn(`web-${index}`))
    const left = (): number => pods.filter(({ name }) => bed.store.get('pods', 'default', name) !== undefined).length
    const wave = (name: string, ofPods: typeof pods) => ({
      name,
      isBarrier: false,
      steps: ofPods.filter((pod) => bed.store.get('pods', 'default', pod.name) !== undefined).map(clear),
    })
    const stages = () => [
      wave('VM wave 1', pods.slice(0, 10)),
      wave('VM wave 2', pods.slice(10)),
      { name: 'virtual machines', isBarrier: false, steps: [taint('b1')] },
    ]
    const first = await slow.run(stages())
    expect(first.isCut).toBe(true)
    expect(left()).toBeGreaterThan(10)
    expect(left()).toBeLessThan(20)
    expect(done).toContain('taint b1')
    let rounds = 1
    for (let round = first; round.isCut; rounds += 1) round = await slow.run(stages())
    expect(left()).toBe(0)
    expect(rounds).toBeGreaterThan(2)
  })

  test('lengthens a turn if the work between turns is slow', async () => {
    let nowMs = 0
    const slow = new Executor({
      ...options(),
      clock: { ...testClock, nowMs: () => (nowMs += 200) },
      config: { ...testConfig, maxConcurrency: 1 },
    })
    const pods = Array.from({ length: 30 }, (_, index) => podOn(`web-${index}`))
    const stages = () => [
      { name: 'pods', isBarrier: false, steps: pods.filter((pod) => bed.store.get('pods', 'default', pod.name) !== undefined).map(clear) },
    ]
    await slow.run(stages())
    const inFirst = done.length
    nowMs += 3_000
    const second = await slow.run(stages())
    expect(second.isCut).toBe(true)
    expect(done.length - inFirst).toBeGreaterThan(2 * inFirst)
  })

  test('keeps deleting while the next plan is made, except after a failed dependency', async () => {
    let nowMs = 0
    // A turn is over after a few looks at the clock.
    let lookMs = 500
    const one = new Executor({
      ...options(),
      clock: { ...testClock, nowMs: () => (nowMs += lookMs) },
      config: { ...testConfig, maxConcurrency: 1 },
    })
    bed.server.faults.set({ answer: { status: 500 }, appliesTo: ({ method, path }) => method === 'PATCH' && path.endsWith('/nodes/b1') })
    const free = Array.from({ length: 10 }, (_, index) => podOn(`free-${index}`))
    const held = podOn('held')
    const round = await one.run([
      { name: 'out of service', isBarrier: false, steps: [taint('b1')] },
      { name: 'pods', isBarrier: false, steps: [...free.map(clear), { ...clear(held), needs: 'taint b1' }, clear(podOn('last'))] },
    ])
    lookMs = 0
    expect(round.isCut).toBe(true)
    expect(bed.store.get('pods', 'default', 'free-9')).toBeDefined()
    await until('the last one is cleared', 5_000, () => bed.store.get('pods', 'default', 'last') === undefined, 5)
    expect(bed.store.get('pods', 'default', 'held')).toBeDefined()
    await one.end()
  })

  test('keeps at least eight concurrent calls if the API server is only slow', () => {
    const slowMs = 1_500
    for (let call = 0; call < 20; call += 1) concurrency.adapt(undefined, slowMs)
    expect(concurrency.now()).toBe(8)
  })

  test('does not pass an incomplete barrier', async () => {
    const pod = podOn('web')
    bed.server.faults.set({ answer: { status: 500 }, appliesTo: ({ method, path }) => method === 'PATCH' && path.endsWith('/nodes/b2') })
    const stages = [
      { name: 'taints', isBarrier: true, steps: [taint('b1'), taint('b2')] },
      { name: 'pods', isBarrier: false, steps: [clear(pod)] },
    ]
    const round = await executor().run(stages)
    expect(round.failed.map(({ step }) => step.key)).toEqual(['taint b2'])
    expect(bed.store.get('pods', 'default', 'web')).toBeDefined()
    bed.server.faults.set()
    await executor().run(stages)
    expect(bed.store.get('pods', 'default', 'web')).toBeUndefined()
  })

  test('stops at the taint of a node that was un-fenced since', async () => {
    const pod = podOn('web')
    const node = structuredClone(bed.store.get('nodes', undefined, 'b1'))
    if (node === undefined) throw new Error('no node')
    node.metadata.annotations = { ...node.metadata.annotations, 'roomfence.io/unfenced-epoch': '57' }
    bed.store.update('nodes', node)
    const one = executor()
    const stages = (isBarrier: boolean) => [
      { name: 'taints', isBarrier: isBarrier, steps: [taint('b1'), taint('b2')] },
      { name: 'pods', isBarrier: false, steps: [{ ...clear(pod), needs: 'taint b1' }] },
    ]
    // At the second try just as at the first: it is no step that was just done.
    for (const barrier of [true, true, false]) await one.run(stages(barrier))
    expect(bed.store.get('pods', 'default', 'web')).toBeDefined()
    expect(bed.store.get('nodes', undefined, 'b1')?.['spec']).not.toMatchObject({ taints: [{ key: 'roomfence.io/fenced' }] })
    expect(bed.store.get('nodes', undefined, 'b2')?.['spec']).toMatchObject({ taints: [{ key: 'roomfence.io/fenced' }] })
  })

  test('leaves a replacement of the same name alone', async () => {
    const old = podOn('db-0')
    bed.store.remove('pods', 'default', 'db-0', { uid: old.uid, gracePeriodSeconds: 0 })
    const replacement = podOn('db-0')
    await executor().run([{ name: 'pods', isBarrier: false, steps: [clear(old)] }])
    expect(outcomes).toEqual(['replaced'])
    expect(bed.store.get('pods', 'default', 'db-0')?.metadata).toMatchObject({ uid: replacement.uid })
    expect(bed.store.get('pods', 'default', 'db-0')?.metadata.deletionTimestamp).toBeUndefined()
  })

  test('counts a missing pod as deleted, and does not repeat a recent step', async () => {
    const pod = podOn('web')
    const one = executor()
    const stages = [{ name: 'pods', isBarrier: false, steps: [clear(pod)] }]
    await one.run(stages)
    await one.run(stages)
    expect(outcomes).toEqual(['done'])
    await executor().run(stages)
    expect(outcomes).toEqual(['done', 'gone'])
  })

  test('retries the tolerations of a pod as soon as it sees the newer version', async () => {
    const seen = podOn('held')
    const tolerations = [{ operator: 'Exists' }]
    const stages = (pod: typeof seen) => [
      { name: 'immunity', isBarrier: false, steps: [{ kind: 'tolerate', key: `tolerate ${pod.uid}`, pod, tolerations, why: '' } as const] },
    ]
    const stored = structuredClone(bed.store.get('pods', 'default', 'held'))
    if (stored === undefined) throw new Error('no pod')
    const newer = podView(bed.store.update('pods', { ...stored, metadata: { ...stored.metadata, labels: { changed: 'yes' } } }))
    const one = executor()
    await one.run(stages(seen))
    await one.run(stages(newer))
    expect(outcomes).toEqual(['replaced', 'done'])
    expect(bed.store.get('pods', 'default', 'held')?.['spec']).toMatchObject({ tolerations })
  })

  test('fails a Job pod as disrupted, as Kubernetes itself does, and keeps its other conditions', async () => {
    const pod = podOn('batch')
    const stored = structuredClone(bed.store.get('pods', 'default', 'batch'))
    if (stored === undefined) throw new Error('no pod')
    const conditions = [{ type: 'Ready', status: 'False' }]
    bed.store.update('pods', { ...stored, status: { phase: 'Running', podIP: '10.0.0.1', conditions } }, 'status')
    const fail = (of: typeof pod): Step => ({ kind: 'fail-pod', key: `fail ${of.uid}`, pod: of, why: '' })
    await executor().run([{ name: 'jobs', isBarrier: false, steps: [fail(pod)] }])
    expect(bed.store.get('pods', 'default', 'batch')?.['status']).toMatchObject({
      phase: 'Failed',
      reason: 'NodeFenced',
      podIP: '10.0.0.1',
      conditions: [...conditions, { type: 'DisruptionTarget', status: 'True', reason: 'DeletionByRoomfence' }],
    })
    await executor().run([{ name: 'jobs', isBarrier: false, steps: [fail({ ...pod, uid: 'another' })] }])
    expect(outcomes).toEqual(['done', 'replaced'])
  })

  test('skips a step whose dependency failed, and continues with the others', async () => {
    const blocked = podOn('held')
    const free = podOn('free')
    bed.server.faults.set({ answer: { status: 500 }, appliesTo: ({ method, path }) => method === 'PATCH' && path.endsWith('/nodes/b1') })
    await executor().run([
      { name: 'out of service', isBarrier: false, steps: [taint('b1')] },
      { name: 'pods', isBarrier: false, steps: [{ ...clear(blocked), needs: 'taint b1' }, clear(free)] },
    ])
    expect(bed.store.get('pods', 'default', 'held')).toBeDefined()
    expect(bed.store.get('pods', 'default', 'free')).toBeUndefined()
  })

  test('adds its taint while others write the same list', async () => {
    let writes = 0
    bed.server.faults.set({
      latencyMs: 1,
      appliesTo: ({ method, path }) => {
        if (method === 'PATCH' && path.endsWith('/nodes/b1') && writes++ < 3) bed.taint('b1', 'NoSchedule', `other-${writes}`)
        return false
      },
    })
    await executor().run([{ name: 'taints', isBarrier: true, steps: [taint('b1')] }])
    const taints = (bed.store.get('nodes', undefined, 'b1')?.['spec'] as { taints?: { key: string }[] } | undefined)?.taints ?? []
    expect(taints.map(({ key }) => key)).toEqual(expect.arrayContaining(['other-1', 'other-2', 'other-3', 'roomfence.io/fenced']))
  })

  test('lowers its concurrency after a 429, and honours Retry-After', async () => {
    const pods = Array.from({ length: 6 }, (_, index) => podOn(`p${index}`))
    bed.server.faults.set({ answer: { status: 429, retryAfterSeconds: 2 }, appliesTo: ({ method }) => method === 'DELETE' })
    const one = executor()
    const before = concurrency.now()
    const round = await one.run([{ name: 'pods', isBarrier: false, steps: pods.map(clear) }])
    expect(round.retryAfterMs).toBe(2_000)
    expect(concurrency.now()).toBeLessThan(before)
  })

  test('continues after several timeouts if the API server is up, and retries those steps last', async () => {
    const stuck = Array.from({ length: 12 }, (_, index) => podOn(`stuck-${index}`))
    const free = podOn('free')
    const tried: string[] = []
    bed.server.faults.set({
      answer: { status: 500 },
      appliesTo: ({ method, path }) => {
        if (method === 'DELETE') tried.push(path)
        return method === 'DELETE' && path.includes('/stuck-')
      },
    })
    // On a busy machine the round must not be cut for its length.
    const one = new Executor({ ...options(), clock: { ...testClock, nowMs: () => 0 } })
    const round = await one.run([{ name: 'pods', isBarrier: false, steps: [...stuck, free].map(clear) }])
    expect(round.isApiAway).toBe(false)
    expect(round.failed).toHaveLength(12)
    expect(outcomes).toEqual(['done'])
    tried.length = 0
    await one.run([{ name: 'pods', isBarrier: false, steps: [...stuck, podOn('late')].map(clear) }])
    expect(tried[0]).toMatch(/late$/)
  })

  test('reaches later stages although slow failures cut every round short', async () => {
    let lateMs = 0
    bed.server.faults.set({
      answer: { status: 500 },
      appliesTo: ({ method, path }) => {
        const isStuck = method === 'DELETE' && path.includes('/stuck-')
        if (isStuck) lateMs += 1_000
        return isStuck
      },
    })
    const one = new Executor({ ...options(), clock: { ...testClock, nowMs: () => testClock.nowMs() + lateMs } })
    const stuck = Array.from({ length: 20 }, (_, index) => clear(podOn(`stuck-${index}`)))
    const stages = [
      { name: 'VM wave 1', isBarrier: false, steps: stuck },
      { name: 'other pods', isBarrier: false, steps: [clear(podOn('free'))] },
    ]
    let rounds = 0
    while (bed.store.get('pods', 'default', 'free') !== undefined && rounds < 30) {
      rounds += 1
      await one.run(stages)
    }
    expect(rounds).toBeLessThan(30)
    expect(rounds).toBeGreaterThan(1)
  })

  test('still retries a failed taint before the steps that depend on it', async () => {
    const pod = podOn('web')
    let refusals = 0
    const calls: string[] = []
    bed.server.faults.set({
      answer: { status: 500 },
      appliesTo: ({ method, path }) => {
        if (method === 'PATCH' || method === 'DELETE') calls.push(`${method} ${path}`)
        return method === 'PATCH' && path.endsWith('/nodes/b1') && ++refusals === 1
      },
    })
    const one = executor()
    const stages = (steps: readonly Step[]) => [
      { name: 'out of service', isBarrier: false, steps: [taint('b1')] },
      { name: 'pods', isBarrier: false, steps: steps.map((step) => ({ ...step, needs: 'taint b1' })) },
    ]
    await one.run(stages([clear(pod)]))
    await one.run(stages([clear(podOn('late')), clear(pod)]))
    expect(calls.map((call) => call.replace(/ .*\//, ' '))).toEqual(['PATCH b1', 'PATCH b1', 'DELETE late', 'DELETE web'])
  })

  test('stops the round when the API server does not answer at all', async () => {
    const pods = Array.from({ length: 24 }, (_, index) => podOn(`p${index}`))
    bed.server.faults.set({ answer: { status: 503 } })
    const round = await executor().run([{ name: 'pods', isBarrier: false, steps: pods.map(clear) }])
    expect(round.isApiAway).toBe(true)
    expect(round.failed.length).toBeLessThan(24)
  })
})
