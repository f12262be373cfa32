/** The storage of one demo node: the stand-in for DRBD, or a driver program. */
import { rmSync, writeFileSync } from 'node:fs'
import { commandPortFile, quoted } from '../storage/drbdsetup.ts'
import { callDriver, type StorageDriver } from '../storage/driver.ts'
import { installDrbd, showModule } from './drbd-files.ts'
import type { SupervisorConfig } from './messages.ts'
import type { NodePaths } from './paths.ts'

export interface NodeStorage {
  /** The process that serves the VMs' volumes. */
  readonly command: readonly string[]
  /** Called once that process runs. */
  readonly powerOn: () => Promise<void>
  /** Called before the node's processes are killed, so that no device is closed in order. */
  readonly powerOff: () => Promise<void>
}

export const createNodeStorage = (config: SupervisorConfig, paths: NodePaths): NodeStorage =>
  config.driver ? driven(config.driver, config, paths) : standIn(config, paths)

function standIn({ programs, kernel }: SupervisorConfig, paths: NodePaths): NodeStorage {
  writeFileSync(paths.kernelConfig, JSON.stringify(kernel))
  installDrbd(paths, programs.events2)
  return {
    command: [process.execPath, programs.kernel, paths.kernelConfig],
    powerOn: async () => showModule(paths),
    // Another process may get the port once the kernel is gone.
    powerOff: async () => rmSync(commandPortFile(paths.kernelSocket), { force: true }),
  }
}

function driven(driver: StorageDriver, { programs, name }: SupervisorConfig, paths: NodePaths): NodeStorage {
  for (const verb of ['drbdsetup', 'nft'] as const)
    writeFileSync(paths[verb], `#!/bin/sh\nexec ${quoted(driver.program)} ${verb} ${name} "$@"\n`, { mode: 0o755 })
  writeFileSync(paths.usermodeHelper, 'disabled\n')
  let boots = 0
  return {
    command: [process.execPath, programs.drivenKernel, paths.kernelSocket, driver.program, name],
    powerOn: async () =>
      writeFileSync(paths.procDrbd, await callDriver(driver, ['power-on', name, boots++ === 0 ? 'first' : 'again'], driver.layout)),
    powerOff: async () => void (await callDriver(driver, ['power-off', name])),
  }
}
