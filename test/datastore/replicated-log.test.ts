/** The datastore's rules in a world of their own: they hold over many schedules, and each rule that is taken out is missed. */
import { describe, expect, it } from 'vitest'
import * as statements from '../../src/datastore/other-statement.ts'
import * as own from '../../src/datastore/own-statement.ts'
import * as takeover from '../../src/datastore/takeover.ts'
import { importEdited } from '../support/edited-module.ts'
import { edit } from '../support/mutation.ts'
import { type Outcome, type Rules, World } from './replicated-log.ts'

const shipped: Rules = { ...takeover, ...own, ...statements }
const SEEDS = 400
const seeds = Array.from({ length: SEEDS }, (_, index) => index + 1)

const firstViolation = (rules: Rules): string | undefined => {
  for (const seed of seeds) {
    const { violation } = new World(seed, rules).run()
    if (violation !== undefined) return `seed ${seed}, ${violation}`
  }
  return undefined
}

const STATEMENTS = 'datastore/other-statement.ts'
const mutations = [
  [
    'a standby is promoted without a statement of its primary',
    edit('datastore/takeover.ts#isVouchedStandby', 'statement.vouchesFor !== self', 'statement.vouchesFor === 0'),
  ],
  [
    'an old statement counts',
    edit('datastore/takeover.ts#OLDEST_STATEMENT_MS', 'OLDEST_STATEMENT_MS = 10_000', 'OLDEST_STATEMENT_MS = Infinity'),
  ],
  ['what was said before the own fence counts', edit('datastore/takeover.ts#isSinceFence', 'epoch > lastFence', 'epoch !== lastFence')],
  [
    'a primary that nobody has followed since its fence goes on',
    edit('datastore/takeover.ts#isOnlyPrimary', 'latest < 0 || !isSinceFence(own, latest)', 'own.lastFence < 0'),
  ],
  [
    'a lock counts at once for what was acknowledged before it',
    edit('datastore/own-statement.ts#datastoreStatement', 'followedTo !== undefined && followedTo >= since', 'followedTo !== undefined'),
  ],
  [
    'an instance that was handed over opens again while the other one may go on',
    edit('datastore/takeover.ts#withoutPermit', 'if (mayOpen) return', 'if (mayServe) return'),
  ],
  [
    'a node that left in order vouches before nobody can write any more',
    edit('datastore/own-statement.ts#lockedSince', '(isHandingOver(pair) && isShut(reading, pair.lastAction))', 'isHandingOver(pair)'),
  ],
  [
    'a node releases its primary before the other one has heard that nobody vouches',
    edit('datastore/takeover.ts#together', 'isAgreed && facts.isWithdrawn', 'isAgreed'),
  ],
  [
    'an old instance opens again',
    edit('datastore/takeover.ts#isNewest', 'heard.statement.wentOnFor <= latest', 'heard.statement.wentOnFor >= 0'),
  ],
] as const

describe('the datastore as a replicated log', () => {
  it('loses no acknowledged write and never has two that acknowledge', () => {
    const total: Record<string, number> = {}
    for (const seed of seeds) {
      const { violation, done }: Outcome = new World(seed, shipped).run()
      expect(violation, `seed ${seed}`).toBeUndefined()
      for (const [what, count] of Object.entries(done)) total[what] = (total[what] ?? 0) + count
    }
    for (const what of ['promote', 'release', 'lock', 'pause', 'close', 'open', 'approved', 'left', 'asked'])
      expect(total[what], what).toBeGreaterThan(20)
  })

  it.each(mutations)('misses the rule when %s', async (_, change) => {
    const edited = await importEdited<Rules>(
      ['datastore/takeover.ts', 'datastore/own-statement.ts', STATEMENTS].map((file) => `export * from './${file}'`).join('; '),
      [change],
    )
    expect(firstViolation(edited)).toBeDefined()
  })
})
