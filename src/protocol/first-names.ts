/** Shortens a list of names for a message: the first few, and the number of the rest. */
export const firstNames = (names: readonly string[], most = 5): string =>
  `${names.slice(0, most).join(', ')}${names.length > most ? ` and ${names.length - most} more` : ''}`
