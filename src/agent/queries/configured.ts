/** The facts about the configuration that conditions are evaluated against. */
import type { AgentFacts } from '../../conditions/agent-facts.ts'
import type { InForce } from '../../config/last-valid.ts'
import { isGuest } from '../../containment/guest.ts'
import { expectedTimeoutMs } from '../../containment/watchdog.ts'

export function configuredFacts({ configuration: { cluster, witness, watchdog }, warnings, rejection }: InForce): AgentFacts['configured'] {
  const isUsable = watchdog.kind === 'device' && (watchdog.inGuest === 'allow' || !isGuest())
  return {
    error: rejection?.message.replaceAll(/\n\s*/g, ': '),
    warnings,
    apiServerRooms: Object.keys(cluster.apiServers),
    hasWitness: witness.kind !== 'none',
    watchdogMs: () => (isUsable ? expectedTimeoutMs(watchdog) : undefined),
  }
}
