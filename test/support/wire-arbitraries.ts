/** Parts of messages, as any peer may send them. */
import * as fc from 'fast-check'
import type { StorageEntry } from '../../src/consensus/wire/storage-report.ts'
import { epoch, nodeId } from '../../src/consensus/protocol/ids.ts'
import type { Power } from '../../src/consensus/protocol/messages.ts'

export const text = (maxLength: number) =>
  fc
    .string({ unit: 'grapheme', minLength: 1, maxLength: Math.floor(maxLength / 8) })
    .filter((value) => Buffer.byteLength(value) <= maxLength)
export const count = fc.integer({ min: 0, max: 2 ** 47 - 1 })

const firstFormatEntry = fc.record({
  resource: text(128),
  peer: text(128),
  isOwnUpToDate: fc.boolean(),
  isClient: fc.boolean(),
  isPrimary: fc.boolean(),
  isFrozen: fc.boolean(),
  isConnected: fc.boolean(),
  isPeerUpToDate: fc.boolean(),
  hasFreezeMode: fc.boolean(),
  isUnlocked: fc.boolean(),
  isCutByForce: fc.boolean(),
})

const judgement = { isCurrent: fc.boolean(), survivesLoss: fc.boolean(), isPeerClient: fc.boolean() }
const verdict = fc.oneof(fc.record(judgement), fc.record({ ...judgement, isPeerRemoved: fc.constant(true) }))
const yes = fc.constant(true as const)
const laterFields = fc.record({ isPeerSkipped: yes, isDetached: yes, verdict }, { requiredKeys: [] })
const repair = fc.record(
  {
    suspicion: fc.constantFrom('marks', 'full', 'copying'),
    accusation: fc.constantFrom('marks', 'full'),
    isIncomplete: yes,
    isChosen: yes,
    hasMarks: yes,
    hasMissedNothing: yes,
    isPaused: yes,
    isUnready: yes,
    isDiffering: yes,
    hasCut: yes,
    isPeerPrimary: yes,
    hasFrozenRequests: yes,
    priority: fc.integer(),
  },
  { requiredKeys: [] },
)
const resync = fc.record({ leftKib: fc.nat(), kibPerSecond: fc.nat() }, { requiredKeys: ['leftKib'] })
const repairFields = fc.record({ repair, resync }, { requiredKeys: ['repair'] })

export const entry: fc.Arbitrary<StorageEntry> = fc
  .tuple(firstFormatEntry, laterFields, repairFields)
  .map((parts) => Object.assign({}, ...parts) as StorageEntry)

export const power: fc.Arbitrary<Power> = fc.record({
  kind: fc.constant('power'),
  orders: fc.array(
    fc.record({
      node: text(128).map(nodeId),
      fence: count.map(epoch),
      by: text(128).map(nodeId),
      number: count,
      isOver: fc.boolean(),
    }),
    { maxLength: 20 },
  ),
  off: fc.array(fc.record({ node: text(128).map(nodeId), fence: count.map(epoch) }), { maxLength: 20 }),
})
