/** Deduplicates equal parts of many objects. Pure. */

/** Returns an equal earlier part, or the part itself. */
export type Share = <T>(part: T) => T

/** Thousands of pods share the labels and tolerations of a few owners. The cache never evicts, so discard it with the objects. */
export class SharedParts {
  readonly #known = new Map<string, unknown>()

  readonly share: Share = <T>(part: T): T => {
    const text = JSON.stringify(part) ?? ''
    if (!this.#known.has(text)) this.#known.set(text, part)
    return this.#known.get(text) as T
  }
}
