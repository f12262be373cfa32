/** PostgreSQL's `synchronous_standby_names`: whether every set of standbys that satisfies it has a given one. Pure. */

interface Wanted {
  /** How many of them must have a write before it is acknowledged. */
  readonly count: number
  readonly names: readonly string[]
}

const NAME = /^\s*(?:"((?:[^"]|"")+)"|([A-Za-z0-9_\u0080-\uFFFF][\w$\u0080-\uFFFF]*|\*))\s*/

function listOf(text: string): readonly string[] | undefined {
  const names: string[] = []
  let rest = text
  for (;;) {
    const match = NAME.exec(rest)
    if (!match) return undefined
    names.push(match[1]?.replaceAll('""', '"') ?? match[2] ?? '')
    rest = rest.slice(match[0].length)
    if (rest === '') return names
    if (!rest.startsWith(',')) return undefined
    rest = rest.slice(1)
  }
}

/** Undefined if the setting is empty or cannot be parsed. */
function parseStandbyNames(value: string): Wanted | undefined {
  const counted = /^\s*(?:(?:FIRST|ANY)\s+)?(\d+)\s*\((.*)\)\s*$/is.exec(value)
  const names = listOf(counted?.[2] ?? value)
  return names && { count: counted ? Number(counted[1]) : 1, names }
}

/** PostgreSQL compares these names without regard to case, and `*` is any standby at all. */
export function isRequired(value: string, standby: string): boolean {
  const wanted = parseStandbyNames(value)
  if (!wanted || wanted.names.includes('*')) return false
  const isMeant = (name: string): boolean => name.toLowerCase() === standby.toLowerCase()
  return wanted.names.some(isMeant) && wanted.names.filter((name) => !isMeant(name)).length < wanted.count
}
