/** `SEARCH_DEPTH=4` searches longer sequences. Each further event costs about ten times as much. */
import { expect, it } from 'vitest'
import { importEdited } from '../../support/edited-module.ts'
import { edit } from '../../support/mutation.ts'
import { searchAll } from './search.ts'

const DEPTH = Number(process.env['SEARCH_DEPTH'] ?? 3)

it.each([false, true])(
  'no short sequence of events breaks a property (witness: %s)',
  (hasWitness) => {
    expect(searchAll(hasWitness, DEPTH)).toBeGreaterThan(100)
  },
  3_600_000,
)

it.each([
  [
    'gets the vote of its room',
    false,
    edit('consensus/protocol/membership.ts#maySpeakForRoom', 'return 2 * voters >', 'return 2 * voters >='),
  ],
  ['was chosen twice', false, edit('consensus/protocol/forced.ts#FORCED_STEP', '2 ** 20', '1')],
  ['does not become whole', true, edit('consensus/protocol/step.ts#onTick', 'teachWitness(state, out, nowMs)', '')],
  ['does not become whole', false, edit('consensus/protocol/rejoin.ts#waitOf', "? 'kill' : 'steady'", "? 'kill' : 'kill'")],
])('finds a missing rule: %s (witness: %s)', async (finding, hasWitness, mutation) => {
  const mutant = await importEdited<{ searchAll: typeof searchAll }>("export * from '../test/simulation/exhaustive/search.ts'", [mutation])
  expect(() => mutant.searchAll(hasWitness, 3)).toThrow(finding)
})
