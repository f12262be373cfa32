/** `roomfence boot-guard`: connects the guard to the console, the agent's control socket and systemd. */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import * as z from 'zod/mini'
import { configurationInForce } from '../../domain/config/last-valid.ts'
import { readStatus } from '../agent/requests/client.ts'
import { type AgentAnswer, releaseHeld, runBootGuard } from '../boot-guard/boot-guard.ts'
import { readSettings } from '../boot-guard/host-files.ts'
import { installBootGuard, UNITS } from '../boot-guard/install.ts'
import { notifySystemd } from './notify-systemd.ts'

const ASK_TIMEOUT_MS = 1_000
/** A guard may be newer than the agent. */
const statusSchema = z.object({ isDryRun: z.boolean(), isOnHost: z._default(z.boolean(), false) })

/** @returns the process's exit code. */
export async function bootGuard(settingsFile = join(dirname(process.argv[1] ?? ''), 'settings.json'), isRelease = false): Promise<number> {
  const settings = readSettings(settingsFile)
  const print = (line: string): void => void process.stdout.write(`roomfence: ${line}\n`)
  const askAgent = async (): Promise<AgentAnswer | undefined> => {
    const status = await readStatus(settings.stateDirectory, ASK_TIMEOUT_MS).catch(() => undefined)
    const read = statusSchema.safeParse(status)
    return read.success ? read.data : undefined
  }
  if (isRelease) return (await releaseHeld(settings, { askAgent, print })) ? 0 : 1
  const stopping = new AbortController()
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => stopping.abort())
  await runBootGuard({
    settings,
    askAgent,
    print,
    onReady: () => notifySystemd("the kubelet starts after the unit's time limit"),
    signal: stopping.signal,
  })
  return 0
}

export interface InstallOptions {
  readonly config: string
  readonly stateDirectory: string
  readonly cgroupRoot: string
  readonly units?: string
}

/** Runs in the agent's image, with the agent's configuration. */
export async function installFromAgent({ config, stateDirectory, cgroupRoot, units }: InstallOptions): Promise<void> {
  if (units !== undefined && !existsSync(units))
    return void process.stdout.write('roomfence: this host has no directory for systemd units, so the boot guard is not installed\n')
  const { configuration } = configurationInForce(config, process.env)
  const { form, kubeletDirectory, localDrivers } = configuration.containment
  const [, bundle = ''] = process.argv
  const folder = await installBootGuard({
    settings: { stateDirectory, form, kubeletDirectory, cgroupRoot, localDrivers: [...localDrivers] },
    stateDirectory: configuration.stateDirectory,
    unitsDirectory: units,
    node: process.execPath,
    bundle,
  })
  const next =
    units === undefined
      ? `on the host: cp ${join(stateDirectory, 'boot-guard')}/*.service /etc/systemd/system/ && systemctl enable ${UNITS.join(' ')}`
      : 'it is in force from the next boot on'
  process.stdout.write(`roomfence: the boot guard is installed, its units are in ${folder}; ${next}\n`)
}
