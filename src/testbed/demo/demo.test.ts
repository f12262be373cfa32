import { expect, test } from 'vitest'
import { setupOptions } from './demo.ts'
import { nothingHappens } from './run/find-scenario.ts'

test('a site to explore has no quorum beside its freeze mode, so its first status does not warn of one', () => {
  const optionsOf = (freeze: boolean) => setupOptions(nothingHappens(), { stay: true, watchdog: true, freeze }, '')
  expect(optionsOf(true)).toMatchObject({ freeze: true, layout: 'pairs' })
  expect(optionsOf(false).layout, 'without freeze mode it needs the quorum').not.toBe('pairs')
})
