/** Makes text safe for a terminal. Names and reasons come from users and from the cluster, and may contain escape sequences. */
import { GROUPS, ON_ONE_NODE } from './options.ts'

const CONTROL = /(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu

/** Spells out control characters as `\u001b`, which is also valid inside a JSON string. Line breaks and tabs stay. */
export const printable = (text: string): string =>
  text.replaceAll(CONTROL, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)

/** These need a workstation, or run on another host. */
const NOT_ON_A_NODE = ['piraeus', 'witness', 'evacuate', 'demo', 'simulate', 'agent', 'help', 'complete', 'drbdadm']
const ON_A_NODE = Object.values(GROUPS)
  .flat()
  .filter((name) => !NOT_ON_A_NODE.includes(name))
const advised = (names: readonly string[]): RegExp =>
  new RegExp(`(?<![\\w/.-]|kubectl |NODE=\\S+ )roomfence (?=(?:${names.join('|')})(?![\\w-]| --pre| --apply))`, 'g')
const [FOR_A_NODE, FOR_ONE_NODE] = [advised(ON_A_NODE), advised(ON_ONE_NODE)]

/**
 * Writes advice as it must be typed. `roomfence` is not on a node's PATH, so the script that runs it there gives its own path. On a
 * workstation, a command for one node needs its name, which the operator must choose.
 */
export const asTyped = (text: string, command = process.env['ROOMFENCE_COMMAND']): string =>
  command ? text.replaceAll(FOR_A_NODE, () => `${command} `) : text.replaceAll(FOR_ONE_NODE, 'ROOMFENCE_NODE=NODE roomfence ')

export const printLine = (line: string): void => void process.stdout.write(`${printable(asTyped(line))}\n`)
