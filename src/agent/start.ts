/** Starts an inert agent if the real one cannot start. Exiting would leave the node's workloads unguarded. */
import type { Environment } from '../config/environment.ts'
import { ConfigurationError } from '../config/errors.ts'
import { readConfigurationText } from '../config/load.ts'
import { remainsOf } from '../config/remains.ts'
import { KeyError } from '../evidence/keys.ts'
import { CredentialsError } from '../kubernetes/credentials.ts'
import { createLog } from '../observe/log.ts'
import { createMetrics } from '../observe/metrics.ts'
import type { RunningAgent } from './guard/inert.ts'
import { runInertAgent } from './presence.ts'

/** Rethrows `error` unless a configuration exists and is invalid. */
export async function startInert(file: string, environment: Environment, error: unknown): Promise<RunningAgent> {
  if (!(error instanceof ConfigurationError || error instanceof KeyError || error instanceof CredentialsError) || error.code === 'file')
    throw error
  const remains = remainsOf(error.code === 'size' ? '' : readConfigurationText(file), environment)
  return runInertAgent(remains, error, createLog(remains.log.level, remains.node), createMetrics())
}
