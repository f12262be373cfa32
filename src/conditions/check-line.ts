/** A line of `roomfence check`: what it is asked about, and what it finds. Pure. */
import type { Advice } from '../protocol/advice.ts'

export interface CheckFinding extends Advice {
  /** A warning costs time or an operator later; a failure keeps roomfence from its work. */
  readonly level: 'warn' | 'fail'
}

/** About what this agent knows, or about the cluster before there are agents. */
export interface CheckLine<Subject> {
  readonly group: 'this node' | 'membership' | 'other nodes' | 'surroundings' | 'storage' | 'rooms' | 'nodes' | 'configuration'
  /** What is true when nothing is found. */
  readonly claim: string
  /** A number that is worth knowing then. */
  readonly detail?: (known: Subject) => string
  readonly findings: (known: Subject) => readonly CheckFinding[]
}

export const warn = (reason: string, next: string): CheckFinding => ({ level: 'warn', reason, next })
export const fail = (reason: string, next: string): CheckFinding => ({ level: 'fail', reason, next })
export const secondsAgo = (atMs: number, nowMs: number): string => `${Math.round((nowMs - atMs) / 1000)} s ago`
export const when = <Found>(isSo: boolean, finding: () => Found): readonly Found[] => (isSo ? [finding()] : [])
