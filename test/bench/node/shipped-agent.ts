/** One agent as the image runs it: the bundle, its compile cache, a watchdog that is simulated. */
import { type ChildProcess, execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildBundle } from '../../../deploy/build.ts'
import { startWatchdog } from '../../../src/demo/nodes/watchdog.ts'

/** @param flags of Node @returns the arguments of Node before those of the agent */
export async function buildProgram(directory: string, flags: readonly string[]): Promise<readonly string[]> {
  const bundle = join(directory, 'roomfence.mjs')
  await buildBundle(bundle)
  // As the Dockerfile makes it.
  process.env['NODE_COMPILE_CACHE'] = join(directory, 'cache')
  const program = [...flags, bundle]
  spawnSync(process.execPath, [...program, 'agent', '--config', '/nonexistent'])
  return program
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
