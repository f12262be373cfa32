/** Keeps the list of mutations in step with the code and the tests. mutations.main.ts runs them. */
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { editedFiles } from '../../support/mutation.ts'
import { mutations, testFiles } from './mutations.ts'

const root = fileURLToPath(new URL('../../../', import.meta.url))

test('every mutation has a test', () => {
  const files = testFiles()
  expect(mutations.map(({ id }) => id).filter((id) => !files.has(id))).toEqual([])
})

test('each mutation matches the code once, and changes it', () => {
  for (const mutation of mutations) {
    expect(() => editedFiles(root, [mutation])).not.toThrow()
    expect(mutation.replace).not.toBe(mutation.find)
  }
})
