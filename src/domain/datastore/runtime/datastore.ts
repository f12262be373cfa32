/** Connects the datastore's runtime to the configured instance, programs and state directory. Adapter shell. */
import { join } from 'node:path'
import { nodeId } from '../../../consensus/protocol/ids.ts'
import { openDurableStore } from '../../../lib/disk/durable-store.ts'
import { runProgram } from '../../../lib/exec.ts'
import type { Log } from '../../../lib/observe/log.ts'
import { messageOf } from '../../../lib/problem.ts'
import { Poll } from '../../../lib/time/poll.ts'
import type { Configuration } from '../../config/schema.ts'
import type { Instance } from '../instance.ts'
import { createCommand } from '../command-instance.ts'
import { Postgres } from '../postgres.ts'
import { Datastore, type DatastoreOptions } from './run-datastore.ts'
import { parseStoredDatastore } from './store.ts'

export type { Datastore }

interface ConfiguredOptions extends Pick<DatastoreOptions, 'nowMs' | 'state' | 'send' | 'log' | 'metrics' | 'firstSequence'> {
  readonly configuration: Pick<Configuration, 'node' | 'datastore' | 'stateDirectory' | 'isDryRun'>
  /** Replaces the configured instance. */
  readonly instance?: Instance
}

const CALL_TIMEOUT_MS = 2_000

/** @returns undefined if this node has no instance. */
export function createDatastore({ configuration, instance, ...options }: ConfiguredOptions): Datastore | undefined {
  const { node, datastore, stateDirectory, isDryRun } = configuration
  if (datastore.kind === 'none' || !Object.hasOwn(datastore.instances, node)) return undefined
  const [other = '', otherName = ''] = Object.entries(datastore.instances).find(([name]) => name !== node) ?? []
  const hostReportFile = join(stateDirectory, 'datastore.host')
  const configured =
    datastore.kind === 'postgres'
      ? new Postgres({ connectionFile: datastore.connectionFile, otherName, timeoutMs: CALL_TIMEOUT_MS, hostReportFile })
      : createCommand({ program: datastore.program, timeoutMs: CALL_TIMEOUT_MS })
  const directory = join(stateDirectory, 'datastore')
  const { nowMs, log } = options
  const rebuild = async (): Promise<void> => {
    if (datastore.onOld.length === 0) return
    log.warn('datastore: onOld rebuilds the local instance as a standby')
    await runConfigured('onOld', datastore.onOld, MAX_COPY_MS, log)
  }
  const rebuilding = new Poll(rebuild, { nowMs, everyMs: RETRY_AFTER_MS, onError: () => {} })
  return new Datastore({
    ...options,
    instance: instance ?? configured,
    other: nodeId(other),
    lookEveryMs: datastore.lookEveryMs,
    mayGiveUpMs: datastore.mayGiveUpMs,
    isDryRun,
    openStore: () => openDurableStore({ directory, name: 'datastore', parse: parseStoredDatastore, isReplaceable: true }),
    onPromotion: () => runConfigured('onPromotion', datastore.onPromotion, CALL_TIMEOUT_MS, log),
    rebuild: () => rebuilding.runIfDue(),
  })
}

// Runs `onPromotion` and `onOld`.

const OUTPUT_LIMIT_BYTES = 64 * 1024
const MAX_COPY_MS = 3_600_000
const RETRY_AFTER_MS = 60_000

/** Logs a failure, and never rejects. */
async function runConfigured(field: string, [program, ...args]: readonly string[], timeoutMs: number, log: Log): Promise<void> {
  if (program === undefined) return
  try {
    const { exitCode, stderr } = await runProgram(program, args, { timeoutMs, outputLimitBytes: OUTPUT_LIMIT_BYTES })
    if (exitCode !== 0) log.error(`datastore: ${field} exited with code ${exitCode}: ${stderr.trim().slice(0, 500)}`)
  } catch (error) {
    log.error({ error }, `datastore: ${field}: ${messageOf(error)}`)
  }
}
