/** The observer may accept only what operators are told about. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { exceptions } from '../../src/testbed/sim/observer/exceptions.ts'

test('each exception of the observer names an entry of docs/limits.md', () => {
  const limits = readFileSync(new URL('../../docs/limits.md', import.meta.url), 'utf8')
  expect(Object.values(exceptions).filter(([, , limit]) => !limits.includes(` **${limit}`))).toEqual([])
})
