/** Generates docs/reference/configuration.md from the schemas. Pure. */
import type * as z from 'zod/mini'
import { variableOf } from './environment.ts'
import { isDeprecated, meaningOf } from './fields.ts'
import { configurationSchema } from './schema.ts'
import { childrenOf, elementOf, leavesOf, unwrap } from './shape.ts'
import { witnessSchema } from './witness-schema.ts'

const cell = (text: string): string => text.replaceAll('|', '\\|')

function defaultTextOf(schema: z.core.$ZodType): string {
  const { defaultValue, isOptional } = unwrap(schema)
  if (defaultValue === undefined) return isOptional ? 'unset' : 'required'
  return `\`${JSON.stringify(defaultValue)}\``
}

/** Error messages spell the valid values out. In a table, the range and its unit are easier to scan. */
const shortAllowed = (allowed: string): string =>
  allowed
    .replace(/^a whole number of milliseconds from (.*)/, '$1 ms')
    .replace(/^(?:a whole number from|a port number from|one of|an?(?= mapping| list| absolute)) /, '')

const isGroup = (schema: z.core.$ZodType): boolean => elementOf(schema) === undefined && childrenOf(schema).length > 0

const currentFields = (schema: z.core.$ZodType) => childrenOf(schema).filter((child) => !isDeprecated(child.schema))

/** One row for a value, or the rows of a group's fields. */
function rowsOf(schema: z.core.$ZodType, path: string): readonly string[] {
  const element = elementOf(schema)
  const inside = currentFields(element ?? schema)
    .filter(({ key }) => key !== 'kind')
    .flatMap((child) => rowsOf(child.schema, `${path}${element ? '[]' : ''}.${child.key}`))
  if (isGroup(schema)) return inside
  const { text = '', allowed = '' } = meaningOf(schema) ?? {}
  const cells = [`\`${path}\``, text.replace(/ Milliseconds\.$/, ''), shortAllowed(allowed), defaultTextOf(schema)]
  return [`| ${cells.map(cell).join(' | ')} |`, ...inside]
}

const table = (rows: readonly string[]): string => ['| field | meaning | allowed | default |', '|---|---|---|---|', ...rows].join('\n')

function section(schema: z.core.$ZodType, key: string): string {
  const { text = '', allowed = '' } = meaningOf(schema) ?? {}
  const kinds = [...allowed.matchAll(/kind: (\w+)/g)].map(([, kind]) => `\`${kind}\``)
  const variants = kinds.length > 0 ? ` Set \`${key}.kind\` to ${kinds.join(' or ')}. Without this section, it is \`none\`.` : ''
  return `### \`${key}\`\n\n${text}${variants}\n\n${table(rowsOf(schema, key))}`
}

/** Groups with several fields get a section. All other fields share the first table. */
function reference(schema: z.core.$ZodType): string {
  const fields = currentFields(schema)
  const large = fields.filter((field) => isGroup(field.schema) && rowsOf(field.schema, field.key).length > 3)
  const others = fields.filter((field) => !large.includes(field)).flatMap((field) => rowsOf(field.schema, field.key))
  return [table(others), ...large.map((field) => section(field.schema, field.key))].join('\n\n')
}

/** Fields with the same note share an item. */
function deprecatedItems(): string {
  const fields = leavesOf(configurationSchema).filter(({ schema }) => isDeprecated(schema))
  const noteOf = (field: (typeof fields)[number]) => meaningOf(field.schema)?.text
  return [...new Set(fields.map(noteOf))]
    .map((note) => {
      const names = fields.filter((field) => noteOf(field) === note).map(({ path }) => `\`${path.join('.')}\``)
      return `- ${names.length > 1 ? 'Each of ' : ''}${names.join(', ')}: ${note}`
    })
    .join('\n')
}

const example = variableOf(['timings', 'permitMs'])

export function configurationPage(): string {
  return `# Configuration

<!-- Generated from src/domain/config: UPDATE_DOCS=1 npm run test:unit -- src/domain/config -->

The agent and the witness each read one YAML file, named by \`--config\`. With Helm, the agent's fields go under \`config\`.

- The environment overrides any field with a single value: \`timings.permitMs\` is \`${example}\`.
- \`\${NAME}\` or \`$(NAME)\` in a string is replaced by that environment variable, which must be set.
- Times are whole milliseconds. Unknown fields are errors, so
  [check the file](../upgrade.md#an-invalid-configuration) before a rollout.
- Some fields limit each other. For example, \`detectMs\` must be less than \`permitMs\`. The heartbeat interval and other
  internal timings shrink if their defaults do not fit into those two.

## The agent

${reference(configurationSchema)}

### Deprecated fields

These fields stay valid. The agent logs a warning when it starts.

${deprecatedItems()}

## The witness

${reference(witnessSchema)}
`
}
