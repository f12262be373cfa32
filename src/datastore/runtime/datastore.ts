/** Connects the datastore's runtime to the configured instance, programs and state directory. Adapter shell. */
import { join } from 'node:path'
import type { Configuration } from '../../config/schema.ts'
import { openDurableStore } from '../../disk/durable-store.ts'
import { nodeId } from '../../protocol/ids.ts'
import { createCommand } from '../command.ts'
import type { Instance } from '../instance.ts'
import { createPostgres } from '../postgres.ts'
import { createMakingAnew, runConfigured } from './configured-programs.ts'
import { type Datastore, type DatastoreOptions, runDatastore } from './run-datastore.ts'
import { parseKeptDatastore } from './kept-datastore.ts'

export type { Datastore, DatastoreOptions }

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
      ? createPostgres({ connectionFile: datastore.connectionFile, otherName, timeoutMs: CALL_TIMEOUT_MS, hostReportFile })
      : createCommand({ program: datastore.program, timeoutMs: CALL_TIMEOUT_MS })
  const directory = join(stateDirectory, 'datastore')
  return runDatastore({
    ...options,
    instance: instance ?? configured,
    other: nodeId(other),
    lookEveryMs: datastore.lookEveryMs,
    mayGiveUpMs: datastore.mayGiveUpMs,
    isDryRun,
    openStore: () => openDurableStore({ directory, name: 'datastore', parse: parseKeptDatastore, isReplaceable: true }),
    onPromotion: () => runConfigured('onPromotion', datastore.onPromotion, CALL_TIMEOUT_MS, options.log),
    makeAnew: createMakingAnew(datastore.onOld, options.nowMs, options.log),
  })
}
