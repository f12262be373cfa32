import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { ConditionType } from './condition.ts'
import { conditionTypes } from './list.ts'

const file = new URL('../../../docs/reference/conditions.md', import.meta.url)

function alertOf({ alert }: ConditionType): string {
  if (alert === undefined) return ''
  return typeof alert === 'string'
    ? `[${alert}](../runbook.md#${alert.toLowerCase()})`
    : `${alert.severity} after ${alert.afterMs / 1000} s`
}

const page = `# Conditions

A condition is something that an agent reports to you. \`roomfence status\`, \`roomfence check\` and the status page print
its reason and its next step. \`roomfence status -o json\` lists them under \`conditions\`, with \`id\`, \`severity\`, \`subject\`
and \`since\`. Use the id in scripts: the sentences may change.

Each condition that holds is a series of the metric \`roomfence_condition\`. "Critical" and "warning" in the last column
are the alerts \`RoomfenceConditionCritical\` and \`RoomfenceConditionWarning\`.

This page is generated from \`src/report/conditions\`.

| id | the node or room ... | line in \`roomfence check\` | alert |
|---|---|---|---|
${conditionTypes.map((type) => `| \`${type.id}\` | ${type.summary} | ${type.check?.claim ?? ''} | ${alertOf(type)} |`).join('\n')}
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
