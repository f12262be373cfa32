/** A node's drbdsetup program, and the files that tell an agent that the DRBD module is loaded. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { drbdsetupProgram } from '../storage/drbdsetup.ts'
import type { NodePaths } from './paths.ts'

/** @param events2 the file of the program that prints events */
export function installDrbd(paths: NodePaths, events2: string): void {
  mkdirSync(paths.locks, { recursive: true })
  writeFileSync(paths.usermodeHelper, 'disabled\n')
  const options = { kernelSocket: paths.kernelSocket, lockFolder: paths.locks, events2: [process.execPath, events2] }
  writeFileSync(paths.drbdsetup, drbdsetupProgram(options), { mode: 0o755 })
}

/** Call this once the simulated kernel accepts commands. */
export const showModule = (paths: NodePaths): void =>
  writeFileSync(paths.procDrbd, 'version: 9.2.21 (api:2/proto:118-124)\nTransports (api:21): tcp (9.2.21)\n')
