import { expect, test } from 'vitest'
import { exampleInput, exampleLauncher, exampleVm, exampleVmi } from '../../../../test/support/failover-examples.ts'
import { podView } from '../../../lib/kubernetes/pod.ts'
import { planFailover } from './plan.ts'

const MESSAGE = 'Pod was terminated in response to imminent node shutdown.'

test.each([
  ['RerunOnFailure', { message: MESSAGE }, true],
  ['Manual', { conditions: [{ type: 'DisruptionTarget', message: MESSAGE }] }, true],
  ['RerunOnFailure', {}, false],
  ['Manual', {}, false],
])('a Succeeded VM (%s) whose pod has the status %j starts elsewhere: %s', (runStrategy, status, isStarted) => {
  const { wasShutDown } = podView({ status })
  const pods = [exampleLauncher('till', { phase: 'Failed', ...(wasShutDown && { wasShutDown }) })]
  const vmis = new Map([['apps/till', exampleVmi('till', { phase: 'Succeeded' })]])
  const input = exampleInput({ vms: ['till'], snapshot: { pods, vmis, vms: new Map([['apps/till', exampleVm('till', { runStrategy })]]) } })
  const later = { ...input, nowMs: 60_000, sinceMs: new Map([['cleared vmi-till', 0]]) }
  const cleared = { ...input.snapshot, pods: [], recorded: planFailover(input).status }
  const recorded = planFailover({ ...later, snapshot: cleared }).status
  const { stages } = planFailover({ ...later, snapshot: { ...cleared, recorded, vmis: runStrategy === 'Manual' ? vmis : new Map() } })
  expect(stages.flatMap(({ steps }) => steps).some((step) => step.kind === 'vm' && step.action.kind === 'start')).toBe(isStarted)
})
