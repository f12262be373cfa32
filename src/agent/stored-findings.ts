/** Compares all stored state with this agent's membership, for `roomfence check`. Adapter shell. */
import { bootGuardMismatch } from '../boot-guard/leftover.ts'
import { type CheckFinding, warn } from '../conditions/check-line.ts'
import { nodeView, paths } from '../kubernetes/resources.ts'
import type { State } from '../protocol/state.ts'
import { bootGuardLeftover, mismatches, otherBootId, readRegister, readStored } from './genesis/stored-state.ts'
import type { AgentContext } from './context.ts'

const API_WITHIN_MS = 3_000

export async function storedFindings(
  { plainClient, witness, configuration }: AgentContext,
  state: () => State,
): Promise<readonly CheckFinding[]> {
  const { namespace } = configuration.cluster
  const findings: CheckFinding[] = []
  const guard = bootGuardMismatch(configuration, process.argv[1] ?? '')
  if (guard !== undefined) findings.push(bootGuardLeftover(configuration.node, guard))
  const reading = plainClient.get(paths.node(configuration.node), { timeoutMs: API_WITHIN_MS }).then(nodeView, () => undefined)
  const stored = await Promise.all([
    readStored(plainClient, namespace, { timeoutMs: API_WITHIN_MS }).catch((error: unknown) => {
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
