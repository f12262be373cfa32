/** Mutations that trust a BMC's answer too much, or a pending power order too little. */
import { edit } from '../support/mutation.ts'
import type { DirectedMutation } from './mutant.ts'
import { answerOfAnotherLife, switchedOffLate } from './power-schedules.ts'

export const powerMutations: readonly DirectedMutation[] = [
  {
    name: 'an Off answer counts although it was requested before the fence',
    edits: [
      edit('consensus/protocol/power.ts#seePower', '!epoch.isInstalled || sentAtMs < epoch.installedAtMs', '!epoch.isInstalled'),
      // An agent has only one request in flight before a fence, so the need for a second answer covers that rule.
      edit('consensus/protocol/power.ts#seePower', 'fence.offSeenAtMs = nowMs', 'fence.offFromMs ??= nowMs + timings.ioResidueMs'),
    ],
    caughtBy: 'P1 single writer',
    schedule: answerOfAnotherLife,
  },
  {
    name: 'an un-fence does not wait for an open power-off order',
    edits: [edit('consensus/protocol/power-orders.ts#openOrder', 'durable.powerOrders.length === 0', 'durable.powerOrders.length >= 0')],
    caughtBy: 'killed unfenced',
    schedule: switchedOffLate,
  },
]
