/** Every schedule that ever failed. */
import { expect, test } from 'vitest'
import { runSchedule } from './bundled.ts'
import { remembered } from './remembered.ts'

test.each(remembered)('$name violates no property; it once found: $found', async ({ schedule }) => {
  expect((await runSchedule(schedule)).violations).toEqual([])
})
