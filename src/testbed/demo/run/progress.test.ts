import { expect, test } from 'vitest'
import { containmentOf } from './progress.ts'

test('the demo shows no pause for an agent in dry run', () => {
  const containment = { target: 'pause', isVerified: false }
  expect([false, true].map((isDryRun) => containmentOf({ isDryRun, containment }).target)).toEqual(['pause', 'none'])
})
