import { expect, test } from 'vitest'
import { exampleInput } from '../../../../test/support/failover-examples.ts'
import { planFailover } from '../plan/plan.ts'
import { withRefusedTaints } from './refusals.ts'

test('a taint that is refused needs an operator, who may put it on', () => {
  const plan = planFailover(exampleInput({ vms: ['one'] }))
  const reason = 'admission webhook "guard.example.com" denied the request'
  const taint = plan.stages[0]?.steps[0]
  if (taint?.kind !== 'taint') throw new Error('the first step is no taint')
  const { status } = withRefusedTaints(plan, new Map([[taint.key, reason]]))
  expect(status).toMatchObject({
    phase: 'NeedsOperator',
    operator: {
      waitingFor: expect.stringContaining(reason),
      next: expect.stringContaining(`kubectl taint node ${taint.node} roomfence.io/fenced=${taint.taint.value}:NoSchedule`),
    },
    stuck: [expect.stringContaining(reason)],
  })
  expect(withRefusedTaints(plan, new Map([['delete another', reason]]))).toBe(plan)
})
