/**
 * A positive result with its data, or a negative one with a reason. `Is` names the flag, as in `YesOrNo<'isProved'>`. If a positive result
 * has no data, return the reason as `string | undefined` instead.
 */
export type YesOrNo<Is extends string, Yes = unknown, No = unknown> =
  | (Readonly<Record<Is, true>> & Yes)
  | (Readonly<Record<Is, false>> & { readonly reason: string } & No)
