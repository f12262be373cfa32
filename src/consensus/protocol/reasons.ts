/** Results with a reason, and the parts of a message to an operator. */

// A positive result with its data, or a negative one with a reason. `Is` names the flag, as in `YesOrNo<'isProved'>`. If a positive result
// has no data, return the reason as `string | undefined` instead.

export type YesOrNo<Is extends string, Yes = unknown, No = unknown> =
  | (Readonly<Record<Is, true>> & Yes)
  | (Readonly<Record<Is, false>> & { readonly reason: string } & No)

// Shortens a list of names for a message: the first few, and the number of the rest.

export const firstNames = (names: readonly string[], max = 5): string =>
  `${names.slice(0, max).join(', ')}${names.length > max ? ` and ${names.length - max} more` : ''}`

/** Most sites have the word in the name already. */
export const roomText = (room: string): string => (/room/i.test(room) ? room : `room ${room}`)
