import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { defaultFailoverConfig, exampleRecord, exampleVm, exampleVmi } from '../../../../test/support/failover-examples.ts'
import type { VirtualMachineInstanceView, VirtualMachineView } from '../../../lib/kubernetes/kubevirt.ts'
import type { VmRecord } from '../fence/fence.ts'
import { advanceVm, creationObstacle, type Fate, judgeVm, touchText } from './vm.ts'

const failed = exampleVmi('one', { phase: 'Failed' })
function follow(
  runStrategy: string,
  vmi: VirtualMachineInstanceView | undefined,
  more: {
    vm?: Partial<VirtualMachineView>
    record?: Partial<VmRecord>
    clearedForMs?: number
    onceVms?: 'leave' | 'restart'
    replacement?: VirtualMachineInstanceView
  } = {},
): VmRecord & Pick<Fate, 'code' | 'action'> {
  const { record, fate } = advanceVm(
    exampleRecord('one', { runStrategy, ...more.record }),
    { vm: exampleVm('one', { runStrategy, ...more.vm }), vmi: more.replacement ?? vmi, fencedNodes: ['b1', 'b2'] },
    {
      config: { ...defaultFailoverConfig, onceVms: more.onceVms ?? 'leave' },
      clearedForMs: more.clearedForMs ?? 0,
      controllerIdleMs: Infinity,
    },
  )
  return { ...record, code: fate.code, action: fate.action }
}

