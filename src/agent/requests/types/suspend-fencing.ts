/** Suspends or resumes all fencing for silence (docs/protocol/operator.md, "Suspend fencing"). */
import * as z from 'zod/mini'
import { accept, authorField, defineRequest, reject } from '../request.ts'
import { withoutMajority } from '../checks.ts'

export const suspendRequest = defineRequest({
  kind: 'suspend-fencing',
  schema: z.strictObject({ isSuspended: z.boolean(), ...authorField }),
  commands: [
    { name: 'suspend', alias: 'pause', description: 'suspend all fencing until it is resumed', fixed: { isSuspended: true } },
    { name: 'resume', description: 'resume fencing', fixed: { isSuspended: false } },
  ],
  judge({ isSuspended }, facts) {
    const reason = withoutMajority(facts)
    if (reason !== undefined) return reject(reason)
    const { fencingPausedBy } = facts.membership
    if (isSuspended === (fencingPausedBy !== null))
      return accept(isSuspended ? `fencing is suspended by ${fencingPausedBy}` : 'fencing is not suspended')
    return accept(
      isSuspended
        ? 'an epoch is requested in which fencing is suspended. Until roomfence resume, nothing fails over, and each DRBD volume in freeze mode stands still while one of its nodes is away'
        : 'an epoch is requested in which fencing goes on',
    )
  },
  act: ({ isSuspended, by }, _, { feed }) => feed({ kind: 'suspend-fencing', isSuspended, by }),
  outcome({ isSuspended }, _, { membership: { fencingPausedBy } }) {
    if (isSuspended !== (fencingPausedBy !== null)) return undefined
    return isSuspended ? `fencing is suspended by ${fencingPausedBy}, until "roomfence resume"` : 'fencing goes on'
  },
})
