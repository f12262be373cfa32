import { expect, test } from 'vitest'
import type { AgentFacts } from '../agent-facts.ts'
import { surroundingConditions } from './surroundings.ts'

test('the right to release a volume is optional, and check says what its absence costs', () => {
  const findings = surroundingConditions
    .find(({ id }) => id === 'RightsMissing')
    ?.findings({ lackingRights: ['patch nodes/status'] } as unknown as AgentFacts)
  expect(findings).toMatchObject([{ level: 'warn', reason: expect.stringContaining('ReadWriteOnce') }])
})
