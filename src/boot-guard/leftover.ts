/** Whether the boot guard on this host was installed by another version or another installation. Adapter. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Configuration } from '../config/schema.ts'
import { isProgramOnHost } from './program.ts'
import { readSettings } from './settings.ts'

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
