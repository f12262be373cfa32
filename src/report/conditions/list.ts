/** Every condition that an agent reports, in the order in which they are printed (docs/reference/conditions.md). Pure. */
import type { ConditionType } from './condition.ts'
import { armingConditions } from './types/arming.ts'
import { fenceConditions } from './types/fences.ts'
import { membershipConditions } from './types/membership.ts'
import { nodeConditions } from './types/node.ts'
import { peerConditions } from './types/peers.ts'
import { roomConditions, vmConditions } from './types/rooms.ts'
import { storageConditions } from './types/storage.ts'
import { configurationConditions, datastoreConditions, surroundingConditions } from './types/surroundings.ts'

export const conditionTypes: readonly ConditionType[] = [
  ...nodeConditions,
  ...configurationConditions,
  ...membershipConditions,
  ...fenceConditions,
  ...vmConditions,
  ...peerConditions,
  ...surroundingConditions,
  ...storageConditions,
  ...datastoreConditions,
  ...roomConditions,
  ...armingConditions,
]
