/** Which version of roomfence each node of the demo has installed: this one, or the one before, which speaks the first format alone. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { SetupOptions } from './setup-options.ts'

export type Version = 'present' | 'before'

/** Takes effect when the node's agent restarts. */
export function installVersion({ directory }: Pick<SetupOptions, 'directory'>, node: string, version: Version): void {
  const mark = join(directory, `${node}.before`)
  if (version === 'before') writeFileSync(mark, '')
  else rmSync(mark, { force: true })
}

/** The command line of a node's agent, which is the same for both versions. A marker file selects the version. */
export function agentCommand({ program, directory }: Pick<SetupOptions, 'program' | 'directory'>, node: string): readonly string[] {
  const [interpreter = '', ...main] = program
  return [
    interpreter,
    '--import',
    new URL(import.meta.url.endsWith('.ts') ? 'version-before.ts' : 'version-before.mjs', import.meta.url).href,
    ...main,
    'agent',
    '--config',
    join(directory, `${node}.yaml`),
  ]
}
