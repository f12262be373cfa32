/** Makes text safe for a terminal. Names and reasons come from users and from the cluster, and may contain escape sequences. */

const CONTROL = /(?![\n\t])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu

/** Spells out control characters as `\u001b`, which is also valid inside a JSON string. Line breaks and tabs stay. */
export const printable = (text: string): string =>
  text.replaceAll(CONTROL, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)

export const printLine = (line: string): void => void process.stdout.write(`${printable(line)}\n`)
