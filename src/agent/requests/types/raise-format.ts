/** Switches to the newest format without the usual day's delay (docs/protocol/membership.md, "Formats"). */
import * as z from 'zod/mini'
import { accept, authorField, defineRequest, reject, type RequestFacts } from '../request.ts'
import { withoutMajority } from '../checks.ts'
import { otherTimes, whoLacks } from '../../../protocol/agreement.ts'
import { formatOf } from '../../../protocol/formats.ts'

const inUse = ({ state, membership }: RequestFacts): string | undefined =>
  formatOf(membership) >= state.formats.most ? `format ${formatOf(membership)} is in use` : undefined

export const raiseFormatRequest = defineRequest({
  kind: 'raise-format',
  schema: z.strictObject(authorField),
  commands: [
    { name: 'raise-format', description: 'use the newest format now instead of a day after the upgrade; this rules out a rollback' },
  ],
  judge(_, facts) {
    const { state, membership, nowMs } = facts
    const { most } = state.formats
    const reason = withoutMajority(facts)
    if (reason !== undefined) return reject(reason)
    const done = inUse(facts)
    if (done !== undefined) return accept(done)
    const lacking = whoLacks(state, membership, most, nowMs)
    if (lacking.length > 0)
      return reject(`format ${most} is not spoken by ${lacking.join(', ')}: install the version of this node there first`)
    if (!membership.times && otherTimes(state, membership, nowMs).length > 0)
      return reject(`the configurations have different timings, and format ${most} needs the same everywhere: roomfence check lists them`)
    return accept(`an epoch is requested that uses format ${most}. After that, the previous version of roomfence cannot be installed again`)
  },
  act: ({ by }, _, { feed }) => feed({ kind: 'raise-format', by }),
  outcome: (_, __, facts) => inUse(facts),
})
