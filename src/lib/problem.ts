/** How every part of roomfence states that something is wrong. Pure. */

/** A reason with its remedy, as an operator reads it. */
export interface Advice {
  readonly reason: string
  /** What to do, with the command if there is one. */
  readonly next: string
}

/** Advice with an identity. Programs compare the code and the subject, and never the sentences, which may be reworded at any time. */
export interface Problem<Code extends string = string> extends Advice {
  readonly code: Code
  /** The nodes, rooms, volumes or VMs that it is about. Absent if the code says it all. */
  readonly subject?: readonly string[]
}

/** Equal for two statements of the same problem, whatever their wording. */
export const problemKey = ({ code, subject = [] }: Pick<Problem, 'code' | 'subject'>): string => `${code} ${subject.join(',')}`

/** The one-line form, for logs, errors and replies. */
export const formatAdvice = ({ reason, next }: Advice): string => `${reason}; next: ${next}`

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))
