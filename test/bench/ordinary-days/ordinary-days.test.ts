import { expect, test } from 'vitest'
import { events } from './events.ts'
import { harmOf } from './ordinary-days.ts'

test.each(Object.keys(events))('with 2+2 nodes, no VM is harmed by: %s', async (event) => {
  expect(await harmOf(event, 0)).toMatchObject({ killed: 0, resets: 0, operatorActions: 0, violations: [] })
})
