/** Reports problems of the configuration file, and saves a valid one as soon as the cluster id is known. */
import type { State } from '../../../consensus/protocol/state.ts'
import type { InForce } from '../../../domain/config/last-valid.ts'
import type { Log } from '../../../lib/observe/log.ts'

export type ConfigurationSource = Omit<InForce, 'configuration'>

export const rejectionText = ({ message }: Error): string =>
  `The configuration is invalid, so this agent runs on its last valid one. Fix it and restart the agent. ${message}`

/** @returns a function to call periodically */
export function trackConfiguration({ warnings, rejection, save }: ConfigurationSource, state: () => State, log: Log): () => void {
  if (warnings.length > 0) log.warn({ warnings }, `The configuration should be updated: ${warnings[0]}`)
  if (rejection) log.error(rejectionText(rejection))
  let savedFor: string | undefined
  return () => {
    const clusterId = state().durable.membership?.clusterId
    if (clusterId === undefined || clusterId === savedFor) return
    savedFor = clusterId
    save?.(clusterId).catch((error: unknown) => log.warn({ error }, 'Cannot save a copy of the configuration'))
  }
}
