/** The layouts of text that all commands share. Pure. */
import type { Advice } from '../../lib/problem.ts'

/** Reasons with the same next step are printed together. */
export const adviceLines = (advice: readonly Advice[]): readonly string[] =>
  [...Map.groupBy(advice, ({ next }) => next)].flatMap(([next, group]) => [
    ...new Set(group.map(({ reason }) => `  - ${reason}`)),
    `    next: ${next}`,
  ])

/** Columns as `kubectl` prints them. */
export function inColumns(rows: readonly (readonly string[])[]): readonly string[] {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)))
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  )
}

export const secondsAgo = (atMs: number, nowMs: number): string => `${Math.round((nowMs - atMs) / 1000)} s ago`
