/** Parses and validates the saved state: the agent's incarnation and the protocol's durable part. */
import { formatOf, SPOKEN } from '../../../consensus/protocol/formats.ts'
import { bootId, epoch, type Incarnation, incarnation, nodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership } from '../../../consensus/protocol/membership.ts'
import type { Ballot, ConfirmedDeath, PowerOrder } from '../../../consensus/protocol/messages.ts'
import type { Durable, LostWatchdog } from '../../../consensus/protocol/state.ts'
import { parseAccepted, parseMembership } from '../../../consensus/wire/membership-schema.ts'
import { type Fields, fieldsOf, textField, wholeField } from '../../../lib/disk/state-file.ts'

/** Only supported formats are read. A missing value means format 1. */
function checkFormat(format: unknown): void {
  if (format === undefined || (typeof format === 'number' && format >= SPOKEN.least && format <= SPOKEN.most)) return
  throw new Error(`it is in format ${JSON.stringify(format)}, and this program reads ${SPOKEN.least} to ${SPOKEN.most}`)
}

export interface StoredState {
  readonly incarnation: Incarnation
  /** Undefined until a membership was learned or something was promised. */
  readonly durable: Durable | undefined
}

function ballotOf(value: unknown): Ballot {
  const fields = fieldsOf(value, 'promised')
  return {
    round: wholeField(fields, 'round'),
    node: nodeId(textField(fields, 'node')),
    incarnation: incarnation(textField(fields, 'incarnation')),
  }
}

/** A missing list counts as empty, because earlier versions did not write it. */
function listOf<Item>(fields: Fields, field: string, itemOf: (item: Fields) => Item): readonly Item[] {
  const value = fields[field]
  if (value === undefined) return []
  if (!Array.isArray(value)) throw new Error(`${field} is not a list`)
  return value.map((one) => itemOf(fieldsOf(one, field)))
}

const deathOf = (fields: Fields): ConfirmedDeath => ({
  node: nodeId(textField(fields, 'node')),
  epoch: epoch(wholeField(fields, 'epoch')),
  by: textField(fields, 'by'),
})

const orderOf = (fields: Fields): PowerOrder => ({
  node: nodeId(textField(fields, 'node')),
  fence: epoch(wholeField(fields, 'fence')),
  by: nodeId(textField(fields, 'by')),
  number: wholeField(fields, 'number'),
  isOver: fields['isOver'] === true,
})

const watchdogOf = (fields: Fields): LostWatchdog => ({
  node: nodeId(textField(fields, 'node')),
  fence: epoch(wholeField(fields, 'fence')),
  watchdogMs: wholeField(fields, 'watchdogMs'),
  isOfFormerVotes: fields['isOfFormerVotes'] === true,
  ...(fields['graceMs'] !== undefined && { graceMs: wholeField(fields, 'graceMs') }),
})

/** @throws Error naming the field. */
export function parseStoredState(value: unknown): StoredState {
  const stored = fieldsOf(value, 'the state')
  checkFormat(stored['format'])
  const own = incarnation(textField(stored, 'incarnation'))
  if (stored['durable'] === null) return { incarnation: own, durable: undefined }
  const fields = fieldsOf(stored['durable'], 'durable')
  const seen = fields['witnessSeen'] === null ? undefined : fieldsOf(fields['witnessSeen'], 'witnessSeen')
  return {
    incarnation: own,
    durable: {
      membership: fields['membership'] === null ? undefined : parseMembership(fields['membership']),
      promised: fields['promised'] === null ? undefined : ballotOf(fields['promised']),
      accepted: fields['accepted'] === null ? undefined : parseAccepted(fields['accepted']),
      round: wholeField(fields, 'round'),
      // Earlier versions did not save this, so it is determined again.
      installedEpoch: 'installedEpoch' in fields ? wholeField(fields, 'installedEpoch') : -1,
      killedEpoch: wholeField(fields, 'killedEpoch'),
      // Earlier versions had no quarantine. A node that already runs must not be paused by the upgrade.
      freedEpoch: wholeField(fields, 'freedEpoch' in fields ? 'freedEpoch' : 'killedEpoch'),
      witnessSeen: seen && { incarnation: textField(seen, 'incarnation'), version: wholeField(seen, 'version') },
      bootId: bootId(textField(fields, 'bootId')),
      confirmedDeaths: listOf(fields, 'confirmedDeaths', deathOf),
      watchdogs: listOf(fields, 'watchdogs', watchdogOf),
      powerOrders: listOf(fields, 'powerOrders', orderOf),
      isWatchdogWithdrawn: fields['isWatchdogWithdrawn'] === true,
      distrustedBmcs: listOf(fields, 'distrustedBmcs', (one) => nodeId(textField(one, 'node'))),
    },
  }
}

function formatField(membership: Membership | undefined): { readonly format?: number } {
  const format = membership ? Math.min(formatOf(membership), SPOKEN.most) : 1
  return format > 1 ? { format } : {}
}

/** Writes the agreed format, so that a rollback can read the file. Earlier versions ignore the lists. */
export const storedStateAsJson = ({ incarnation: own, durable }: StoredState): unknown => ({
  ...formatField(durable?.membership),
  incarnation: own,
  durable: durable ? durableAsJson(durable) : null,
})

const durableAsJson = ({ confirmedDeaths, watchdogs, powerOrders, distrustedBmcs, isWatchdogWithdrawn, ...durable }: Durable): unknown => ({
  ...durable,
  membership: durable.membership ?? null,
  promised: durable.promised ?? null,
  accepted: durable.accepted ?? null,
  witnessSeen: durable.witnessSeen ?? null,
  ...(confirmedDeaths.length > 0 && { confirmedDeaths }),
  ...(watchdogs.length > 0 && { watchdogs }),
  ...(powerOrders.length > 0 && { powerOrders }),
  ...(isWatchdogWithdrawn && { isWatchdogWithdrawn }),
  ...(distrustedBmcs.length > 0 && { distrustedBmcs: distrustedBmcs.map((node) => ({ node })) }),
})