describe('a VM whose pods were cleared', () => {
  test('needs no call when it is Always or RerunOnFailure', () => {
    for (const strategy of ['Always', 'RerunOnFailure'])
      for (const vmi of [failed, undefined]) expect(follow(strategy, vmi)).toMatchObject({ state: 'ordered' })
    expect(follow('Always', failed).action).toBeUndefined()
    expect(follow('RerunOnFailure', undefined).action).toBeUndefined()
  })

  test('is started once when it is Manual and was running, also without an instance', () => {
    for (const vmi of [failed, undefined]) expect(follow('Manual', vmi).action).toEqual({ kind: 'start' })
    expect(follow('Manual', failed, { record: { startAsked: true } }).action).toBeUndefined()
    expect(follow('Manual', failed, { record: { phaseBefore: 'Succeeded' } })).toMatchObject({ state: 'stopped' })
  })

  test('is left alone by policy when it is Once, or its failed instance is deleted by uid', () => {
    expect(follow('Once', failed)).toMatchObject({ state: 'stopped' })
    expect(follow('Once', failed, { onceVms: 'restart' }).action).toEqual({ kind: 'delete-vmi', uid: 'vmi-one' })
  })

  test('needs an operator if it ran with runStrategy WaitAsReceiver', () => {
    expect(follow('WaitAsReceiver', failed)).toMatchObject({
      state: 'failed',
      reason: expect.stringContaining('set its runStrategy') as string,
    })
  })

  test('is never started when it is Halted, being deleted or gone', () => {
    expect(follow('Halted', failed)).toMatchObject({ state: 'stopped' })
    expect(follow('Manual', failed, { vm: { isTerminating: true } })).toMatchObject({ state: 'stopped' })
  })

  test('counts as running only if its instance runs on a survivor', () => {
    expect(follow('Always', exampleVmi('one'))).toMatchObject({ state: 'ordered' })
    expect(follow('Always', exampleVmi('one', { uid: 'new', nodeName: 'a2' }))).toMatchObject({ state: 'running', newNode: 'a2' })
  })

  test('is touched if virt-controller does not end its old instance', () => {
    expect(follow('Always', exampleVmi('one'), { clearedForMs: 1_000 }).action).toBeUndefined()
    expect(follow('Always', exampleVmi('one'), { clearedForMs: 6_000 }).action).toEqual({ kind: 'touch-vmi', count: 0 })
  })

  test('is touched with a growing back-off', () => {
    const dueMs = [5_000, 10_000, 20_000, 40_000]
    for (const [count, ms] of dueMs.entries()) {
      const annotations = count === 0 ? {} : { 'roomfence.io/touched': touchText('2026-01-01T00:00:00Z', count - 1) }
      const vmi = exampleVmi('one', { annotations })
      expect(follow('Always', vmi, { clearedForMs: ms - 1 }).action).toBeUndefined()
      expect(follow('Always', vmi, { clearedForMs: ms }).action).toEqual({ kind: 'touch-vmi', count })
    }
  })

  test('is reported, but does not fail at its deadline, while virt-controller is down', () => {
    for (const more of [{}, { record: { kind: 'VirtualMachineInstance' } as const }]) {
      expect(follow('Manual', exampleVmi('one'), { ...more, clearedForMs: 599_000 }).code).toBe('Starting')
      expect(follow('Manual', exampleVmi('one'), { ...more, clearedForMs: 3_600_000 })).toMatchObject({
        state: 'ordered',
        code: 'KubeVirtError',
      })
    }
    const touched = exampleVmi('one', { annotations: { 'roomfence.io/touched': touchText('2026-01-01T00:00:00Z', 19) } })
    expect(follow('Manual', touched, { clearedForMs: 3_600_000 })).toMatchObject({ state: 'ordered', code: 'KubeVirtError' })
  })

  test('that someone was stopping when its node died stays stopped, unless a start is queued behind the stop', () => {
    const record = { phaseBefore: 'Terminating' }
    const later = { record, clearedForMs: 20_000 }
    for (const strategy of ['Manual', 'RerunOnFailure']) {
      expect(follow(strategy, exampleVmi('one', { isTerminating: true }), later)).toMatchObject({ state: 'ordered' })
      expect(follow(strategy, failed, { record })).toMatchObject({ state: 'stopped', reason: expect.stringContaining('stopped') as string })
      // The queued start leaves the VM a moment before its instance is seen.
      expect(follow(strategy, undefined, { record })).toMatchObject({ state: 'ordered' })
      expect(follow(strategy, undefined, later)).toMatchObject({ state: 'stopped' })
      expect(follow(strategy, undefined, { ...later, vm: { stateChanges: ['Start'] } })).toMatchObject({ state: 'ordered' })
      for (const vmi of [failed, undefined]) expect(follow(strategy, vmi, later).action).toBeUndefined()
    }
    expect(follow('Always', undefined, later)).toMatchObject({ state: 'ordered' })
  })

  test('is waited for while its failed instance is being deleted, whatever the strategy', () => {
    const going = exampleVmi('one', { phase: 'Failed', isTerminating: true })
    for (const strategy of ['Always', 'RerunOnFailure', 'Manual', 'Once'])
      expect(follow(strategy, going)).toMatchObject({ state: 'ordered', reason: 'its old instance is being deleted' })
  })

  test('is started if it is Manual and its instance had no phase yet', () => {
    expect(follow('Manual', failed, { record: { phaseBefore: '' } }).action).toEqual({ kind: 'start' })
  })

  test('is started after a delay if it is RerunOnFailure and its queued start was lost', () => {
    expect(follow('RerunOnFailure', undefined, { clearedForMs: 20_000 }).action).toEqual({ kind: 'start' })
    expect(follow('RerunOnFailure', undefined, { clearedForMs: 20_000, vm: { stateChanges: ['Start'] } }).action).toBeUndefined()
    expect(follow('RerunOnFailure', exampleVmi('one', { phase: 'Succeeded' }), { clearedForMs: 20_000 })).toMatchObject({
      state: 'stopped',
    })
  })

  test('skips the back-off of a start that the fence interrupted', () => {
    const startFailure = { count: 1, vmiUid: 'vmi-one', retryAfter: 'later' }
    expect(follow('Always', undefined, { vm: { startFailure } }).action).toEqual({ kind: 'skip-backoff' })
    expect(follow('Always', undefined, { vm: { startFailure: { ...startFailure, count: 3 } } }).action).toBeUndefined()
    expect(follow('Always', undefined, { vm: { startFailure: { ...startFailure, vmiUid: 'another' } } })).toMatchObject({
      state: 'ordered',
      reason: expect.stringContaining('back-off until later, after 1 failed start') as string,
    })
    expect(follow('Once', undefined, { vm: { startFailure }, onceVms: 'restart' }).action).toEqual({ kind: 'skip-backoff' })
  })

  test('is reported while it cannot be scheduled, and fails at its deadline', () => {
    const pending = exampleVmi('one', { uid: 'new', phase: 'Scheduling', nodeName: '', unschedulable: '0/3 nodes: memory' })
    expect(follow('Always', pending)).toMatchObject({ state: 'ordered', code: 'Unschedulable' })
    expect(follow('Always', pending, { clearedForMs: 700_000 })).toMatchObject({
      state: 'failed',
      reason: expect.stringContaining('0/3 nodes: memory') as string,
    })
  })

  test('fails if it has no VirtualMachine', () => {
    expect(follow('', failed, { record: { kind: 'VirtualMachineInstance' } })).toMatchObject({ state: 'failed' })
  })

  test('counts as running if its replica set runs a replacement on a survivor', () => {
    const record = { kind: 'VirtualMachineInstance', set: 'set-uid' } as const
    expect(follow('', exampleVmi('one'), { record })).toMatchObject({ state: 'ordered' })
    expect(follow('', failed, { record })).toMatchObject({ state: 'ordered', reason: 'its replica set has not created a replacement yet' })
    const two = exampleVmi('two', { uid: 'two', nodeName: '', phase: 'Scheduling' })
    expect(follow('', undefined, { record, replacement: two })).toMatchObject({
      state: 'ordered',
      reason: expect.stringContaining('two') as string,
    })
    expect(follow('', undefined, { record, replacement: { ...two, unschedulable: '0/3' } })).toMatchObject({
      state: 'ordered',
      code: 'Unschedulable',
    })
    expect(follow('', failed, { record, replacement: { ...two, phase: 'Running', nodeName: 'a1' } })).toMatchObject({
      state: 'running',
      newNode: 'a1',
      replacedBy: 'two',
    })
    expect(follow('', undefined, { record, clearedForMs: 700_000 })).toMatchObject({ state: 'failed' })
  })

  test('is never stopped, and its instance is deleted only if it is a failed Once VM', () => {
    const strategy = fc.constantFrom('Always', 'RerunOnFailure', 'Manual', 'Once', 'Halted', 'WaitAsReceiver')
    const phase = fc.constantFrom('', 'Pending', 'Scheduling', 'Scheduled', 'Running', 'Succeeded', 'Failed')
    const instance = fc.option(fc.record({ phase, uid: fc.constantFrom('vmi-one', 'new'), nodeName: fc.constantFrom('', 'b1', 'a1') }), {
      nil: undefined,
    })
    fc.assert(
      fc.property(
        strategy,
        instance,
        fc.integer({ min: 0, max: 1_000_000 }),
        fc.constantFrom('leave' as const, 'restart' as const),
        (runStrategy, shape, clearedForMs, onceVms) => {
          const { action } = follow(runStrategy, shape === undefined ? undefined : exampleVmi('one', shape), { clearedForMs, onceVms })
          if (action?.kind === 'delete-vmi')
            expect([runStrategy, shape?.phase, action.uid, onceVms]).toEqual(['Once', 'Failed', 'vmi-one', 'restart'])
          if (action?.kind === 'start') expect(['Manual', 'RerunOnFailure']).toContain(runStrategy)
        },
      ),
    )
  })
})

