/** What a storage hook is asked about a volume, and what it may answer (docs/storage-hooks.md). Pure. */
import type { DataAnswer } from '../../plugins/plugin.ts'
import * as z from 'zod/mini'

export const EXCHANGE = 'roomfence.io/storage-hook/v1'

export const questionSchema = z.strictObject({
  version: z.literal(EXCHANGE),
  driver: z.string(),
  handle: z.string(),
  /** `spec.csi.volumeAttributes` of its PersistentVolume. */
  attributes: z.record(z.string(), z.string()),
  /** Nodes that were lost, and their rooms. */
  fenced: z.array(z.string()),
  rooms: z.array(z.string()),
})
export type StorageQuestion = z.output<typeof questionSchema>

export const answerSchema = z.looseObject({
  /** Whether the survivors have the latest writes. */
  data: z.enum(['usable', 'stale', 'unknown']),
  reason: z.string().check(z.maxLength(500)),
})

export const unknownData = (reason: string): DataAnswer => ({ data: 'unknown', reason })

/** An incomplete or invalid answer gives `unknown`. */
export function parseAnswer(text: string): DataAnswer {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    return unknownData('its answer is not valid JSON')
  }
  const parsed = answerSchema.safeParse(value, { error: ({ input }) => (input === undefined ? 'missing' : undefined) })
  if (parsed.success) return { data: parsed.data.data, reason: parsed.data.reason }
  const [issue] = parsed.error.issues
  return unknownData(`its answer does not match docs/storage-hooks.md: ${issue?.path.join('.') ?? ''}: ${issue?.message ?? ''}`)
}
