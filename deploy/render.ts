/** `npm run render`: generates deploy/*.yaml, the Fence CRD, the dashboards, the chart's schema and its table of values. */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parse } from 'yaml'
import { valuesSchemaText, valuesTable } from './chart-values.ts'
import { fenceCrdText } from './crd.ts'
import { dashboardFiles } from './grafana/dashboards.ts'

const deploy = fileURLToPath(new URL('.', import.meta.url))
export const chartDirectory = `${deploy}chart`

/** The file in deploy/ that each template is rendered to. Other templates are for Helm only. */
const plainFiles: Readonly<Record<string, string>> = {
  '00-namespace.yaml': '00-namespace.yaml',
  '10-rbac.yaml': '10-rbac.yaml',
  '12-roles.yaml': '12-roles.yaml',
  '15-admission.yaml': '15-admission.yaml',
  '20-config.yaml': '20-config.yaml',
  '30-agent.yaml': '30-agent.yaml',
  'init.yaml': 'init/genesis.yaml',
  'network-fence.yaml': 'network-fence/rbac.yaml',
  'monitoring.yaml': 'monitoring/prometheus-operator.yaml',
}

const plainValues = [
  'plainManifests=true',
  'witness.url=https://witness.example.com:9811',
  'openshift.enabled=false',
  'monitoring.podMonitor.enabled=true',
  'monitoring.prometheusRule.enabled=true',
]

/** @throws with Helm's error message */
export function helm(program: string, parameters: readonly string[]): string {
  const { error, status, stdout, stderr } = spawnSync(program, parameters, { encoding: 'utf8', maxBuffer: 64 * 1024 * 1024 })
  if (error) throw new Error(`cannot run ${program} (${error.message}). Install Helm, or set HELM to its path.`)
  if (status !== 0) throw new Error(`helm ${parameters.join(' ')}: ${stderr}`)
  return stdout
}

/** The output of `helm template` for each template, with its comments. */
export function rendered(program: string, values: readonly string[] = [], more: readonly string[] = []): ReadonlyMap<string, string> {
  const set = values.flatMap((value) => ['--set', value])
  const text = helm(program, ['template', 'roomfence', chartDirectory, '--namespace', 'roomfence', ...set, ...more])
  const files = new Map<string, string>()
  for (const part of text.split(/^---\n# Source: roomfence\/templates\//m).slice(1)) {
    const end = part.indexOf('\n')
    const name = part.slice(0, end)
    const body = part.slice(end + 1).trim()
    const before = files.get(name)
    files.set(name, before === undefined ? `${body}\n` : `${before}---\n${body}\n`)
  }
  return files
}

/** The expected content of each rendered file in deploy/. */
export function plainManifests(program: string): ReadonlyMap<string, string> {
  const files = rendered(program, plainValues)
  return new Map(
    Object.entries(plainFiles).map(([template, file]) => {
      const text = files.get(template)
      if (text === undefined) throw new Error(`the chart gives no ${template}; it gives ${[...files.keys()].join(', ')}`)
      return [file, `# Rendered from deploy/chart/templates/${template} (npm run render): do not edit.\n${text}`]
    }),
  )
}

/** Replaces the table of values in the page. */
const withTable = (page: string): string => {
  const table = valuesTable(parse(readFileSync(`${chartDirectory}/values.yaml`, 'utf8')))
  return page.replace(
    /(npm run render -->\n\n)[^]*?\n?(<!-- end of the table -->)/,
    (_all, before, after) => `${before}${table}\n\n${after}`,
  )
}

if (import.meta.main) {
  const page = `${deploy}../docs/reference/values.md`
  writeFileSync(page, withTable(readFileSync(page, 'utf8')))
  writeFileSync(`${chartDirectory}/values.schema.json`, valuesSchemaText())
  writeFileSync(`${deploy}crds/fences.roomfence.io.yaml`, fenceCrdText())
  for (const [file, text] of dashboardFiles()) writeFileSync(`${deploy}${file}`, text)
  for (const [file, text] of plainManifests(process.env['HELM'] || 'helm')) {
    writeFileSync(`${deploy}${file}`, text)
    process.stdout.write(`deploy/${file}\n`)
  }
}
