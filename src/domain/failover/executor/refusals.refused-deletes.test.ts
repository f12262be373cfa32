import { expect, test } from 'vitest'
import { exampleInput } from '../../../../test/support/failover-examples.ts'
import { planFailover } from '../plan/plan.ts'
import { withRefusedDeletes } from './refusals.ts'

test('a delete that is refused needs an operator, for as long as the plan has it', () => {
  const plan = planFailover(exampleInput({ vms: ['one', 'two'] }))
  const reason = 'admission webhook "validate.example.com" denied the request'
  const { status } = withRefusedDeletes(plan, new Map([['delete uid-launcher-one', reason]]))
  expect(status).toMatchObject({
    phase: 'NeedsOperator',
    operator: { waitingFor: expect.stringContaining(reason), next: expect.stringMatching(/delete pod --force -n apps launcher-one$/) },
    stuck: [`pod apps/launcher-one cannot be deleted: ${reason}`],
    counts: { held: 1 },
  })
  expect(status.message).toMatch(/; 1 deletes refused$/)
  expect(status.workloads.find(({ name }) => name === 'one')?.reason).toContain(reason)
  expect(status.workloads.find(({ name }) => name === 'two')?.reason).not.toContain(reason)
  expect(withRefusedDeletes(plan, new Map([['delete another', reason]]))).toBe(plan)
})
