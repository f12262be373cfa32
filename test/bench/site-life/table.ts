/** The harm of many runs of each event, as a Markdown table. */
import type { Harm } from './site.ts'

export interface Run extends Harm {
  readonly event: string
  readonly operatorActions: number
}

export function tableOf(runs: readonly Run[]): readonly string[] {
  const rows = [...Map.groupBy(runs, ({ event }) => event)].map(([event, ofEvent]) => {
    const sums = (['down', 'killed', 'resets', 'operatorActions'] as const).map((name) => ofEvent.reduce((sum, run) => sum + run[name], 0))
    const worst = (['struckDownMs', 'otherDownMs'] as const).map((name) => Math.max(...ofEvent.map((run) => run[name])))
    return `| ${[event, ofEvent.length, ...sums, ...worst.map((ms) => `${(ms / 1000).toFixed(1)} s`)].join(' | ')} |`
  })
  return [
    '| event | runs | VMs left down | VMs killed | nodes reset | operator actions | VMs of struck nodes | other VMs |',
    '|---|---|---|---|---|---|---|---|',
    ...rows,
  ]
}
