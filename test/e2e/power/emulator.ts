/** The emulator of sushy-tools, with its fake driver: a BMC that roomfence did not write. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freeTcpPort } from '../../../src/testbed/stand-ins/link/ports.ts'
import type { CertifiedKey } from '../../../src/lib/tls.ts'
import { cacheDirectory } from '../cluster/build/cache.ts'

const VERSION = '2.2.0'
const directory = join(cacheDirectory(), `sushy-tools-${VERSION}`)
const program = join(directory, 'bin', 'sushy-emulator')

/** @returns why it cannot be had here; undefined: it is there */
export function installEmulator(): string | undefined {
  if (existsSync(program)) return undefined
  const steps = [
    ['python3', '-m', 'venv', directory],
    [join(directory, 'bin', 'pip'), 'install', '--quiet', '--disable-pip-version-check', `sushy-tools==${VERSION}`],
  ] as const
  for (const [command, ...args] of steps) {
    const { status, error, stderr } = spawnSync(command, args, { encoding: 'utf8' })
    if (status === 0) continue
    rmSync(directory, { recursive: true, force: true })
    return `${command} ${args.join(' ')}: ${error?.message ?? stderr.trim().split('\n').at(-1)}`
  }
  return undefined
}

/** `fence` with the password `secret`, as htpasswd writes it. */
const ACCOUNT = 'fence:$2b$04$H47X3vKwlTUG1cjx13EhGO3lXKnShB9C4wNfCP3Ge2DSGLrp.ikoW\n'

export interface Emulator {
  readonly url: string
  readonly stop: () => Promise<void>
}

/** With one machine for each UUID, all of them on. */
export async function startEmulator({ certificatePem, keyPem }: CertifiedKey, uuids: readonly string[]): Promise<Emulator> {
  const state = mkdtempSync(join(tmpdir(), 'rf-sushy-'))
  const port = await freeTcpPort('127.0.0.1')
  const files = { cert: certificatePem, key: keyPem, accounts: ACCOUNT }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(state, name), text)
  const systems = uuids.map((uuid, index) => ({ uuid, name: `machine-${index}`, power_state: 'On', nics: [] }))
  const settings = {
    SUSHY_EMULATOR_FAKE_DRIVER: 1,
    SUSHY_EMULATOR_FAKE_SYSTEMS: systems,
    SUSHY_EMULATOR_STATE_DIR: state,
    SUSHY_EMULATOR_LISTEN_IP: '127.0.0.1',
    SUSHY_EMULATOR_LISTEN_PORT: port,
    SUSHY_EMULATOR_SSL_CERT: join(state, 'cert'),
    SUSHY_EMULATOR_SSL_KEY: join(state, 'key'),
    SUSHY_EMULATOR_AUTH_FILE: join(state, 'accounts'),
  }
  const configuration = join(state, 'emulator.conf')
  // Python reads each of these values as it is written here.
  writeFileSync(
    configuration,
    Object.entries(settings)
      .map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`)
      .join(''),
  )
  const child = spawn(program, ['--fake', '--config', configuration], { stdio: 'ignore' })
  return {
    url: `https://127.0.0.1:${port}`,
    stop: async () => {
      if (child.exitCode === null && child.kill('SIGKILL')) await once(child, 'exit')
      rmSync(state, { recursive: true })
    },
  }
}
