/** Every `roomfence` command in a message, an alert or a page has a name and options that the program knows. */
import { expect, test } from 'vitest'
import { program } from '../../src/app/cli/program.ts'
import { committedFiles, textOf } from './files.ts'

/** The plugin runs these itself. */
const OF_PLUGIN = new Set(['drbdadm', 'drbdsetup', 'help'])
/** A title, and no command. */
const DASHBOARD = 'agents'
const OF_KUBECTL = ['-n', '--namespace', '--context', '--kubeconfig', '-h', '--help']

/** A command ends at punctuation, or at a word that is neither an option nor the value of one. */
const COMMAND = /(?<![\w.-])roomfence (?<name>[a-z][a-z-]*)(?<rest>(?: (?:[^\s`'"|;-][^\s`'"|;]* )?--?[a-z][\w-]*)*)/g
/** "roomfence" is also the subject of sentences, and the name of a namespace and a release. Only these places introduce a command. */
const INTRODUCTION = /(?:\n {4}|`|kubectl |[Rr]un |[Nn]ext: '?)$/

function mistakesIn(text: string): readonly string[] {
  return [...text.matchAll(COMMAND)].flatMap(({ index, groups: { name = '', rest = '' } = {} }) => {
    const before = text.slice(Math.max(0, index - 20), index)
    if (OF_PLUGIN.has(name) || /(?:-n|--namespace|install|upgrade|template|daemonset) $/.test(before)) return []
    const command = program.commands.find((one) => [one.name(), ...one.aliases()].includes(name))
    const options = rest.split(' ').filter((word) => word.startsWith('-'))
    const isWholeText = before.endsWith("'") && text.startsWith(`roomfence ${name}'`, index) && name !== DASHBOARD
    if (!command) return INTRODUCTION.test(before) || isWholeText || options.length > 0 ? [`roomfence ${name}`] : []
    const known = new Set([...command.options.flatMap(({ short, long }) => [short, long]), ...OF_KUBECTL])
    return options.filter((option) => !known.has(option)).map((option) => `roomfence ${name} ${option}`)
  })
}

/** In a module, a backtick begins any text, and a placeholder is one word. In a page, a command may continue on the next line. */
const asPrinted = (file: string, text: string): string =>
  file.endsWith('.ts')
    ? text.replaceAll(/\$\{(?:(?!roomfence )[^{}])*\}/g, 'X').replaceAll('`', "'")
    : text.replaceAll(/ \\\n +|(?<=\S)\n {0,2}(?=--|[a-z])/g, ' ')

test('messages, alerts and pages print only commands that parse', () => {
  const files = committedFiles().filter(
    (file) => /^(?:src|docs|deploy|README|SECURITY)/.test(file) && !/\.test\.ts$|\.png$|\.jsonl$/.test(file),
  )
  expect(files.flatMap((file) => mistakesIn(asPrinted(file, textOf(file))).map((mistake) => `${file}: ${mistake}`))).toEqual([])
})

test.each([
  ['next: roomfence unfence --room b --by NAME, and wait', []],
  ['run roomfence drill b --for-real', []],
  ['roomfence fences a room', []],
  ['run roomfence unfense', ['roomfence unfense']],
  ['`roomfence use-replica --volume pvc-1 --by NAME`', ['roomfence use-replica --volume']],
  ['roomfence drill b --really', ['roomfence drill --really']],
  ["warn(reason, 'roomfence volume')", ['roomfence volume']],
])('in %j the check finds %j', (text, mistakes) => {
  expect(mistakesIn(text)).toEqual(mistakes)
})

test.each([
  ['a.ts', "`roomfence unfence --node \u0024{nodes.join(', ')} --name NAME`"],
  ['a.md', 'Run `roomfence\n  unfence --node b1\n  --name NAME`.'],
  ['a.md', '\n    roomfence unfence --node b1 \\\n      --name NAME'],
])('in %s it sees the end of %j', (file, text) => {
  expect(mistakesIn(asPrinted(file, text))).toEqual(['roomfence unfence --name'])
})
