/** What Grafana would show in the dashboard's panels, by the transformations and colours of its own library, `@grafana/data`. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Scraping } from './scrape.ts'

interface Panel {
  readonly title: string
  readonly type: string
  readonly targets: readonly { readonly expr: string; readonly refId: string; readonly legendFormat: string }[]
  readonly transformations: readonly { readonly id: string; readonly options: object }[]
  readonly fieldConfig: { readonly defaults: object }
  readonly options: { readonly reduceOptions: object }
}

type Query = (
  expr: string,
) => Promise<readonly { readonly metric: Readonly<Record<string, string>>; readonly value: readonly [number, string] }[]>

const { panels } = JSON.parse(readFileSync(new URL('../../../deploy/dashboards/roomfence.json', import.meta.url), 'utf8')) as {
  readonly panels: readonly Panel[]
}

/** A folder with `@grafana/data` and `jsdom`. They are too large to be dependencies: CONTRIBUTING.md. */
const GRAFANA_DATA = process.env['GRAFANA_DATA']
if (!GRAFANA_DATA) throw new Error('set GRAFANA_DATA to a folder with @grafana/data and jsdom installed')

function loadLibrary(folder: string) {
  const load = createRequire(join(folder, 'package.json'))
  // The library reads the browser's globals when it is loaded.
  const { window } = new (load('jsdom').JSDOM)('', { url: 'http://localhost' })
  Object.assign(globalThis, { window, document: window.document })
  const library = load('@grafana/data')
  return { library, rxjs: load('rxjs') }
}

/** Loading blocks this process for seconds, so it must not wait until a demo runs in it. */
const { library, rxjs } = loadLibrary(GRAFANA_DATA)

const theme = library.createTheme()
const colours = new Map(
  ['green', 'red', 'orange', 'yellow', 'blue', 'gray'].map((name) => [theme.visualization.getColorByName(name), name]),
)

const filled = (expr: string, clusters: string): string => expr.replaceAll('$cluster', clusters).replaceAll(/"\$\w+"/g, '".*"')

interface Frame {
  readonly fields: readonly { readonly values: readonly unknown[] }[]
  readonly length: number
}

async function framesOf({ targets, transformations, fieldConfig }: Panel, query: Query, clusters: string): Promise<readonly Frame[]> {
  const results = await Promise.all(targets.map(async ({ expr }) => query(filled(expr, clusters))))
  // The table format of the Prometheus data source: the time, one text field for each label, and the value.
  // All queries of a panel have the same time. It is the only key for a merge if one of them has no result.
  const tables = results.map((samples, index) => {
    const labels = Object.keys(samples[0]?.metric ?? {}).map((name) => ({
      name,
      type: 'string',
      values: samples.map(({ metric }) => metric[name]),
    }))
    const name = targets.length === 1 ? 'Value' : `Value #${targets[index]?.refId}`
    const config = { color: { mode: 'thresholds' }, ...fieldConfig.defaults }
    return library.toDataFrame({
      fields: [
        { name: 'Time', type: 'time', values: samples.map(() => 0) },
        ...labels,
        { name, type: 'number', config, values: samples.map(({ value }) => Number(value[1])) },
      ],
    })
  })
  let frames = rxjs.of(tables)
  for (const step of transformations) {
    const transformer = library.standardTransformers[`${step.id === 'organize' ? 'organizeFields' : step.id}Transformer`]
    frames = frames.pipe(transformer.operator(step.options, { interpolate: String }))
  }
  return rxjs.lastValueFrom(frames)
}

/** The rows of a table of all clusters, by the headers of its columns. */
export async function tableRows(query: Query, title: string): Promise<readonly Readonly<Record<string, unknown>>[]> {
  const panel = panels.find((one) => one.title === title)
  const [frame] = panel ? await framesOf(panel, query, '.*') : []
  return Array.from({ length: frame?.length ?? 0 }, (_, row) =>
    Object.fromEntries(frame?.fields.map((field) => [library.getFieldDisplayName(field, frame), field.values[row]]) ?? []),
  )
}

/** By panel title, each value as `name: text (colour)`. */
export async function statPanels(query: Query, clusters = 'demo'): Promise<Readonly<Record<string, readonly string[]>>> {
  const valuesOf = async (panel: Panel): Promise<readonly string[]> => {
    const { fieldConfig, options } = panel
    const data = await framesOf(panel, query, clusters)
    const shown = library.getFieldDisplayValues({
      data,
      fieldConfig,
      theme,
      reduceOptions: options.reduceOptions,
      replaceVariables: String,
    })
    return (shown as readonly { readonly display: Readonly<Record<string, string>> }[]).map(
      ({ display: { title, text, color } }) => `${title}: ${text} (${colours.get(color) ?? color})`,
    )
  }
  const stats = panels.filter(({ type }) => type === 'stat')
  return Object.fromEntries(await Promise.all(stats.map(async (panel) => [panel.title, await valuesOf(panel)] as const)))
}

/** By the name of each row of a state timeline, its states from left to right as `text (colour)`. */
export async function timelineRows(query: Scraping['query'], title: string): Promise<Readonly<Record<string, readonly string[]>>> {
  const { targets: [target] = [], fieldConfig } = panels.find((one) => one.title === title) ?? {}
  const rows = (target ? await query(filled(target.expr, '.*')) : []).map(({ metric, values }) => {
    const displayNameFromDS = library.renderLegendFormat(target?.legendFormat, metric)
    const frame = library.toDataFrame({
      fields: [
        { name: 'Time', type: 'time', values: values.map(([seconds]) => 1_000 * seconds) },
        {
          name: 'Value',
          type: 'number',
          labels: metric,
          config: { ...fieldConfig?.defaults, displayNameFromDS },
          values: values.map(([, value]) => Number(value)),
        },
      ],
    })
    const [, field] = frame.fields
    const display: (value: number) => Readonly<Record<string, string>> = library.getDisplayProcessor({ field, theme })
    const states = (field.values as readonly number[]).map(display).map(({ text, color }) => `${text} (${colours.get(color) ?? color})`)
    return [library.getFieldDisplayName(field, frame), states.filter((state, index) => state !== states[index - 1])]
  })
  return Object.fromEntries(rows)
}
