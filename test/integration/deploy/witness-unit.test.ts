/** The witness as systemd starts it: ready when it serves, and not before. */
import { type ChildProcess, spawn } from 'node:child_process'
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { createAuthority } from '../../../src/lib/tls.ts'
import { freeTcpPort } from '../../../src/testbed/stand-ins/link/ports.ts'
import { eventually } from '../../support/cluster-testbed.ts'
import { deployFolder } from './manifests.ts'

let folder = ''
let witness: ChildProcess | undefined
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'roomfence-unit-'))
})
afterEach(async () => {
  const ended = witness && witness.exitCode === null && new Promise((resolve) => witness?.once('exit', resolve))
  witness?.kill('SIGKILL')
  await ended
  rmSync(folder, { recursive: true })
})

const write = (name: string, text: string): string => {
  const file = join(folder, name)
  writeFileSync(file, text)
  return file
}

/** With a `systemd-notify` that asks whether the port is open, and writes that down. */
async function startUnit(change: object = {}): Promise<string> {
  const port = await freeTcpPort('127.0.0.1')
  const { certificatePem, keyPem } = createAuthority('test').server('witness', ['127.0.0.1'])
  const notified = join(folder, 'notified')
  const program = write(
    'systemd-notify',
    `#!/bin/bash\n(exec 3<>/dev/tcp/127.0.0.1/${port}) 2>/dev/null && echo "$1 open" > ${notified} || echo "$1 closed" > ${notified}\n`,
  )
  chmodSync(program, 0o755)
  const configuration = {
    listen: { host: '127.0.0.1', port },
    tlsCertFile: write('tls.crt', certificatePem),
    tlsKeyFile: write('tls.key', keyPem),
    tokenFile: write('token', 'a-token-that-is-long-enough-for-the-witness'),
    stateDirectory: join(folder, 'state'),
    ...change,
  }
  witness = spawn(process.execPath, ['src/app/cli/main.ts', 'witness', '--config', write('witness.yaml', JSON.stringify(configuration))], {
    stdio: 'ignore',
    env: { PATH: `${folder}:/usr/bin:/bin`, NOTIFY_SOCKET: '/run/systemd/notify' },
  })
  return notified
}

test('the witness notifies its unit once its port is open', async () => {
  expect(readFileSync(join(deployFolder, 'witness/roomfence-witness.service'), 'utf8')).toContain('Type=notify\nNotifyAccess=all\n')
  const notified = await startUnit()
  await eventually('systemd is notified', () => existsSync(notified) && readFileSync(notified, 'utf8') !== '')
  expect(readFileSync(notified, 'utf8')).toBe('--ready open\n')
})

test('a failed start is never reported as ready', async () => {
  const notified = await startUnit({ tokenFile: '/nonexistent' })
  await eventually('it has ended', () => witness?.exitCode !== null)
  expect([witness?.exitCode, existsSync(notified)]).toEqual([1, false])
})
