/** The table of docs/emergency.md has a row for every sentence that the first line of `roomfence status` can have. */
import { expect, test } from 'vitest'
import { textOf } from './files.ts'

const source = textOf('src/report/conditions/overview.ts')
const code = source.slice(0, source.indexOf('// The overview as text')).replaceAll(/\/\*\*[^]*?\*\/|^\s*\/\/.*/gm, '')
const rows =
  textOf('docs/emergency.md')
    .match(/^\|[^|]+/gm)
    ?.join('\n') ?? ''

/** A sentence is a literal that ends with a full stop. Its words between the placeholders identify it. */
function sentencesIn(text: string): readonly string[] {
  const flat = text.replaceAll(/\$\{(?:[^{}]|\{[^{}]*\})*\}/g, '…')
  return [...flat.matchAll(/`([^`\n]+)\.`|'([A-Za-z][^'\n]+)\.'/g)].map(([, template, plain]) => template ?? plain ?? '')
}

const longestPart = (sentence: string): string =>
  sentence
    .split(/…|\. |, so /)
    .map((part) => part.replaceAll(/^\W+|\W+$/g, ''))
    .reduce((longest, part) => (part.length > longest.length ? part : longest))

test('each sentence has a row', () => {
  const sentences = sentencesIn(code)
  expect(sentences.length).toBeGreaterThan(15)
  expect(sentences.filter((sentence) => !rows.includes(longestPart(sentence)))).toEqual([])
})

test('each state of a room has a row', () => {
  const phrases = /const STATE_PHRASES = \{([^}]+)\}/.exec(code)?.[1]?.match(/(?<=: ')[^']+/g) ?? []
  expect(phrases).toContain('fenced')
  expect(phrases.filter((phrase) => !rows.includes(phrase))).toEqual([])
})

test("its times are the README's figures", () => {
  const times = /\*\*2\. Wait\*\*[^]+?\n\n/.exec(textOf('docs/emergency.md'))?.[0].match(/(?:\d+ to )?\d+ s\b/g) ?? []
  expect(times).toHaveLength(3)
  for (const time of times) expect(textOf('README.md')).toMatch(new RegExp(`\\*\\*(?:About )?${time}\\b`))
})
