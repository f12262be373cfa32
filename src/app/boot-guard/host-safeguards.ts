/** What the agent can find out about the host's own safeguards. */
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { readOptional } from '../../lib/disk/files.ts'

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
