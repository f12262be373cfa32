/** Lets workloads start from this node's replicas, although those may lack writes (docs/protocol/freeze-mode.md). */
import * as z from 'zod/mini'
import { accept, authorField, defineRequest, objectName, reject, replyText } from '../request.ts'

export const useReplicaRequest = defineRequest({
  kind: 'use-replica',
  schema: z.strictObject({ resource: z.optional(objectName), isAll: z.optional(z.boolean()), ...authorField }),
  commands: [
    {
      name: 'use-replica',
      description: "use a replica on this node as it is, although it may lack the lost room's last writes",
      options: {
        resource: ['--resource <name>', "the volume's name in DRBD, as roomfence status shows it"],
        isAll: ['--all', 'every replica on this node that waits for this decision'],
      },
    },
  ],
  run({ resource, isAll = false, by }, { useReplica, doubtedReplicas }) {
    if (isAll === (resource !== undefined)) return reject('give either --resource NAME or --all')
    const replies = (resource === undefined ? doubtedReplicas() : [resource]).map((name) => useReplica(name, by))
    const text = replies.map(replyText).join('\n') || 'no replica on this node waits for a decision'
    return replies.every(({ isAccepted }) => isAccepted) ? accept(text) : reject(text)
  },
})
