import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { conditionTypes } from './catalogue.ts'
import type { ConditionType } from './condition.ts'

const file = new URL('../../../docs/reference/conditions.md', import.meta.url)

function alertOf({ alert }: ConditionType): string {
  if (alert === undefined) return ''
  return typeof alert === 'string'
    ? `[${alert}](../runbook.md#${alert.toLowerCase()})`
    : `${alert.severity} after ${alert.afterMs / 1000} s${alert.isOnlyArmed ? ', once armed' : ''}`
}

const page = `# Conditions

<!-- Generated from src/report/conditions: UPDATE_DOCS=1 npm run test:unit -- src/report/conditions -->

A condition is a problem that an agent reports. \`roomfence status\`, \`roomfence check\` and the status page print its
reason and its next step. Those sentences may change, so use the id in scripts: \`roomfence status -o json\` lists
\`conditions\` with \`id\`, \`severity\`, \`subject\` and \`since\`. Each is also a series of \`roomfence_condition\`.

"Critical" and "warning" below are the alerts \`RoomfenceConditionCritical\` and \`RoomfenceConditionWarning\`.

| id | the node or room ... | alert |
|---|---|---|
${conditionTypes.map((type) => `| \`${type.id}\` | ${type.summary} | ${alertOf(type)} |`).join('\n')}
`

test('docs/reference/conditions.md lists every condition (UPDATE_DOCS=1 writes it)', () => {
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(file, page)
  expect(readFileSync(file, 'utf8')).toBe(page)
})

test('ids are unique, and each named alert exists', () => {
  expect(new Set(conditionTypes.map(({ id }) => id)).size).toBe(conditionTypes.length)
  const rules = readFileSync(new URL('../../../deploy/alerts/roomfence.rules.yaml', import.meta.url), 'utf8')
  expect(conditionTypes.filter(({ alert }) => typeof alert === 'string' && !rules.includes(`alert: ${alert}\n`))).toEqual([])
})
