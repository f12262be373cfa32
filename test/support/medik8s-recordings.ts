/** Recorded runs of Medik8s' real managers: every change of an object, in order. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Change {
  /** Seconds since the power loss. */
  readonly t: number
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED'
  readonly kind: string
  readonly object: object
}

export const changesOf = (folder: string, scenario: string): readonly Change[] =>
  readFileSync(join(folder, `${scenario}.jsonl`), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Change)
