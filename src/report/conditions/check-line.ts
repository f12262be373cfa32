/** One line of `roomfence check` and its findings. Pure. */
import type { Advice } from '../../lib/problem.ts'

export interface CheckFinding extends Advice {
  /** A warning may delay a later failover. A failure prevents roomfence from working. */
  readonly level: 'warn' | 'fail'
}

/** The subject is the agent's knowledge or, for `check --pre`, the cluster. */
export interface CheckLine<Subject> {
  readonly group: 'this node' | 'membership' | 'other nodes' | 'surroundings' | 'storage' | 'rooms' | 'nodes' | 'configuration'
  /** What is true when nothing is found. */
  readonly claim: string
  /** A measurement that is printed when the check passes. */
  readonly detail?: (known: Subject) => string
  readonly findings: (known: Subject) => readonly CheckFinding[]
}

export const warn = (reason: string, next: string): CheckFinding => ({ level: 'warn', reason, next })
export const fail = (reason: string, next: string): CheckFinding => ({ level: 'fail', reason, next })
export const secondsAgo = (atMs: number, nowMs: number): string => `${Math.round((nowMs - atMs) / 1000)} s ago`
export const when = <Found>(isSo: boolean, finding: () => Found): readonly Found[] => (isSo ? [finding()] : [])
