/** The small elements that all parts of the page share. No information depends on colour alone. Pure. */
import type { SiteRoom, SiteVm } from '../../../report/conditions/site.ts'

// HTML templates that escape their values, because names and reasons come from the cluster. Pure.

const ESCAPES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;', "'": '&#39;' }

/** HTML that is already escaped. */
export class Html {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

type Value = string | number | Html | readonly Html[]

function textOf(value: Value): string {
  if (value instanceof Html) return value.text
  if (typeof value === 'object') return value.map(textOf).join('')
  return String(value).replace(/[&<>"']/g, (character) => ESCAPES[character] ?? '')
}

export const html = (strings: TemplateStringsArray, ...values: readonly Value[]): Html =>
  new Html(strings.map((string, place) => string + (place < values.length ? textOf(values[place] ?? '') : '')).join(''))

/** A class of the style sheet, a symbol and a word. */
export type Look = readonly [tone: 'good' | 'warn' | 'bad' | 'cold' | 'plan' | 'idle', symbol: string, word: string]

export const VM_LOOKS: Readonly<Record<SiteVm['state'], Look>> = {
  running: ['good', '●', 'running'],
  starting: ['plan', '▲', 'starting'],
  frozen: ['cold', '◆', 'frozen'],
  paused: ['warn', '■', 'paused'],
  unknown: ['idle', '?', 'unknown'],
  down: ['bad', '✕', 'down'],
  off: ['idle', '○', 'off'],
}

export const PLACE_LOOKS: Readonly<Record<SiteRoom['state'], Look>> = {
  running: ['good', '●', 'running'],
  resyncing: ['cold', '↻', 'resyncing'],
  degraded: ['warn', '◐', 'runs in part'],
  paused: ['warn', '■', 'paused'],
  silent: ['bad', '?', 'silent'],
  maintenance: ['plan', '◇', 'in maintenance'],
  fenced: ['bad', '✕', 'fenced'],
}

export const badge = ([tone, symbol, word]: Look, detail = ''): Html => html`<span class="badge ${tone}">${symbol} ${word}${detail}</span>`

type Cell = string | Html

export interface Row {
  readonly cells: readonly Cell[]
  /** Classes for the filter. */
  readonly kinds?: string
}

/** @param labelled the columns whose heading is repeated in each cell on a phone, which shows no heading row */
export function table(head: readonly string[], rows: readonly Row[], labelled: readonly string[] = []): Html {
  const cellOf = (cell: Cell, index: number): Html => {
    const label = head[index] ?? ''
    return labelled.includes(label) ? html`<td data-label="${label}">${cell}</td>` : html`<td>${cell}</td>`
  }
  // The line breaks separate the words of neighbouring cells for the filter.
  const body = rows.map(
    ({ cells, kinds = '' }) => html`<tr class="${kinds}">${cells.map((cell, index) => html`${cellOf(cell, index)}\n`)}</tr>`,
  )
  return html`<table><thead><tr>${head.map((cell) => html`<th>${cell}</th>`)}</tr></thead><tbody>${body}</tbody></table>`
}
