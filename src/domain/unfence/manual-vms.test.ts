/** Which Manual VMs an un-fence starts: those that ran, that the fence killed, and that nobody has brought back. */
import { describe, expect, test } from 'vitest'
import { exampleRecord, exampleVm, exampleVmi } from '../../../test/support/failover-examples.ts'
import { fencing, first, unfencing } from '../../../test/support/protocol-states.ts'
import { emptyFenceStatus, type Fence } from '../failover/fence/fence.ts'
import { judgeUnstarted, leftoverManual, unstartedManual } from './manual-vms.ts'

const manual = exampleRecord('one', { runStrategy: 'Manual', state: 'held' })
const nodes = new Set(['b1'])

describe('in the record of a fence', () => {
  test('an un-fence selects the Manual VMs that were not started', () => {
    for (const state of ['held', 'waiting', 'ordered'] as const) {
      const open = { ...manual, state }
      expect(unstartedManual([open], nodes)).toEqual([open])
    }
  })

  test.each([
    ['of another run strategy, which KubeVirt brings back', { runStrategy: 'Always' }],
    ['that have settled', { state: 'running' }],
    ['that were left alone', { state: 'skipped' }],
    ['that did not run before', { phaseBefore: 'Failed' }],
    ['that an operator was stopping', { phaseBefore: 'Terminating' }],
    ['that were never an instance', { phaseBefore: '' }],
    ['whose start was asked for', { startAsked: true }],
    ['of a node that stays fenced', { node: 'b2' }],
    ['that are no VM', { kind: 'VirtualMachineInstance' }],
  ] as const)('it leaves those %s', (_text, more) => {
    expect(unstartedManual([{ ...manual, ...more }], nodes)).toEqual([])
  })
})

describe('a Manual VM of a node that was un-fenced', () => {
  const vm = exampleVm('one', { runStrategy: 'Manual' })

  test('is started when its instance has failed or is gone', () => {
    expect(judgeUnstarted(manual, vm, exampleVmi('one', { phase: 'Failed' }))).toBe('start')
    expect(judgeUnstarted(manual, vm, undefined)).toBe('start')
  })

  test('is waited for while its kubelet has not reported the kill', () => {
    expect(judgeUnstarted(manual, vm, exampleVmi('one'))).toBe('later')
  })

  test('is left alone if someone has changed it since', () => {
    expect(judgeUnstarted(manual, vm, exampleVmi('one', { uid: 'another', phase: 'Failed' }))).toBe('leave')
    expect(judgeUnstarted(manual, vm, exampleVmi('one', { phase: 'Succeeded' }))).toBe('leave')
    expect(judgeUnstarted(manual, vm, exampleVmi('one', { phase: 'Failed', isTerminating: true }))).toBe('leave')
    expect(judgeUnstarted(manual, { ...vm, stateChanges: ['Start'] }, undefined)).toBe('leave')
    expect(judgeUnstarted(manual, { ...vm, runStrategy: 'Halted' }, undefined)).toBe('leave')
    expect(judgeUnstarted(manual, { ...vm, isTerminating: true }, undefined)).toBe('leave')
    expect(judgeUnstarted(manual, undefined, undefined)).toBe('leave')
  })
})

describe('in the record of an earlier fence', () => {
  const NOW = '2026-01-01T12:00:00Z'
  const fenced = fencing(first, 'b1')
  const unfenced = unfencing(fenced, 'b1')
  const fencedAgain = fencing(unfenced, 'b1')
  const ordered = { ...manual, name: 'two', state: 'ordered' } as const
  const unproved = { ...ordered, name: 'three', proof: '' } as const
  const fenceWith = (status = {}, spec = {}) =>
    ({
      spec: { epoch: fenced.epoch, nodes: ['b1'], dryRun: false, ...spec },
      status: { ...emptyFenceStatus, updatedAt: NOW, workloads: [manual, ordered, unproved], ...status },
    }) as unknown as Fence

  test('all unstarted VMs of an un-fenced node are left over', () => {
    expect(leftoverManual(fenceWith(), unfenced, NOW)).toEqual([manual, ordered, unproved])
  })

  test('under a later fence, only a VM whose pod was deleted with a proof is left over', () => {
    expect(leftoverManual(fenceWith(), fencedAgain, NOW)).toEqual([ordered])
  })

  test('nothing is left over while the fence stands, before this agent has learned of it, or after a dry run', () => {
    expect(leftoverManual(fenceWith(), fenced, NOW)).toEqual([])
    expect(leftoverManual(fenceWith(), first, NOW)).toEqual([])
    expect(leftoverManual(fenceWith({}, { dryRun: true }), unfenced, NOW)).toEqual([])
  })

  test('a VM is left to the operator an hour after the last change and the un-fence', () => {
    const updatedAt = '2026-01-01T11:00:00Z'
    expect(leftoverManual(fenceWith({ updatedAt }), unfenced, NOW)).toEqual([])
    expect(leftoverManual(fenceWith({ updatedAt, unfenced: [{ node: 'b1', at: NOW }] }), unfenced, NOW)).toHaveLength(3)
  })
})
