/** Reports problems of the configuration file, and saves a valid one as soon as the cluster id is known. */
import type { State } from '../../../consensus/protocol/state.ts'
import type { InForce } from '../../../domain/config/last-valid.ts'
import type { Log } from '../../../lib/observe/log.ts'

export type ConfigurationSource = Omit<InForce, 'configuration'>

export const rejectionText = ({ message }: Error): string =>
  `The configuration is invalid, so this agent runs on its last valid one. Fix it and restart the agent. ${message}`

export class ConfigurationTracker {
  readonly #source: ConfigurationSource
  readonly #state: () => State
  readonly #log: Log
  #savedFor: string | undefined

  constructor(source: ConfigurationSource, state: () => State, log: Log) {
    const { warnings, rejection } = source
    this.#source = source
    this.#state = state
    this.#log = log
    if (warnings.length > 0) log.warn({ warnings }, `The configuration should be updated: ${warnings[0]}`)
    if (rejection) log.error(rejectionText(rejection))
  }

  review(): void {
    const clusterId = this.#state().durable.membership?.clusterId
    if (clusterId === undefined || clusterId === this.#savedFor) return
    this.#savedFor = clusterId
    this.#source.save?.(clusterId).catch((error: unknown) => this.#log.warn({ error }, 'Cannot save a copy of the configuration'))
  }
}
