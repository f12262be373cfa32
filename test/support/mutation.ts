/** Mutations: the sources with one rule removed. Each names a function and a condition in it, so formatting and other functions do not matter. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Edit {
  /** `FILE#NAME`: a file below the root, and a declaration at its top level or `CLASS.METHOD`. Without a name, the whole file. */
  readonly place: string
  /** The condition or statement. It must occur exactly once in that place. */
  readonly find: string
  readonly replace: string
}

export const edit = (place: string, find: string, replace: string): Edit => ({ place, find, replace })

const DECLARATION = /^(?:export )?(?:async )?(?:function\*?|const|class|interface|type) (\w+)/gm

const METHOD = /^ {2}(?:async )?#?(\w+)(?:<.*>)?\(/gm

function rangeIn(text: string, pattern: RegExp, name: string): readonly [from: number, to: number] {
  const all = [...text.matchAll(pattern)]
  const index = all.findIndex(([, declared]) => declared === name)
  return index === -1 ? [0, 0] : [all[index]?.index ?? 0, all[index + 1]?.index ?? text.length]
}

function rangeOf(text: string, name: string | undefined): readonly [from: number, to: number] {
  if (name === undefined) return [0, text.length]
  const [declaration = '', method] = name.split('.')
  const [from, to] = rangeIn(text, DECLARATION, declaration)
  if (method === undefined) return [from, to]
  const [start, end] = rangeIn(text.slice(from, to), METHOD, method)
  return [from + start, from + end]
}

/** Matches the same tokens with any white space, and with or without trailing commas. */
function patternOf(code: string): RegExp {
  const tokens = code.replaceAll(/,(?=\s*[)\]}])/g, '').match(/\w+|\S/g) ?? []
  const escaped = tokens.map((token, index) =>
    /\w/.test(token) ? `\\b${token}\\b` : `${index > 0 && ')]}'.includes(token) ? ',?\\s*' : ''}\\${token}`,
  )
  return new RegExp(escaped.join('\\s*'), 'g')
}

/** @throws if the condition does not occur exactly once. */
export function editedText(text: string, { place, find, replace }: Edit): string {
  const [from, to] = rangeOf(text, place.split('#')[1])
  const part = text.slice(from, to)
  const count = part.match(patternOf(find))?.length ?? 0
  if (count !== 1) throw new Error(`${place} contains ${JSON.stringify(find)} ${count} times, but must contain it once`)
  return text.slice(0, from) + part.replace(patternOf(find), () => replace) + text.slice(to)
}

/** The text of each edited file, by path. */
export function editedFiles(root: string, edits: readonly Edit[]): ReadonlyMap<string, string> {
  const edited = new Map<string, string>()
  for (const one of edits) {
    const path = join(root, one.place.replace(/#.*/, ''))
    edited.set(path, editedText(edited.get(path) ?? readFileSync(path, 'utf8'), one))
  }
  return edited
}
