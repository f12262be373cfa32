/** The facts about the configuration that conditions are evaluated against. */
import type { InForce } from '../../../domain/config/last-valid.ts'
import { isGuest, kubeletStatusMs } from '../../../domain/containment/host.ts'
import { expectedTimeoutMs } from '../../../domain/containment/watchdog.ts'
import type { AgentFacts } from '../../../report/conditions/agent-facts.ts'

export function configuredFacts({ configuration, warnings, rejection }: InForce): AgentFacts['configured'] {
  const { cluster, witness, watchdog, containment } = configuration
  const isUsable = watchdog.kind === 'device' && (watchdog.inGuest === 'allow' || !isGuest())
  return {
    error: rejection?.message.replaceAll(/\n\s*/g, ': '),
    warnings,
    apiServerRooms: Object.keys(cluster.apiServers),
    controlPlane: cluster.controlPlane,
    hasWitness: witness.kind !== 'none',
    watchdogMs: () => (isUsable ? expectedTimeoutMs(watchdog) : undefined),
    kubeletStatusMs: () => kubeletStatusMs(containment.kubeletDirectory),
  }
}
