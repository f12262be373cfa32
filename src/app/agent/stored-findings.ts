/** Compares all stored state with this agent's membership, for `roomfence check`. Adapter shell. */
import type { State } from '../../consensus/protocol/state.ts'
import { nodeView, paths } from '../../lib/kubernetes/resources.ts'
import { type CheckFinding, warn } from '../../report/conditions/check-line.ts'
import { bootGuardMismatch } from '../boot-guard/host-files.ts'
import type { AgentContext } from './context.ts'
import { bootGuardLeftover, mismatches, otherBootId, readRegister, readStored } from './genesis/stored-state.ts'

const API_TIMEOUT_MS = 3_000

export async function storedFindings(
  { plainClient, witness, configuration }: AgentContext,
  state: () => State,
): Promise<readonly CheckFinding[]> {
  const { namespace } = configuration.cluster
  const findings: CheckFinding[] = []
  const guard = bootGuardMismatch(configuration, process.argv[1] ?? '')
  if (guard !== undefined) findings.push(bootGuardLeftover(configuration.node, guard))
  const reading = plainClient.get(paths.node(configuration.node), { timeoutMs: API_TIMEOUT_MS }).then(nodeView, () => undefined)
  const stored = await Promise.all([
    readStored(plainClient, namespace, { timeoutMs: API_TIMEOUT_MS }).catch((error: unknown) => {
      findings.push(warn(`the cluster's objects could not be read: ${String(error)}`, 'repeat the check when the API server answers'))
      return []
    }),
    readRegister(witness),
  ])
  const own = await reading
  if (own) findings.push(...otherBootId(own.name, state().self.bootId, own.bootId))
  const { membership } = state().durable
  return membership ? [...findings, ...mismatches(stored.flat(), membership, namespace)] : findings
}
