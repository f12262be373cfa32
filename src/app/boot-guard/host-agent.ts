/** The host agent's unit, and its copies of the configuration and secrets (docs/protocol/containment.md, "The host agent"). Adapter. */
import { mkdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Configuration } from '../../domain/config/schema.ts'
import { exists, replaceContent } from '../../lib/disk/files.ts'
import { type BootGuardSettings, isProgramOnHost, readSettings, SAFE_EXIT_FLAGS } from './host-files.ts'

export const HOST_AGENT_UNIT = 'roomfence-host-agent.service'

/** With a working API server, the agent's pod starts sooner than this. */
const START_AFTER_SECONDS = 60

const folderIn = (stateDirectory: string): string => join(stateDirectory, 'boot-guard', 'agent')
const configurationIn = (folder: string): string => join(folder, 'roomfence.yaml')

/** Whether the host agent's files are complete. */
export const hasHostAgent = (stateDirectory: string): Promise<boolean> =>
  exists(configurationIn(folderIn(stateDirectory))).catch(() => false)

export const hostAgentUnit = (stateDirectory: string, guardUnit: string): string => {
  const program = join(stateDirectory, 'boot-guard')
  const configuration = configurationIn(folderIn(stateDirectory))
  const start = `exec ${program}/node ${SAFE_EXIT_FLAGS} ${program}/roomfence.mjs agent --until-pod --config ${configuration}`
  return `# Written by roomfence. Taken away with it.
[Unit]
Description=roomfence: the agent itself, after a boot without an API server to start its pod
ConditionPathExists=${configuration}
RequiresMountsFor=${stateDirectory}
Wants=network-online.target
After=network-online.target ${guardUnit}

[Service]
Type=exec
RuntimeDirectory=roomfence-host-agent
RuntimeDirectoryPreserve=restart
# After a crash it restarts without the delay, before the node is fenced.
ExecStart=/bin/sh -c '[ -e "$RUNTIME_DIRECTORY/began" ] || sleep ${START_AFTER_SECONDS}; touch "$RUNTIME_DIRECTORY/began"; ${start}'
Restart=on-failure
RestartSec=5

[Install]
WantedBy=multi-user.target
`
}

/** Replaces container paths with host paths, and leaves out what only a failover needs. */
function configurationOnHost(configuration: Configuration, host: BootGuardSettings): object {
  const { stateDirectory, containment, keys, witness } = configuration
  const moved = (text: string): string =>
    text.replaceAll(containment.cgroupRoot, host.cgroupRoot).replaceAll(stateDirectory, host.stateDirectory)
  const all = JSON.parse(JSON.stringify(configuration), (_, value: unknown) => (typeof value === 'string' ? moved(value) : value)) as object
  const folder = folderIn(host.stateDirectory)
  const secret = (name: string): string => join(folder, name)
  return {
    ...all,
    // The file has it under `containment`.
    timings: { ...configuration.timings, unmountGraceMs: undefined },
    containment: { ...containment, cgroupRoot: host.cgroupRoot, podUid: '' },
    keys: { file: secret('key'), ...(keys.previousFile === undefined ? {} : { previousFile: secret('previous') }) },
    ...(witness.kind === 'http' ? { witness: { ...witness, caFile: secret('ca.crt'), tokenFile: secret('token') } } : {}),
    power: {},
    storageHooks: {},
  }
}

/**
 * Refreshes the copies; call it periodically, because keys change. They exist only with a `datastore`, and only while the host has the same
 * program as `bundle`.
 */
export async function keepHostAgent(configuration: Configuration, bundle: string): Promise<void> {
  const { stateDirectory, datastore, isDryRun, keys, witness } = configuration
  const folder = folderIn(stateDirectory)
  const guard = join(stateDirectory, 'boot-guard')
  if (isDryRun || datastore.kind === 'none' || !isProgramOnHost(guard, bundle)) return rm(folder, { recursive: true, force: true })
  await mkdir(folder, { recursive: true, mode: 0o700 })
  const keep = async (name: string, bytes: Buffer): Promise<void> => {
    const file = join(folder, name)
    const before = await readFile(file).catch(() => undefined)
    if (before?.equals(bytes) === true) return
    await replaceContent(file, bytes, 0o600)
  }
  await keep('key', await readFile(keys.file))
  // The file exists only during a key rotation.
  if (keys.previousFile !== undefined) await keep('previous', await readFile(keys.previousFile).catch(() => Buffer.alloc(0)))
  if (witness.kind === 'http') {
    await keep('ca.crt', await readFile(witness.caFile))
    await keep('token', await readFile(witness.tokenFile))
  }
  await keep(
    'roomfence.yaml',
    Buffer.from(`${JSON.stringify(configurationOnHost(configuration, readSettings(join(guard, 'settings.json'))), undefined, 2)}\n`),
  )
}
