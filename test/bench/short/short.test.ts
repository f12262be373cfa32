import { expect, test } from 'vitest'
import { compare } from './short.ts'

test('each figure is shown beside the last release’s, and a new figure stands alone', () => {
  const [heading, ...lines] = compare({ slower: 3, quicker: 1, added: 7 }, { slower: 2, quicker: 2, gone: 4 })
  expect(heading).toContain('last release')
  expect(lines.map((line) => line.split(/\s+/).slice(0, 5).join(' '))).toEqual([
    'slower 3.00 2.00 +50 %',
    'quicker 1.00 2.00 -50 %',
    'added 7.00 - new',
  ])
})
