/** Whether the survivors have current data for a workload's DRBD volumes (P4). Pure. */
import { dataGate, missingReplica, type StorageFacts } from '../drbd/replicas/storage-proof.ts'
import type { DataGate } from '../failover/fence/proofs.ts'

/** The gate is open for volumes of other drivers. */
export function gateOf(
  facts: StorageFacts | undefined,
  volumes: Parameters<DataGate>[0],
  drbdDrivers: readonly string[],
): ReturnType<DataGate> {
  const resources = volumes.filter(({ driver }) => drbdDrivers.includes(driver)).map(({ handle }) => handle)
  if (resources.length === 0 || !facts) return { isOpen: true }
  const answer = dataGate(facts, resources)
  return answer.isProved
    ? { isOpen: true }
    : { isOpen: false, reason: answer.reason, isPending: missingReplica(facts, resources) === undefined }
}
