/** The field types of a configuration. Each field has a description, for error messages and docs/reference/configuration.md. Pure. */
import * as z from 'zod/mini'

export interface Meaning {
  /** What the field does, with its unit. */
  readonly text: string
  /** The valid values, in words. */
  readonly allowed: string
}

const meanings = new WeakMap<z.core.$ZodType, Meaning>()

export const meaningOf = (schema: z.core.$ZodType): Meaning | undefined => meanings.get(schema)

/** Attaches a description to a schema. */
export function field<S extends z.core.$ZodType>(schema: S, text: string, allowed: string): S {
  meanings.set(schema, { text, allowed })
  return schema
}

const deprecatedFields = new WeakSet<z.core.$ZodType>()

/** Marks a field that a release had. It stays valid for ever, and its text becomes a warning. */
export function deprecated<S extends z.core.$ZodType>(schema: S): S {
  deprecatedFields.add(schema)
  return schema
}

export const isDeprecated = (schema: z.core.$ZodType): boolean => deprecatedFields.has(schema)

/** A group of fields. If it is omitted, all of them have their defaults. */
export const group = <S extends z.core.$ZodShape>(shape: S, text: string) =>
  field(z.prefault(z.strictObject(shape), {} as never), text, 'a mapping of the fields listed for it')

const MAX_MS = 3_600_000

export const milliseconds = (defaultMs: number, text: string, minimumMs = 1, maximumMs = MAX_MS) =>
  field(
    z._default(z.int().check(z.minimum(minimumMs), z.maximum(maximumMs)), defaultMs),
    `${text} Milliseconds.`,
    `a whole number of milliseconds from ${minimumMs} to ${maximumMs}`,
  )

/** For a time whose default depends on the situation. `text` states it. */
export const optionalMilliseconds = (text: string, minimumMs: number) =>
  field(
    z.exactOptional(z.int().check(z.minimum(minimumMs), z.maximum(MAX_MS))),
    `${text} Milliseconds.`,
    `a whole number of milliseconds from ${minimumMs} to ${MAX_MS}`,
  )

export const whole = (defaultValue: number, text: string, minimum: number, maximum: number) =>
  field(
    z._default(z.int().check(z.minimum(minimum), z.maximum(maximum)), defaultValue),
    text,
    `a whole number from ${minimum} to ${maximum}`,
  )

/** A share or rate between `from` and `to`, inclusive. */
export const share = (defaultValue: number, text: string, from: number, to: number) =>
  field(z._default(z.number().check(z.minimum(from), z.maximum(to)), defaultValue), text, `a number from ${from} to ${to}`)

export const yesOrNo = (isYesByDefault: boolean, text: string) => field(z._default(z.boolean(), isYesByDefault), text, 'true or false')

export const oneOf = <const T extends readonly [string, ...string[]]>(values: T, defaultValue: T[number], text: string) =>
  field(z._default(z.enum(values), defaultValue as never), text, `one of ${values.join(', ')}`)

const HOST = /^(?=.{1,253}$)(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9])?|[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*(?:%[A-Za-z0-9]+)?)$/
const HOST_WORDS = 'an IP address or host name'

export const isHost = (text: string): boolean => HOST.test(text)
export const host = (text: string) => field(z.string().check(z.regex(HOST)), text, HOST_WORDS)
export const hostOr = (defaultHost: string, text: string) => textOr(HOST, defaultHost, text, HOST_WORDS)

const PORT_WORDS = 'a port number from 1 to 65535'
const portNumber = () => z.int().check(z.minimum(1), z.maximum(65_535))
export const port = (text: string) => field(portNumber(), text, PORT_WORDS)
export const portOr = (defaultPort: number, text: string) => field(z._default(portNumber(), defaultPort), text, PORT_WORDS)

const ABSOLUTE = /^\/[^\0]*$/
const PATH_WORDS = 'an absolute path'
export const file = (text: string) => field(z.string().check(z.regex(ABSOLUTE)), text, PATH_WORDS)
export const fileOr = (defaultFile: string, text: string) => textOr(ABSOLUTE, defaultFile, text, PATH_WORDS)
/** A file that may be left out. */
export const optionalFile = (text: string) => field(z.exactOptional(z.string().check(z.regex(ABSOLUTE))), text, PATH_WORDS)

/** Kubernetes object names: RFC 1123 subdomain. */
const NAME = /^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/
const NAME_WORDS = '1 to 253 lower-case letters, digits, "-" and "."'
export const name = (text: string) => field(z.string().check(z.regex(NAME)), text, NAME_WORDS)
export const nameOr = (defaultName: string, text: string) => textOr(NAME, defaultName, text, NAME_WORDS)
export const isNodeName = (value: string): boolean => NAME.test(value)

/** A heartbeat path's name travels in every packet. */
const PATH_NAME = /^[a-z0-9](?:[a-z0-9-]{0,30}[a-z0-9])?$/
export const pathName = (text: string) => field(z.string().check(z.regex(PATH_NAME)), text, '1 to 32 lower-case letters, digits and "-"')

export const textOr = (pattern: RegExp, defaultText: string, text: string, allowed: string) =>
  field(z._default(z.string().check(z.regex(pattern)), defaultText), text, allowed)

/** Deeply read-only. */
export type Frozen<T> = T extends readonly (infer E)[]
  ? readonly Frozen<E>[]
  : T extends object
    ? { readonly [K in keyof T]: Frozen<T[K]> }
    : T