describe('the fate of a VM that is only reported', () => {
  const seen = (vmi: Partial<VirtualMachineInstanceView>) => ({ vm: exampleVm('one'), vmi: exampleVmi('one', vmi), fencedNodes: ['b1'] })

  test('is not Running in a post-copy migration to a fenced node', () => {
    const codes = ['a2', 'b1'].map((postCopyNode) => judgeVm(exampleRecord('one'), seen({ nodeName: 'a1', postCopyNode })).code)
    expect(codes).toEqual(['Running', 'Starting'])
  })

  test('stays off as recorded, until a new instance starts', () => {
    const codeWith = (vmi: Partial<VirtualMachineInstanceView>) => judgeVm(exampleRecord('one', { state: 'skipped' }), seen(vmi)).code
    expect([codeWith({ uid: 'new', phase: 'Failed' }), codeWith({ uid: 'new', phase: 'Scheduling' })]).toEqual(['OptedOut', 'Starting'])
  })

  test('is Starting if its record says that it ran, and its instance is on a fenced node', () => {
    expect(judgeVm(exampleRecord('one', { state: 'running', newNode: 'b1' }), seen({})).code).toBe('Starting')
  })

  test('has no obstacle to its creation once the new instance exists', () => {
    const obstacleWith = (uid: string) => creationObstacle(exampleRecord('one'), seen({ uid, finalizers: ['kubevirt.io/foreground'] }))
    expect([obstacleWith('vmi-one'), obstacleWith('new')]).toEqual([expect.stringContaining('finalizers'), undefined])
  })
})
