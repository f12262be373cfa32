/** Generates docs/reference/configuration.md from the schemas. Pure. */
import type * as z from 'zod/mini'
import { variableOf } from './environment.ts'
import { isDeprecated, meaningOf } from './fields.ts'
import { configurationSchema } from './schema.ts'
import { childrenOf, elementOf, leavesOf, unwrap } from './shape.ts'
import { witnessSchema } from './witness-schema.ts'

interface Row {
  readonly path: string
  readonly text: string
  readonly allowed: string
  readonly defaultText: string
}

const cell = (text: string): string => text.replaceAll('|', '\\|')

function defaultTextOf(schema: z.core.$ZodType): string {
  const { defaultValue, isOptional } = unwrap(schema)
  if (defaultValue === undefined) return isOptional ? 'left out' : 'required'
  return `\`${JSON.stringify(defaultValue)}\``
}

function rowsOf(schema: z.core.$ZodType, path: string): readonly Row[] {
  return childrenOf(schema).flatMap(({ key, schema: child }) => {
    if (isDeprecated(child)) return []
    const at = path === '' ? key : `${path}.${key}`
    const meaning = meaningOf(child)
    const element = elementOf(child)
    const inside = element ? rowsOf(element, `${at}[]`) : rowsOf(child, at)
    const isGroup = childrenOf(child).length > 0
    const text = meaning?.text ?? (key === 'kind' ? 'Selects the variant.' : '')
    const row: Row = {
      path: at,
      text,
      allowed: meaning?.allowed ?? '',
      defaultText: isGroup && !meaning?.allowed.includes('kind') ? '' : defaultTextOf(child),
    }
    return [row, ...inside]
  })
}

function table(schema: z.core.$ZodType): string {
  const lines = rowsOf(schema, '').map(
    ({ path, text, allowed, defaultText }) => `| \`${path}\` | ${cell(text)} | ${cell(allowed)} | ${cell(defaultText)} |`,
  )
  return ['| field | meaning | allowed | default |', '|---|---|---|---|', ...lines].join('\n')
}

const deprecatedRows = (): string =>
  leavesOf(configurationSchema)
    .filter(({ schema }) => isDeprecated(schema))
    .map(({ path, schema }) => `| \`${path.join('.')}\` | ${meaningOf(schema)?.text} |`)
    .join('\n')

const example = variableOf(['timings', 'permitMs'])

export function configurationPage(): string {
  return `# Configuration

<!-- Made from src/domain/config/schema.ts. Change it there, then: UPDATE_DOCS=1 npx vitest run --project unit src/domain/config -->

The agent (\`roomfence agent --config FILE\`) and the witness (\`roomfence witness --config FILE\`) each read one YAML
file.

- Every field with a single value can also be set by the environment, which wins. The variable is \`ROOMFENCE_\` and the
  path in capitals: \`timings.permitMs\` is \`${example}\`.
- \`\${NAME}\` inside a text is replaced by that variable of the environment. If it is not set, that is an error.
  Kubernetes' form \`$(NAME)\` works too.
- Unknown fields are errors. \`roomfence check --file FILE\` reports all errors before a rollout.
- An agent with an invalid file runs on its [last valid configuration](../upgrade.md#an-invalid-configuration).
- No secret is in this file: a field names the file that has it.

## Agent

${table(configurationSchema)}

Some fields limit each other. For example, \`detectMs\` must be less than \`permitMs\`. The error names both.

The heartbeat interval and the other internal timings are derived. They keep their defaults as long as those fit into
\`detectMs\` and \`permitMs\`. Otherwise they shrink by the same factor.

### Deprecated fields

These fields stay valid. The agent logs a warning when it starts.

| field | note |
|---|---|
${deprecatedRows()}

## Witness

${table(witnessSchema)}
`
}
