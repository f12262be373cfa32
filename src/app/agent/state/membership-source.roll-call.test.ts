import { expect, test } from 'vitest'
import { doAllHear, hearingOf, unheardTable } from './membership-source.ts'

const identityWith = (id: string, unheard: readonly string[]): string =>
  JSON.stringify({ incarnation: 'i1', addresses: [], rollCall: { id, unheard } })

test('an agent has replied only when it names this call', () => {
  expect(hearingOf('a1', identityWith('now', ['b1']), 'now')).toEqual({ node: 'a1', unheard: ['b1'] })
  expect(hearingOf('a1', identityWith('before', []), 'now')).toEqual({ node: 'a1', unheard: undefined })
  expect(hearingOf('a1', JSON.stringify({ incarnation: 'i1', addresses: [] }), 'now').unheard).toBeUndefined()
  expect(hearingOf('a1', undefined, 'now').unheard).toBeUndefined()
  expect(hearingOf('a1', 'no JSON', 'now').unheard).toBeUndefined()
})

test('all agents hear each other once each has replied and misses no peer', () => {
  expect(doAllHear([hearingOf('a1', identityWith('now', []), 'now'), hearingOf('b1', identityWith('now', []), 'now')])).toBe(true)
  expect(doAllHear([hearingOf('a1', identityWith('now', []), 'now'), hearingOf('b1', undefined, 'now')])).toBe(false)
  expect(doAllHear([hearingOf('a1', identityWith('now', ['b1']), 'now'), hearingOf('b1', identityWith('now', []), 'now')])).toBe(false)
})

test('the table lists only the agents that miss a peer', () => {
  const nodes = Array.from({ length: 12 }, (_, i) => `b${i}`)
  expect(
    unheardTable([
      { node: 'a1', unheard: nodes.slice(0, 10) },
      { node: 'a2', unheard: [] },
      { node: 'a-long-name', unheard: undefined },
      { node: 'b0', unheard: ['a1', 'a2', 'a-long-name', ...nodes.slice(1)] },
      ...nodes.slice(1).map((node) => ({ node, unheard: [] })),
    ]),
  ).toBe(
    [
      '  agent on     does not hear',
      '  a1           b0, b1, b2, b3, b4, b5, b6, b7 and 2 more',
      '  a-long-name  (its agent does not reply: look at its log)',
      '  b0           anybody',
    ].join('\n'),
  )
})
