/** One agent as the image runs it: the bundle, its compile cache, a watchdog that is simulated. */
import { type ChildProcess, execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildBundle } from '../../../deploy/build.ts'
import { startWatchdog } from '../../../src/testbed/stand-ins/nodes/watchdog.ts'

const root = join(import.meta.dirname, '../../..')

/** Uses the commit's own build with this checkout's libraries. */
async function buildCommit(commit: string, bundle: string): Promise<void> {
  const tree = `${bundle}.tree`
  mkdirSync(tree, { recursive: true })
  execFileSync('sh', ['-ec', 'git archive "$1" src deploy package.json | tar --extract --directory "$2"', 'sh', commit, tree], {
    cwd: root,
  })
  symlinkSync(join(root, 'node_modules'), join(tree, 'node_modules'))
  const built = (await import(join(tree, 'deploy/build.ts'))) as { readonly buildBundle: typeof buildBundle }
  await built.buildBundle(bundle)
}

/** @param flags of Node @param commit instead of this checkout @returns the arguments of Node before those of the agent */
export async function buildProgram(directory: string, flags: readonly string[], commit?: string): Promise<readonly string[]> {
  const bundle = join(directory, commit === undefined ? '' : 'other', 'roomfence.mjs')
  await (commit === undefined ? buildBundle(bundle) : buildCommit(commit, bundle))
  // As the Dockerfile makes it.
  process.env['NODE_COMPILE_CACHE'] = join(directory, 'cache')
  const program = [...flags, bundle]
  spawnSync(process.execPath, [...program, 'agent', '--config', '/nonexistent'])
  return program
}

/** The image's settings of malloc, as `NAME=VALUE`. */
export function allocatorSettings(commit?: string): readonly string[] {
  const dockerfile =
    commit === undefined ? readFileSync(join(root, 'Dockerfile')) : execFileSync('git', ['show', `${commit}:Dockerfile`], { cwd: root })
  return dockerfile.toString().match(/MALLOC_\w+=\d+/g) ?? []
}

export function makeWatchdog(directory: string): { readonly watchdog: object; readonly close: () => void } {
  const [device, timeoutFile] = [join(directory, 'watchdog'), join(directory, 'watchdog-timeout')]
  execFileSync('mkfifo', ['-m', '600', device])
  writeFileSync(timeoutFile, '10\n')
  const standIn = startWatchdog({ device, timeoutFile, pollMs: 500, onStarved: () => process.stderr.write('the watchdog was starved\n') })
  return { watchdog: { kind: 'device', device, timeoutFile, inGuest: 'allow' }, close: () => standIn.close() }
}

export async function end(agent: ChildProcess): Promise<void> {
  if (agent.exitCode !== null || agent.signalCode !== null) return
  const ended = once(agent, 'exit')
  agent.kill('SIGKILL')
  await ended
}
