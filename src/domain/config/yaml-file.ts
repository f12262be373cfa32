/** Parses a YAML file, and reads each scalar as the type that its field has: `yes` is true for a switch, and `01` is text for a room. Pure. */
import { type Document, CST, isScalar, Lexer, LineCounter, parseAllDocuments, parseDocument, visit, type YAMLError } from 'yaml'
import type * as z from 'zod/mini'
import { ConfigurationError } from './errors.ts'
import { fieldAt, leafKind, scalarAs, valueAt } from './shape.ts'

/** The parser's own check for repeated keys takes quadratic time, so `repeatedKeyOffset` replaces it. */
const OPTIONS = { version: '1.2', merge: true, stringKeys: true, uniqueKeys: false, prettyErrors: false } as const
const MAX_ALIASES = 20
/** Resolving an alias takes time in proportion to all others. */
const MAX_ALIASES_IN_FILE = 1_000

/** Checked on the line of the error and the line after it, where the parser often notices the problem. */
const CAUSES: readonly (readonly [RegExp, string])[] = [
  [/^\s*```/m, 'a Markdown code fence (```)'],
  [/[\u00a0\u2007\u202f]/, 'a no-break space instead of a space'],
  [/^ *\t/m, 'a tab as indentation'],
  [/[\u201C\u201D\u2018\u2019]/, 'typographic quotes'],
]

const CAUSE_BY_CODE: Partial<Record<YAMLError['code'], string>> = {
  BAD_ALIAS: 'an alias (*name) without an earlier anchor (&name)',
  DUPLICATE_KEY: 'a key that appears twice',
  MULTIPLE_DOCS: 'a second document',
  BAD_INDENT: 'wrong indentation or an unclosed bracket',
  BLOCK_AS_IMPLICIT_KEY: 'wrong indentation, or a value with a colon that needs quotes',
  MULTILINE_IMPLICIT_KEY: 'a key without a colon and a space after it',
  MISSING_CHAR: 'a missing quote, colon or comma',
  BAD_SCALAR_START: 'a value that starts with a reserved character and needs quotes',
}

/** The message gives the position but never the line, which may contain a secret. */
function syntaxError(
  code: YAMLError['code'],
  { line, col }: ReturnType<LineCounter['linePos']>,
  text: string,
  origin: string,
): ConfigurationError {
  const nearby = text
    .split('\n', line + 1)
    .slice(line - 1)
    .join('\n')
  const seen = CAUSES.find(([pattern]) => pattern.test(nearby))?.[1] ?? CAUSE_BY_CODE[code] ?? `invalid YAML (${code})`
  return new ConfigurationError('yaml', origin, [
    { path: `line ${line}, column ${col}`, seen, allowed: 'one YAML document with unique keys' },
  ])
}

function repeatedKeyOffset(document: Document): number | undefined {
  let offset: number | undefined
  visit(document, {
    Map: (_, { items }) => {
      const seen = new Set<unknown>()
      for (const { key } of items) {
        if (!isScalar(key)) continue
        if (seen.has(key.value)) offset ??= key.range?.[0]
        seen.add(key.value)
      }
    },
  })
  return offset
}

/** @param spelled the same tree with every scalar as text */
function typed(schema: z.core.$ZodType | undefined, value: unknown, spelled: unknown): unknown {
  if (schema === undefined || value === null) return value
  const child = (key: string | number, inner: unknown): unknown => typed(fieldAt(schema, [key]), inner, valueAt(spelled, [key]))
  if (Array.isArray(value)) return value.map((element, index) => child(index, element))
  if (typeof value === 'object') return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, child(key, inner)]))
  const kind = leafKind(schema)
  if (kind === 'text') return spelled
  return kind !== undefined && typeof value === 'string' ? scalarAs(kind, value) : value
}

/** Uses only the lexer, so that it stops at the limit without parsing the file. */
function limitAliases(text: string, origin: string): void {
  let [count, previous] = [0, '']
  for (const token of text.includes('*') ? new Lexer().lex(text) : []) {
    if (token.startsWith('*') && previous !== CST.SCALAR && ++count > MAX_ALIASES_IN_FILE)
      throw new ConfigurationError('yaml', origin, [
        { path: 'the file', seen: 'too many aliases (*name)', allowed: `at most ${MAX_ALIASES_IN_FILE}` },
      ])
    previous = token
  }
}

function requireWellFormed(document: Document, lineCounter: LineCounter, text: string, origin: string): void {
  const [error] = [...document.errors, ...document.warnings]
  if (error) throw syntaxError(error.code, lineCounter.linePos(error.pos[0]), text, origin)
  const repeated = repeatedKeyOffset(document)
  if (repeated !== undefined) throw syntaxError('DUPLICATE_KEY', lineCounter.linePos(repeated), text, origin)
}

/** Parses a file with any number of documents, such as rendered manifests. @throws ConfigurationError if one of them is broken */
export function parseYamlDocuments(text: string, origin: string): readonly Document[] {
  limitAliases(text, origin)
  const lineCounter = new LineCounter()
  const documents = parseAllDocuments(text, { ...OPTIONS, lineCounter })
  for (const document of documents) {
    requireWellFormed(document, lineCounter, text, origin)
    const anchors = new Set<string | undefined>()
    visit(document, {
      Alias: (_, { source, range }) => {
        if (!anchors.has(source)) throw syntaxError('BAD_ALIAS', lineCounter.linePos(range?.[0] ?? 0), text, origin)
      },
      Value: (_, { anchor }) => void anchors.add(anchor),
    })
  }
  return documents
}

/** @throws ConfigurationError */
export function parseYamlFor(schema: z.core.$ZodType, text: string, origin: string): unknown {
  limitAliases(text, origin)
  const lineCounter = new LineCounter()
  const document = parseDocument(text, { ...OPTIONS, lineCounter })
  requireWellFormed(document, lineCounter, text, origin)
  try {
    const limit = { maxAliasCount: MAX_ALIASES }
    return typed(schema, document.toJS(limit) ?? {}, parseDocument(text, { ...OPTIONS, schema: 'failsafe' }).toJS(limit))
  } catch {
    const allowed = `at most ${MAX_ALIASES} aliases (*name) of earlier anchors (&name)`
    throw new ConfigurationError('yaml', origin, [{ path: 'the file', seen: 'an invalid alias', allowed }])
  }
}
