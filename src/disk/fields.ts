/** Readers for single fields of stored state. Each throws an Error that names the field. */

export type Fields = { readonly [field: string]: unknown }

export function fieldsOf(value: unknown, what: string): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Error(`${what} is not a mapping`)
  return value as Fields
}

export function textField(fields: Fields, field: string): string {
  const value = fields[field]
  if (typeof value !== 'string' || value === '') throw new Error(`${field} is not a text`)
  return value
}

export function wholeField(fields: Fields, field: string): number {
  const value = fields[field]
  if (typeof value !== 'number' || !Number.isSafeInteger(value)) throw new Error(`${field} is not a whole number`)
  return value
}
