/** Loads a configuration from a file and the environment. One error lists all problems. */
import type * as z from 'zod/mini'
import { defaultTimings, type Timings } from '../../consensus/protocol/timings.ts'
import { MIB, readLimited, TooLargeError } from '../../lib/disk/files.ts'
import { type Environment, withEnvironment } from './environment.ts'
import { ConfigurationError, type Problem, shown } from './errors.ts'
import { meaningOf } from './fields.ts'
import { brokenRules, timingProblems, warningsAbout } from './rules.ts'
import { type Configuration, type ConfigurationFile, configurationSchema } from './schema.ts'
import { childrenOf, fieldAt, pathText, unwrap, valueAt } from './shape.ts'
import { nearest } from './suggestions.ts'
import { type WitnessConfiguration, witnessSchema } from './witness-schema.ts'
import { parseYamlFor } from './yaml-file.ts'

/** Kubernetes has the same limit for a ConfigMap. */
export const MAX_CONFIGURATION_BYTES = MIB
/** A wrong file can have thousands of problems, and the first ones are enough to see that. */
const MAX_PROBLEMS = 50
const MAX_KEY_LENGTH = 253

export interface Checked {
  readonly configuration: Configuration
  readonly warnings: readonly string[]
}

function frozen<T>(value: T): T {
  if (typeof value === 'object' && value !== null && !Object.isFrozen(value)) {
    Object.freeze(value)
    Object.values(value).forEach(frozen)
  }
  return value
}

function allowedAt(schema: z.core.$ZodType, path: readonly PropertyKey[]): string {
  const at = fieldAt(schema, path)
  if (!at) return 'nothing'
  const meaning = meaningOf(at) ?? meaningOf(unwrap(at).inner)
  if (meaning) return meaning.allowed
  // The elements of a list or mapping are described by their parent.
  return path.length > 0 ? allowedAt(schema, path.slice(0, -1)) : 'a mapping of the fields in docs/reference/configuration.md'
}

function problemsOf(schema: z.core.$ZodType, issue: z.core.$ZodIssue, tree: unknown, origin: (path: string) => string): readonly Problem[] {
  const path = pathText(issue.path)
  if (issue.code === 'unrecognized_keys') {
    const at = fieldAt(schema, issue.path)
    const known = at ? childrenOf(at).map((child) => child.key) : []
    return issue.keys.slice(0, MAX_PROBLEMS).map((key) => {
      const meant = nearest(key, known)
      const field = pathText([...issue.path, key.slice(0, MAX_KEY_LENGTH)])
      return {
        path: origin(field),
        seen: key.includes('\u00a0') ? 'a no-break space instead of a space' : 'an unknown field',
        allowed: meant === undefined ? known.join(', ') : `did you mean ${meant}? Known here: ${known.join(', ')}`,
      }
    })
  }
  if (issue.code === 'invalid_union' && 'options' in issue && Array.isArray(issue.options))
    return [{ path: origin(path), seen: shown(path, valueAt(tree, issue.path)), allowed: `one of ${issue.options.join(', ')}` }]
  return [{ path: origin(path), seen: shown(path, valueAt(tree, issue.path)), allowed: allowedAt(schema, issue.path) }]
}

function checked<S extends z.ZodMiniType>(schema: S, text: string, environment: Environment, origin: string): z.output<S> {
  const parsed = parseYamlFor(schema, text, origin)
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed))
    throw new ConfigurationError('fields', origin, [{ path: '(whole file)', seen: shown('', parsed), allowed: 'a mapping of fields' }])
  const { tree, sources, problems } = withEnvironment(schema, parsed, environment)
  const from = (path: string): string => {
    const variable = sources.get(path)
    return variable === undefined ? path : `${path} (environment ${variable})`
  }
  const result = schema.safeParse(tree)
  // Values are shown as they were written, so that what ${NAME} stands for stays out of logs.
  const asWritten = (issue: z.core.$ZodIssue) => (sources.has(pathText(issue.path)) ? tree : parsed)
  const fieldProblems = result.success
    ? []
    : result.error.issues.slice(0, MAX_PROBLEMS).flatMap((issue) => problemsOf(schema, issue, asWritten(issue), from))
  const all = [...problems, ...fieldProblems].slice(0, MAX_PROBLEMS)
  if (all.length > 0 || !result.success) throw new ConfigurationError('fields', origin, all)
  return frozen(result.data)
}

/**
 * The agent's configuration from the text of its YAML file and the environment, which wins.
 *
 * @throws ConfigurationError with every problem found.
 */
export function checkConfiguration(text: string, environment: Environment = {}, origin = 'configuration'): Checked {
  const file = checked(configurationSchema, text, environment, origin)
  const configuration: Configuration = frozen({ ...file, timings: deriveTimings(file) })
  const problems = brokenRules(configuration)
  if (problems.length > 0) throw new ConfigurationError('fields', origin, problems)
  return { configuration, warnings: warningsAbout(file) }
}

/** @throws ConfigurationError */
export const parseConfiguration = (text: string, environment?: Environment, origin?: string): Configuration =>
  checkConfiguration(text, environment, origin).configuration

export function parseWitnessConfiguration(
  text: string,
  environment: Environment = {},
  origin = 'witness configuration',
): WitnessConfiguration {
  return checked(witnessSchema, text, environment, origin)
}

/** PowerShell redirects output as UTF-16. */
export const decodeText = (bytes: Buffer): string => bytes.toString(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf16le' : 'utf8')

/** @throws ConfigurationError */
export function readConfigurationText(file: string): string {
  try {
    return decodeText(readLimited(file, MAX_CONFIGURATION_BYTES))
  } catch (cause) {
    if (cause instanceof TooLargeError)
      throw new ConfigurationError('size', file, [{ path: file, seen: 'a file that is too large', allowed: 'at most 1 MiB' }], cause)
    const code = (cause as NodeJS.ErrnoException).code ?? String(cause)
    throw new ConfigurationError('file', file, [{ path: file, seen: code, allowed: 'a YAML file that this user may read' }], cause)
  }
}

/** @throws ConfigurationError */
export const loadConfiguration = (file: string, environment: Environment): Configuration =>
  parseConfiguration(readConfigurationText(file), environment, file)

/** @throws ConfigurationError */
export const loadWitnessConfiguration = (file: string, environment: Environment): WitnessConfiguration =>
  parseWitnessConfiguration(readConfigurationText(file), environment, file)

// Completes the configured timings with those that follow from them. Pure.

/** The intervals that must fit into a permit or into the detection time. */
const SCALED = ['heartbeatMs', 'arbitrationDelayMs', 'lingerMs', 'attemptMs', 'witnessReadMs', 'lateMs'] as const

/**
 * The default intervals apply as long as they fit, so a released configuration keeps its behaviour. Otherwise they shrink by the same factor as
 * `detectMs` or `permitMs`.
 */
function deriveTimings({ timings, rollbackWindowMs, witness, containment }: ConfigurationFile): Timings {
  const { unmountGraceMs = defaultTimings.unmountGraceMs } = containment
  const unscaled = { ...defaultTimings, formatRaiseMs: rollbackWindowMs, unmountGraceMs, ...timings }
  if (timingProblems(unscaled, witness).length === 0) return unscaled
  const factor = Math.min(1, timings.detectMs / defaultTimings.detectMs, timings.permitMs / defaultTimings.permitMs)
  const scaled = Object.fromEntries(SCALED.map((name) => [name, Math.floor(defaultTimings[name] * factor)]))
  return { ...unscaled, ...scaled, ...timings }
}
