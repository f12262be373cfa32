/** A problem as an operator reads it. */
export interface Advice {
  readonly reason: string
  /** What to do, with the command if there is one. */
  readonly next: string
}
