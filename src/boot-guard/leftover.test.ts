import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { createNodeOnDisk } from '../../test/agent/node-on-disk.ts'
import { loadConfiguration } from '../config/load.ts'
import { bootGuardMismatch } from './leftover.ts'
import { programVersion, versionFileIn } from './program.ts'

test('a boot guard of an older version, a newer version or another installation is reported', async () => {
  const { state, file, remove } = await createNodeOnDisk({ node: 'a1' })
  onTestFinished(remove)
  const configuration = loadConfiguration(file, {})
  expect(bootGuardMismatch(configuration, file)).toBeUndefined()
  const directory = join(state, 'boot-guard')
  mkdirSync(directory)
  const { kubeletDirectory } = configuration.containment
  const withGuard = (more: object, version = programVersion(file)): string | undefined => {
    const settings = { stateDirectory: state, form: 'cgroup', kubeletDirectory, cgroupRoot: '/sys/fs/cgroup', localDrivers: [], ...more }
    writeFileSync(join(directory, 'settings.json'), JSON.stringify(settings))
    writeFileSync(versionFileIn(directory), version)
    return bootGuardMismatch(configuration, file)
  }
  expect(withGuard({})).toBeUndefined()
  expect(withGuard({}, 'older')).toContain('another version')
  expect(withGuard({ form: 'newer' })).toContain('cannot read')
  expect(withGuard({ kubeletDirectory: '/other' })).toContain('it watches /other')
})
