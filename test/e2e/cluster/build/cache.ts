/** The folder in which tests keep the programs and images that they install or build. */
import { homedir } from 'node:os'
import { join } from 'node:path'

export const cacheDirectory = (env: NodeJS.ProcessEnv = process.env): string =>
  env['ROOMFENCE_LAB_CACHE'] || join(env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'roomfence-lab')
