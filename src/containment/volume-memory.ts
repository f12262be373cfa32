/** Hands the open volumes to the next agent of this boot: a hanging unmount is in no mount table. Adapter. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod/mini'
import { replaceContent } from '../disk/replace-file.ts'
import type { VolumeMemory, VolumeUse } from './open-volumes.ts'

const schema = z.object({
  bootId: z.string(),
  uses: z.array(z.object({ name: z.string(), path: z.string(), podUid: z.optional(z.string()), device: z.optional(z.string()) })),
})

function readUses(file: string, bootId: string): readonly VolumeUse[] {
  try {
    const saved = schema.parse(JSON.parse(readFileSync(file, 'utf8')))
    return saved.bootId === bootId ? saved.uses.map(({ name, podUid, path, device }) => ({ name, podUid, path, device })) : []
  } catch {
    return []
  }
}

/** Saves in the background, because containment must not wait for a disk. The next call repeats a failed or skipped save. */
export function createVolumeMemory(stateDirectory: string, bootId: string): VolumeMemory {
  const file = join(stateDirectory, 'open-volumes.json')
  const inherited = readUses(file, bootId)
  let saved = JSON.stringify({ bootId, uses: inherited })
  let isSaving = false
  return {
    inherited,
    save: (uses) => {
      const text = JSON.stringify({ bootId, uses })
      if (isSaving || text === saved) return
      isSaving = true
      void replaceContent(file, text)
        .then(() => (saved = text))
        .catch(() => undefined)
        .finally(() => (isSaving = false))
    },
  }
}
