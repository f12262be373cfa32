/** Each alert is run by promtool, and has its entry in docs/runbook.md. */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { parse } from 'yaml'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const RULES_FILE = 'deploy/alerts/roomfence.rules.yaml'
const textOf = (file: string): string => readFileSync(`${root}${file}`, 'utf8')

interface Rule {
  readonly alert: string
  readonly expr: string
  readonly annotations: { readonly runbook_url?: string }
}

interface Observed {
  readonly name: string
  readonly promql_expr_test: readonly { readonly expr: string; readonly exp_samples?: readonly unknown[] }[]
}

const { groups } = parse(textOf(RULES_FILE)) as { groups: readonly { readonly rules: readonly Rule[] }[] }
const alerts = groups.flatMap(({ rules }) => rules.map(({ alert }) => alert))

test('each alert has a test in which it is inactive, fires and resolves', () => {
  const { tests } = parse(textOf('test/integration/alerts/each-alert.yaml')) as { tests: readonly Observed[] }
  expect(tests.map(({ name }) => name)).toEqual(alerts)
  for (const { name, promql_expr_test: asked } of tests) {
    expect(new Set(asked.map(({ expr }) => expr)), name).toEqual(new Set([`count(ALERTS{alertstate="firing", alertname="${name}"})`]))
    expect(
      asked.map(({ exp_samples: samples = [] }) => samples.length),
      name,
    ).toEqual([0, 1, 0])
  }
})

test('each alert has a runbook entry with its meaning and its remedy', () => {
  const entries = textOf('docs/runbook.md')
    .split(/^#{2,3} /m)
    .filter((entry) => entry.startsWith('Roomfence'))
  expect(entries.map((entry) => entry.slice(0, entry.indexOf('\n'))).toSorted()).toEqual(alerts.toSorted())
  for (const entry of entries) expect(entry).toMatch(/^\w+\n\n\S[\s\S]+\n\n\*\*Do\*\*: \S/)
})

test('each alert links to its runbook entry and keeps clusters apart', () => {
  for (const { alert, expr, annotations } of groups.flatMap(({ rules }) => rules)) {
    expect(annotations.runbook_url).toBe(`docs/runbook.md#${alert.toLowerCase()}`)
    expect(expr, alert).not.toMatch(/\b(?:max|min|sum|count|scalar)\(|\b(?:by|on) \((?!cluster)/)
  }
})

const caseFiles = readdirSync(`${root}test/integration/alerts`).filter((file) => file.endsWith('.yaml'))

test.for(caseFiles)('promtool accepts the rules, and they pass the cases of %s', (file, context) => {
  const promtool = process.env['PROMTOOL'] || 'promtool'
  const run = (...parameters: string[]) => spawnSync(promtool, parameters, { cwd: root, encoding: 'utf8' })
  const checked = run('check', 'rules', RULES_FILE)
  const isMissing = checked.error !== undefined && process.env['PROMTOOL'] === undefined
  context.skip(isMissing, 'no promtool: apt-get install prometheus, or PROMTOOL=FILE')
  expect(checked.status, checked.error?.message ?? checked.stderr).toBe(0)
  const observed = run('test', 'rules', `test/integration/alerts/${file}`)
  expect(observed.status, observed.stdout + observed.stderr).toBe(0)
})

test('each description is the text of its runbook entry (UPDATE_DOCS=1 copies it; then npm run render)', () => {
  const entries = textOf('docs/runbook.md').split(/^#{2,3} /m)
  const plainText = (alert: string): string =>
    (entries.find((entry) => entry.startsWith(`${alert}\n`)) ?? '')
      .slice(alert.length)
      .replaceAll(/\[([^\]]+)\]\(#[^)]+\)/g, '"$1" in the runbook')
      .replaceAll(/\[([^\]]+)\]\([^)]+\)|\*\*/g, '$1')
      .replaceAll(/\s+/g, ' ')
      .replaceAll("'", "''")
      .trim()
  // Alerts with the label `next` get their step from the agent.
  const made = textOf(RULES_FILE).replaceAll(
    /(- alert: (\w+)\n[\s\S]*?description: )(.*)/g,
    (whole, head: string, alert: string, old: string) => (old.includes('$labels.next') ? whole : `${head}'${plainText(alert)}'`),
  )
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(`${root}${RULES_FILE}`, made)
  expect(textOf(RULES_FILE)).toBe(made)
})
