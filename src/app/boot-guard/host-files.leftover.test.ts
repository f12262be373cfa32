import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { remainsOf } from '../../domain/config/usable-parts.ts'
import { bootGuardMismatch, programVersion, versionFileIn } from './host-files.ts'

test('a boot guard of an older version, a newer version or another installation is reported', () => {
  const state = mkdtempSync(join(tmpdir(), 'roomfence-guard-'))
  onTestFinished(() => rmSync(state, { recursive: true }))
  const file = import.meta.filename
  const configuration = remainsOf(`stateDirectory: ${state}`, {})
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
  withGuard({})
  rmSync(versionFileIn(directory))
  mkdirSync(versionFileIn(directory))
  expect(bootGuardMismatch(configuration, file)).toContain('cannot read')
})
