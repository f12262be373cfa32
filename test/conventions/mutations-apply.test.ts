/** Finds a mutation whose condition has changed in a second, without running the simulator. */
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { ruleMutations } from '../integration/kernel/rule-mutations.ts'
import { directed } from '../simulation/directed.ts'
import { mutations } from '../simulation/mutations.ts'
import { scenarioMutations } from '../simulation/scenario-mutations.ts'
import { editedFiles } from '../support/mutation.ts'

const source = fileURLToPath(new URL('../../src/', import.meta.url))

const all = [...mutations, ...directed, ...scenarioMutations, ...ruleMutations.map(({ test, edit }) => ({ name: test, edits: [edit] }))]

it('no mutation of an agent’s rule edits the testbed', () => {
  const inTestbed = all.filter(({ edits }) => edits.some(({ place }) => place.startsWith('testbed/')))
  // The witness is a separate program, and the simulator has a model of it.
  expect(new Set(inTestbed.flatMap(({ edits }) => edits.map(({ place }) => place)))).toEqual(
    new Set(['testbed/sim/world/witness.ts#answerRequest']),
  )
})

it('every mutation finds the lines that it changes', () => {
  const lost = all.flatMap(({ name, edits }) => {
    try {
      editedFiles(source, edits)
      return []
    } catch (error) {
      return [`${name}: ${error instanceof Error ? error.message : 'no error'}`]
    }
  })
  expect(lost).toEqual([])
})
