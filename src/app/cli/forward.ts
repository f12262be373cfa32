/** On a machine without an agent, a command that needs one runs through the kubectl plugin. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import type { Command } from 'commander'
import { DEFAULT_CONFIG, ON_ONE_NODE, PLUGIN } from './options.ts'

export type Route = 'local' | 'any-agent' | 'named-agent'

const KUBECTL_FLAG = /^(?:-n|--namespace|--context|--kubeconfig|--cluster|--user|--as)(=?)(?:$|(?<==))/
/** These have the option `--config`, but ask no agent. */
const WITHOUT_AGENT = ['agent', 'boot-guard-install', 'init', 'witness', 'evacuate']
/** The plugin sends exactly these back to this program. If the two disagreed, they would call each other forever. */
const LOCAL_FORMS = /^check.* --(?:pre|file)|^rebalance.* --apply|^(?:ui|explain).* --published|^ui.* --any-agent/s

function withoutKubectlFlags(words: readonly string[]): readonly string[] {
  const [word, ...rest] = words
  if (word === undefined) return []
  const flag = KUBECTL_FLAG.exec(word)
  return flag ? withoutKubectlFlags(flag[1] === '=' ? rest : rest.slice(1)) : [word, ...withoutKubectlFlags(rest)]
}

/** Where these arguments must run if this machine has no agent. */
export function routeOf(program: Command, argv: readonly string[]): Route {
  const words = withoutKubectlFlags(argv)
  const [name = ''] = words
  const command = program.commands.find((one) => [one.name(), ...one.aliases()].includes(name))
  const needsAgent = command?.options.some(({ long }) => long === '--config') === true && !WITHOUT_AGENT.includes(name)
  if (
    !(needsAgent || command?.name() === 'drbdadm') ||
    LOCAL_FORMS.test(words.join(' ')) ||
    words.some((word) => /^(?:-h|--help|--config(?:=.*)?)$/.test(word))
  )
    return 'local'
  return ON_ONE_NODE.includes(name) || (name === 'drill' && words.includes('--for-real')) ? 'named-agent' : 'any-agent'
}

/** Without its file, an agent's last valid configuration still leads to it. */
async function hasLocalAgent(): Promise<boolean> {
  if (existsSync(DEFAULT_CONFIG)) return true
  const { agentDirectory } = await import('../../domain/config/last-valid.ts')
  try {
    agentDirectory(DEFAULT_CONFIG, process.env)
    return true
  } catch {
    return false
  }
}

/** @returns the exit code, or undefined if the command must run in this process */
export async function forward(program: Command, argv: readonly string[]): Promise<number | undefined> {
  const route = routeOf(program, argv)
  if (route === 'local' || (await hasLocalAgent())) return undefined
  if (route === 'named-agent' && !process.env['ROOMFENCE_NODE']) {
    const [name] = withoutKubectlFlags(argv)
    const which = name === 'confirm-dead' || name === 'drill' ? 'a node of the room that stays up' : 'the node to act on'
    process.stderr.write(`roomfence: nothing was done. ${name} needs the name of ${which}: ROOMFENCE_NODE=NAME roomfence ${name} ...\n`)
    return 2
  }
  const { error, status, signal } = spawnSync(PLUGIN, argv, { stdio: 'inherit' })
  // Without the plugin, the command itself says where it can run.
  if (error) return undefined
  return signal ? 128 + constants.signals[signal] : (status ?? 2)
}
