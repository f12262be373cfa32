/** The facts about the configuration that conditions are evaluated against. */
import type { AgentFacts } from '../../conditions/agent-facts.ts'
import type { InForce } from '../../config/last-valid.ts'
import { isGuest } from '../../containment/guest.ts'
import { kubeletStatusMs } from '../../containment/kubelet-period.ts'
import { expectedTimeoutMs } from '../../containment/watchdog.ts'

export function configuredFacts({ configuration, warnings, rejection }: InForce): AgentFacts['configured'] {
  const { cluster, witness, watchdog, containment } = configuration
  const isUsable = watchdog.kind === 'device' && (watchdog.inGuest === 'allow' || !isGuest())
  return {
    error: rejection?.message.replaceAll(/\n\s*/g, ': '),
    warnings,
    apiServerRooms: Object.keys(cluster.apiServers),
    hasWitness: witness.kind !== 'none',
    watchdogMs: () => (isUsable ? expectedTimeoutMs(watchdog) : undefined),
    kubeletStatusMs: () => kubeletStatusMs(containment.kubeletDirectory),
  }
}
