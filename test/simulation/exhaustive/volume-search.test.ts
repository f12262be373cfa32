/** `SEARCH_DEPTH=3` searches longer sequences. Each further event costs 14 times as much. */
import { expect, it } from 'vitest'
import { importEdited } from '../../support/edited-module.ts'
import { type Edit, edit } from '../../support/mutation.ts'
import type { searchVolume } from './volume-search.ts'

const DEPTH = Number(process.env['SEARCH_DEPTH'] ?? 2)

const build = (edits: readonly Edit[]) =>
  importEdited<{ searchVolume: typeof searchVolume }>("export * from '../test/simulation/exhaustive/volume-search.ts'", edits)

it('no short sequence of events loses a write or leaves a diskless VM down', { timeout: 3_600_000 }, async () => {
  const { count, failures } = await (await build([])).searchVolume(DEPTH)
  expect(failures).toEqual([])
  expect(count).toBeGreaterThan(80)
})

it('finds the deadlock of a replica that waits for its diskless writer before the un-fence', { tags: 'extended' }, async () => {
  const mutant = await build([edit('domain/unfence/checks.ts#agentReport', '&& mayHaveData(end)', "&& end.peer === 'a2'")])
  expect((await mutant.searchVolume(2, ['power b1'])).failures.join('\n')).toContain('a1 is fenced')
})
