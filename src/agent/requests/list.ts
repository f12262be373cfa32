/** Every operator request, in the order of `roomfence --help`. */
import type { OperatorRequest, RequestType } from './request.ts'
import { confirmDeadRequest } from './types/confirm-dead.ts'
import { releaseDatastoreRequest, useDatastoreRequest } from './types/datastore.ts'
import { maintenanceRequest } from './types/maintenance.ts'
import { raiseFormatRequest } from './types/raise-format.ts'
import { suspendRequest } from './types/suspend-fencing.ts'
import { unfenceNodesRequest } from './types/unfence.ts'
import { useReplicaRequest } from './types/use-replica.ts'
import { watchdogTestRequest } from './types/watchdog-test.ts'

export const requestTypes: readonly RequestType[] = [
  confirmDeadRequest,
  unfenceNodesRequest,
  suspendRequest,
  raiseFormatRequest,
  maintenanceRequest,
  useReplicaRequest,
  useDatastoreRequest,
  releaseDatastoreRequest,
  watchdogTestRequest,
]

export function requestTypeOf({ kind }: OperatorRequest): RequestType {
  const type = requestTypes.find((one) => one.kind === kind)
  if (!type) throw new Error(`${kind} is not in the list of requests`)
  return type
}
