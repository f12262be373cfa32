import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readlinkSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { type BootGuardSettings, readSettings, SAFE_EXIT_FLAGS } from './host-files.ts'
import { readHostFacts } from './host-safeguards.ts'
import { installBootGuard, UNITS } from './install.ts'

let folder = ''
let settings: BootGuardSettings
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-install-'))
  settings = {
    stateDirectory: join(folder, 'state'),
    form: 'cgroup',
    kubeletDirectory: '/var/lib/kubelet',
    cgroupRoot: '/sys/fs/cgroup',
    localDrivers: ['topolvm.io'],
  }
  mkdirSync(join(folder, 'units'))
  writeFileSync(join(folder, 'node'), '#!/bin/sh\n', { mode: 0o755 })
  writeFileSync(join(folder, 'bundle'), 'one')
})
afterEach(() => {
  rmSync(folder, { recursive: true })
})
const install = async (unitsDirectory?: string): Promise<string> =>
  installBootGuard({
    settings,
    stateDirectory: settings.stateDirectory,
    unitsDirectory,
    node: join(folder, 'node'),
    bundle: join(folder, 'bundle'),
  })
const installed = (name: string): string => join(settings.stateDirectory, 'boot-guard', name)

test('installs the program, its settings and enabled units, and replaces them only for another version', async () => {
  const units = join(folder, 'units')
  await install(units)
  expect(readSettings(installed('settings.json'))).toEqual(settings)
  expect(statSync(installed('node')).mode & 0o111).not.toBe(0)
  for (const unit of UNITS) {
    const wants = join(units, 'multi-user.target.wants')
    expect(readFileSync(join(wants, readlinkSync(join(wants, unit))), 'utf8')).toBe(readFileSync(join(units, unit), 'utf8'))
  }
  expect(readFileSync(join(units, 'roomfence-boot-guard.service'), 'utf8')).toContain(`/node ${SAFE_EXIT_FLAGS} /`)
  const { ino } = statSync(installed('node'))
  await install(units)
  expect(statSync(installed('node')).ino).toBe(ino)
  writeFileSync(join(folder, 'bundle'), 'two')
  await install(units)
  expect(readFileSync(installed('roomfence.mjs'), 'utf8')).toBe('two')
})

test('without a unit directory, the units are written beside the program', async () => {
  expect(await install()).toBe(join(settings.stateDirectory, 'boot-guard'))
  for (const unit of UNITS) expect(existsSync(installed(unit))).toBe(true)
})

const ANALYZE = '/usr/bin/systemd-analyze'
test.skipIf(!existsSync(ANALYZE))('systemd understands every line of the units', async () => {
  const complaintsOf = (unit: string): readonly string[] => {
    const { stderr } = spawnSync(ANALYZE, ['verify', '--man=no', join(folder, 'units', unit)], { encoding: 'utf8' })
    // Of other units of this machine it may say what it likes.
    return stderr.split('\n').filter((line) => line.includes(unit))
  }
  await install(join(folder, 'units'))
  for (const unit of UNITS) {
    expect(complaintsOf(unit)).toEqual([])
    const file = join(folder, 'units', unit)
    writeFileSync(file, readFileSync(file, 'utf8').replace('Type=', 'Type=non'))
    expect(complaintsOf(unit)).not.toEqual([])
  }
})

describe('when the host stops', () => {
  /** With a systemd that says this of the host. */
  const stop = (state: string) => {
    const bin = join(folder, 'bin')
    mkdirSync(bin, { recursive: true })
    writeFileSync(join(bin, 'systemctl'), `#!/bin/sh\necho ${state}\n`, { mode: 0o755 })
    return spawnSync('/bin/sh', [installed('host-stop')], { encoding: 'utf8', env: { PATH: `${bin}:/usr/bin:/bin` } })
  }

  test('the shutdown marker is written with the boot id, but not if only the unit is stopped', async () => {
    await install()
    expect(stop('running').status).toBe(0)
    expect(existsSync(join(settings.stateDirectory, 'host-stopping'))).toBe(false)
    expect(stop('stopping').status).toBe(0)
    expect(readFileSync(join(settings.stateDirectory, 'host-stopping'), 'utf8')).toBe(
      readFileSync('/proc/sys/kernel/random/boot_id', 'utf8'),
    )
  })
})

test.each([
  ['a soft reboot left it over', true, '', 'false', false],
  ['logind announces a shutdown', false, 'Member=PrepareForShutdown', 'true', true],
  ['logind does not confirm the signal', false, 'Member=PrepareForShutdown', 'false', false],
])('the shutdown marker when %s', async (_, isLeftOver, signal, property, isMarked) => {
  await install()
  const marker = join(settings.stateDirectory, 'host-stopping')
  if (isLeftOver) writeFileSync(marker, 'this boot')
  writeFileSync(join(folder, 'busctl'), `#!/bin/sh\nif [ "$1" = monitor ]; then echo ${signal}; else echo b ${property}; fi\n`, {
    mode: 0o755,
  })
  writeFileSync(join(folder, 'systemd-inhibit'), '#!/bin/sh\n', { mode: 0o755 })
  spawnSync('/bin/sh', [installed('host-stop'), 'watch'], { env: { PATH: `${folder}:/usr/bin:/bin` } })
  expect(existsSync(marker)).toBe(isMarked)
})

test('a delay lock holds the shutdown until the marker is written, and no longer', async () => {
  await install()
  const [locked, released] = [join(folder, 'locked'), join(folder, 'released')]
  const waitFor = (file: string): string => `for i in $(seq 200); do [ -s ${file} ] && break; sleep 0.1; done`
  const programs = {
    'systemd-inhibit': `trap 'ls ${settings.stateDirectory} > ${released}; exit' TERM; echo "$@" > ${locked}; ${waitFor(released)}`,
    // The monitor outlasts the lock, as it does on a host.
    busctl: `[ "$1" = monitor ] || exec echo b true; ${waitFor(locked)}; echo PrepareForShutdown; ${waitFor(released)}; cp ${released} ${released}.seen`,
  }
  for (const [name, text] of Object.entries(programs)) writeFileSync(join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 })
  spawnSync('/bin/sh', [installed('host-stop'), 'watch'], { env: { PATH: `${folder}:/usr/bin:/bin` } })
  expect(readFileSync(locked, 'utf8')).toContain('--what=shutdown --mode=delay')
  expect(readFileSync(`${released}.seen`, 'utf8').split('\n')).toContain('host-stopping')
})

test('sleep is masked unless the host has its own sleep.target, and check reports which applies', async () => {
  mkdirSync(join(folder, 'sys/power'), { recursive: true })
  writeFileSync(join(folder, 'sys/power/state'), 'freeze mem disk\n')
  const facts = () => readHostFacts(settings.stateDirectory, folder)
  const target = join(folder, 'units/sleep.target')
  expect(facts()).toMatchObject({ maySleep: true, bootGuard: 'absent' })
  await install(join(folder, 'units'))
  expect(readlinkSync(target)).toBe('/dev/null')
  expect(facts()).toMatchObject({ maySleep: false, bootGuard: 'installed' })
  rmSync(target)
  writeFileSync(target, '[Unit]\n')
  await install(join(folder, 'units'))
  expect(facts().maySleep).toBe(true)
})
