/** The host agents of simulated nodes: what the boot guard's unit starts where no API server is left to start the agents' pods. */
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { programVersion, versionFileIn } from '../../../src/app/boot-guard/host-files.ts'
import type { NodePlace } from '../cluster/nodes/fake-nodes.ts'
import type { ProcessKeeper, Program } from '../cluster/processes.ts'

const PROGRAM = 'src/app/cli/main.ts'
const guardOf = ({ directory }: NodePlace): string => join(directory, 'roomfence/boot-guard')
/** Kept there by the agent of the node's pod. */
const configurationOf = (node: NodePlace): string => join(guardOf(node), 'agent/roomfence.yaml')

/** As far as the agents look: where there is a boot guard, they keep what a host agent needs. */
export function installGuard(node: NodePlace): void {
  mkdirSync(guardOf(node), { recursive: true })
  const settings = {
    stateDirectory: join(node.directory, 'roomfence'),
    form: 'processGroup',
    kubeletDirectory: node.kubeletDirectory,
    cgroupRoot: '/sys/fs/cgroup',
    localDrivers: [],
  }
  writeFileSync(join(guardOf(node), 'settings.json'), JSON.stringify(settings))
  writeFileSync(versionFileIn(guardOf(node)), programVersion(PROGRAM))
}

/** On a host that has booted, and has no kubelet that knows of any pod. */
export function startHostAgent(keeper: ProcessKeeper, node: NodePlace): Program {
  writeFileSync(node.bootIdFile, `${randomUUID()}\n`)
  const args = [PROGRAM, 'agent', '--until-pod', '--config', configurationOf(node)]
  return keeper.start({ name: `host-agent-${node.name}`, command: process.execPath, args, directory: process.cwd() })
}

/** What an operator types on that host. Rejects where it does not end with 0. */
export const typeOnHost = async (node: NodePlace, ...words: readonly string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [PROGRAM, ...words, '--config', configurationOf(node)])).stdout
