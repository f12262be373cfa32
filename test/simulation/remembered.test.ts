/** Every schedule that ever failed. */
import { expect, test } from 'vitest'
import { runSchedule } from './bundled.ts'
import { remembered } from './remembered.ts'

test.each(remembered)('$name holds every property, and once failed: $found', async ({ schedule }) => {
  expect((await runSchedule(schedule)).violations).toEqual([])
})
