import { expect, onTestFinished, test } from 'vitest'
import { createFailoverBed, roomB } from '../../../../test/support/failover-bed.ts'
import { exampleInput } from '../../../../test/support/failover-examples.ts'
import { nodeView } from '../../../lib/kubernetes/node.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { fencedTaint, isOutOfService } from '../fence/taints.ts'
import { planFailover } from '../plan/plan.ts'
import { checkBoot, putBackInService, taintNode } from './execute-step.ts'

test('a node is not put out of service by a plan that predates its boot, and stays fenced when it is put back', async () => {
  const bed = await createFailoverBed()
  onTestFinished(async () => bed.close())
  const step = planFailover(exampleInput()).stages.find(({ name }) => name === 'out of service')?.steps[0]
  if (step?.kind !== 'taint') throw new Error('the plan puts no node out of service')
  const read = async () => nodeView(await bed.client.get(paths.node(step.node)))
  const call = { signal: new AbortController().signal, timeoutMs: 30_000 }
  expect([await taintNode(bed.client, step, roomB, call), isOutOfService((await read()).taints)]).toEqual(['replaced', false])
  const current = { ...step, bootId: (await read()).bootId }
  expect([await taintNode(bed.client, current, roomB, call), isOutOfService((await read()).taints)]).toEqual(['done', true])
  expect([await checkBoot(bed.client, step, call), await checkBoot(bed.client, current, call)]).toEqual(['replaced', 'done'])
  await taintNode(bed.client, { node: step.node, taint: fencedTaint(7) }, roomB, call)
  expect([await putBackInService(bed.client, step.node, call), (await read()).taints]).toMatchObject(['done', [fencedTaint(7)]])
})
