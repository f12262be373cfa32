/** The boot guard's settings and program on the host. */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod/mini'
import type { Configuration } from '../../domain/config/schema.ts'

// The boot guard's settings. They are written at installation, because the cluster's configuration is unavailable at boot.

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

// Compares the host's copy of the program with the pod's.

export const versionFileIn = (directory: string): string => join(directory, 'version')

export const programVersion = (bundle: string): string =>
  `${process.version} ${createHash('sha256').update(readFileSync(bundle)).digest('hex')}\n`

/** @param directory of the boot guard */
export const isProgramOnHost = (directory: string, bundle: string): boolean =>
  existsSync(versionFileIn(directory)) && readFileSync(versionFileIn(directory), 'utf8') === programVersion(bundle)

// Without these flags, `process.exit()` can block for ever: it waits for a compiler thread, which waits for a garbage collection on the
// main thread (nodejs/node#54918). systemd and the kubelet then never restart the program. The image uses them too.

export const SAFE_EXIT_FLAGS = '--no-concurrent-recompilation --no-concurrent-sparkplug'

// Whether the boot guard on this host was installed by another version or another installation.

/** @returns the difference, or undefined if there is none or no guard is installed. */
export function bootGuardMismatch({ stateDirectory, containment }: Configuration, bundle: string): string | undefined {
  const directory = join(stateDirectory, 'boot-guard')
  const file = join(directory, 'settings.json')
  if (!existsSync(file)) return undefined
  try {
    const { kubeletDirectory } = readSettings(file)
    if (kubeletDirectory !== containment.kubeletDirectory) return `it watches ${kubeletDirectory}, not ${containment.kubeletDirectory}`
    return isProgramOnHost(directory, bundle) ? undefined : 'it is from another version than this agent'
  } catch {
    return 'this version cannot read its files'
  }
}
