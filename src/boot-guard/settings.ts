/** The boot guard's settings. They are written at installation, because the cluster's configuration is unavailable at boot. Adapter. */
import { readFileSync } from 'node:fs'
import * as z from 'zod/mini'

const path = z.string().check(z.regex(/^\/[^\0]*$/))

const schema = z.strictObject({
  stateDirectory: path,
  form: z.enum(['cgroup', 'processGroup']),
  kubeletDirectory: path,
  /** The host's path. */
  cgroupRoot: path,
  localDrivers: z.array(z.string()),
})

export type BootGuardSettings = Readonly<z.output<typeof schema>>

/** @throws Error naming the file and what is wrong with it. */
export function readSettings(file: string): BootGuardSettings {
  try {
    return schema.parse(JSON.parse(readFileSync(file, 'utf8')))
  } catch (cause) {
    const why = cause instanceof z.core.$ZodError ? z.prettifyError(cause) : String(cause)
    throw new Error(`${file} cannot be used: ${why}. Reinstall the boot guard: roomfence boot-guard-install`, { cause })
  }
}
