/** Deduplicates equal parts of many objects. Pure. */

/** Returns an equal earlier part, or the part itself. */
export type Share = <T>(part: T) => T

/** Thousands of pods share the labels and tolerations of a few owners. The cache never evicts, so discard it with the objects. */
export function createSharing(): Share {
  const known = new Map<string, unknown>()
  return <T>(part: T): T => {
    const text = JSON.stringify(part) ?? ''
    if (!known.has(text)) known.set(text, part)
    return known.get(text) as T
  }
}
