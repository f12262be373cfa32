/** Puts the boot guard on the host: program, settings and units of systemd, in force from the next boot on. Adapter. */
import { lstatSync, mkdirSync, readdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs'
import { copyFile, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { replaceContent, replaceFile } from '../disk/replace-file.ts'
import { HOST_AGENT_UNIT, hostAgentUnit } from './host-agent.ts'
import { HOST_STOP_UNIT, hostStopScript, hostStopUnit } from './host-stop.ts'
import { SAFE_EXIT_FLAGS } from './node-flags.ts'
import { isProgramOnHost, programVersion, versionFileIn } from './program.ts'
import type { BootGuardSettings } from './settings.ts'
import { sleepMaskedFile } from './host-facts.ts'

export interface Installation {
  /** As the host has them. */
  readonly settings: BootGuardSettings
  /** Where the state directory is seen from here. */
  readonly stateDirectory: string
  /** Where units are written to; undefined: beside the program, for an operator to take. */
  readonly unitsDirectory: string | undefined
  readonly node: string
  readonly bundle: string
}

const GUARD_UNIT = 'roomfence-boot-guard.service'
export const UNITS: readonly string[] = [GUARD_UNIT, HOST_STOP_UNIT, HOST_AGENT_UNIT]

/** Whatever may start pods, by distribution. An order with a unit that is not there means nothing. */
const KUBELETS: readonly string[] = [
  'kubelet.service',
  'k3s.service',
  'k3s-agent.service',
  'rke2-server.service',
  'rke2-agent.service',
  'k0scontroller.service',
  'k0sworker.service',
  'snap.microk8s.daemon-kubelite.service',
]

const unitOf = ({ stateDirectory, kubeletDirectory }: BootGuardSettings): string => {
  const directory = join(stateDirectory, 'boot-guard')
  return `# Written by roomfence. Taken away with it: remove ${stateDirectory}, and this file.
[Unit]
Description=roomfence: pods with shared storage are held after a boot until this node's agent has taken over
ConditionPathExists=${directory}/node
RequiresMountsFor=${stateDirectory} ${kubeletDirectory}
Before=${KUBELETS.join(' ')}
# A host that is too slow for it would start it for ever, and get slower.
StartLimitIntervalSec=300
StartLimitBurst=3

[Service]
Type=notify
NotifyAccess=all
ExecStart=${directory}/node ${SAFE_EXIT_FLAGS} ${directory}/roomfence.mjs boot-guard --settings ${directory}/settings.json
# The kubelet does not wait for longer than this.
TimeoutStartSec=30
Restart=on-failure
StandardOutput=journal+console

[Install]
WantedBy=multi-user.target
`
}

/** @returns where the units were written. */
export async function installBootGuard({ settings, stateDirectory, unitsDirectory, node, bundle }: Installation): Promise<string> {
  const directory = join(stateDirectory, 'boot-guard')
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  if (!isProgramOnHost(directory, bundle)) {
    await copyLibraries(join(dirname(node), 'lib'), join(directory, 'lib'))
    await replaceFile(join(directory, 'node'), async (aside) => copyFile(node, aside))
    await replaceFile(join(directory, 'roomfence.mjs'), async (aside) => copyFile(bundle, aside))
    // The host agent needs them.
    for (const thread of threadsBeside(bundle))
      await replaceFile(join(directory, thread), async (aside) => copyFile(join(dirname(bundle), thread), aside))
    await replaceContent(versionFileIn(directory), programVersion(bundle))
  }
  await replaceContent(join(directory, 'settings.json'), `${JSON.stringify(settings, undefined, 2)}\n`)
  await replaceContent(join(directory, 'host-stop'), hostStopScript(settings.stateDirectory))
  const units = unitsDirectory ?? directory
  await replaceContent(join(units, GUARD_UNIT), unitOf(settings))
  await replaceContent(join(units, HOST_STOP_UNIT), hostStopUnit(settings.stateDirectory, KUBELETS))
  await replaceContent(join(units, HOST_AGENT_UNIT), hostAgentUnit(settings.stateDirectory, GUARD_UNIT))
  if (unitsDirectory !== undefined) for (const unit of UNITS) enable(unitsDirectory, unit)
  if (unitsDirectory !== undefined && maskSleep(unitsDirectory)) await replaceContent(sleepMaskedFile(stateDirectory), '')
  else if (unitsDirectory !== undefined) rmSync(sleepMaskedFile(stateDirectory), { force: true })
  return units
}

/** Programs of their own (deploy/build.ts). */
const threadsBeside = (bundle: string): readonly string[] => readdirSync(dirname(bundle)).filter((name) => name.endsWith('-worker.mjs'))

/** As `systemctl enable` does it. */
function enable(unitsDirectory: string, unit: string): void {
  const wants = join(unitsDirectory, 'multi-user.target.wants')
  mkdirSync(wants, { recursive: true })
  rmSync(join(wants, unit), { force: true })
  symlinkSync(join('..', unit), join(wants, unit))
}

/** Every kind of sleep requires this target. An administrator's own unit of that name stays. @returns whether it is masked */
function maskSleep(unitsDirectory: string): boolean {
  const target = join(unitsDirectory, 'sleep.target')
  if (!lstatSync(target, { throwIfNoEntry: false })) symlinkSync('/dev/null', target)
  return lstatSync(target).isSymbolicLink() && readlinkSync(target) === '/dev/null'
}

/** conda-forge's build of Node loads its libraries from `lib` beside it. The official build has none. */
async function copyLibraries(from: string, to: string): Promise<void> {
  for (const name of await readdir(from).catch(() => [])) {
    mkdirSync(to, { recursive: true })
    await replaceFile(join(to, name), async (aside) => copyFile(join(from, name), aside))
  }
}
