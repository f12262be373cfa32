/** The formats of what travels, is agreed and is stored, and what of them a program knows (docs/wire-format.md, "Versions"). Pure. */
import type { Cause, Membership, Standing } from './membership.ts'

/** All that is between the two, these included. */
export interface FormatRange {
  readonly least: number
  readonly most: number
}

/** What this program speaks. What it writes is in the format of the membership that it knows. */
export const SPOKEN: FormatRange = { least: 1, most: 3 }

/** Format 1 does not name itself. */
export const formatOf = ({ format = 1 }: Membership): number => format

/** The first format in which there is such a cause. */
const sinceFormat: Readonly<Record<Cause['kind'], number>> = {
  genesis: 1,
  fence: 1,
  unfence: 1,
  'votes-back': 1,
  'vote-shift': 1,
  join: 1,
  'no-op': 1,
  'pause-fencing': 1,
  'resume-fencing': 1,
  maintenance: 1,
  forced: 1,
  format: 2,
  times: 2,
}

export const isKnownCause = (kind: string): kind is Cause['kind'] => Object.hasOwn(sinceFormat, kind)

const standings: Readonly<Record<Standing, true>> = { voting: true, observing: true, fenced: true }

/**
 * Whether a program that speaks these formats knows all that the membership says. Who does not learns it, contains itself, and never votes: what it does
 * not know may be a reason against any of its votes.
 */
export function isUnderstood(membership: Membership, { least, most }: FormatRange): boolean {
  const format = formatOf(membership)
  if (format < least || format > most) return false
  const { kind } = membership.cause
  if (!isKnownCause(kind) || sinceFormat[kind] > most) return false
  return membership.members.every(({ standing }) => Object.hasOwn(standings, standing))
}

/** Of an epoch that is not understood: in words, and what to do. */
export function whyNotUnderstood(membership: Membership, { most }: FormatRange): { readonly reason: string; readonly next: string } {
  const format = formatOf(membership)
  const what =
    format > most
      ? `the cluster uses format ${format}, and this program speaks up to ${most}`
      : 'this program does not know all that the others agreed on'
  return { reason: `${what}: nothing runs here, and this node does not vote`, next: 'install the version of the other nodes here' }
}
