/** The boot guard's settings and program on the host. */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod/mini'
import type { Configuration } from '../../domain/config/schema.ts'
import { readOptional } from '../../lib/disk/files.ts'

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

// What the agent can find out about the host's own safeguards.

export interface HostSafeguards {
  /** The kernel supports sleep, and sleep.target is not known to be masked. */
  readonly maySleep: boolean
  /** `installed`: it did not run in this boot. */
  readonly bootGuard: 'absent' | 'installed' | 'ran'
  /** Undefined where the kernel has no detector for hard lockups. */
  readonly hasLockupPanic: boolean | undefined
}

/** The agent does not see the host's units, so the installer leaves this note each time the pod starts. */
export const sleepMaskedFile = (stateDirectory: string): string => join(stateDirectory, 'boot-guard', 'sleep-masked')

/** Holds the id of the last boot in which the boot guard ran. */
export const guardedBootFile = (stateDirectory: string): string => join(stateDirectory, 'boot-guard', 'guarded-boot')
/** Holds the id of this boot if the guard started before all pods, and none is known to have been released since. */
export const heldBootFile = (stateDirectory: string): string => join(stateDirectory, 'boot-guard', 'held-boot')
const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id'

export const isOfThisBoot = (file: string): boolean => readOptional(file) === (readOptional(BOOT_ID_FILE) ?? '-')

/** A full disk must not stop the guard. Without the note, the agent assumes that pods have run. */
export const noteThisBoot = (file: string): Promise<void> => writeFile(file, readOptional(BOOT_ID_FILE) ?? '').catch(() => undefined)

export const endHold = (stateDirectory: string): Promise<void> => rm(heldBootFile(stateDirectory)).catch(() => undefined)

export function readHostFacts(stateDirectory: string, root = '/'): HostSafeguards {
  const lockup = readOptional(join(root, 'proc/sys/kernel/hardlockup_panic'))
  const idle = existsSync(join(stateDirectory, 'boot-guard', 'node')) ? 'installed' : 'absent'
  return {
    maySleep: (readOptional(join(root, 'sys/power/state')) ?? '') !== '' && !existsSync(sleepMaskedFile(stateDirectory)),
    bootGuard: isOfThisBoot(guardedBootFile(stateDirectory)) ? 'ran' : idle,
    hasLockupPanic: lockup === undefined ? undefined : lockup === '1',
  }
}
