/** JSON has no `undefined`, so fields that are sent, hashed or stored use null. All other code uses `undefined`. */

export const JSON_NULL = null

export type OrNull<T> = T | typeof JSON_NULL
