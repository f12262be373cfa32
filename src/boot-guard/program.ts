/** Compares the host's copy of the program with the pod's. Adapter. */
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const versionFileIn = (directory: string): string => join(directory, 'version')

export const programVersion = (bundle: string): string =>
  `${process.version} ${createHash('sha256').update(readFileSync(bundle)).digest('hex')}\n`

/** @param directory of the boot guard */
export const isProgramOnHost = (directory: string, bundle: string): boolean =>
  existsSync(versionFileIn(directory)) && readFileSync(versionFileIn(directory), 'utf8') === programVersion(bundle)
