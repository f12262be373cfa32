/** The list of mutations follows the code and the lines; line-mutations.main.ts runs them, by hand. */
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { editedFiles } from '../../support/mutation.ts'
import { scenes } from './all.ts'
import { linesIn } from './lines.ts'
import { mutations } from './line-mutations.ts'

const root = fileURLToPath(new URL('../../../', import.meta.url))

test('every line of the embedded world has a mutation, and each mutation such a line', () => {
  const observed = scenes.flatMap((scene) => linesIn('embedded', scene).map(({ id }) => id))
  expect([...new Set(mutations.map(({ line }) => line))].toSorted()).toEqual(observed.toSorted())
})

test('each mutation finds its place in the code once, and changes it', () => {
  for (const mutation of mutations) {
    expect(() => editedFiles(root, [mutation])).not.toThrow()
    expect(mutation.replace).not.toBe(mutation.find)
  }
})
