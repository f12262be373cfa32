/**
 * Follows the marks that have outlasted a handshake (docs/protocol/suspect-replicas.md, "Kept marks"). Pure.
 *
 * After a blackout, each replica has marked every recently written block for the others. Older DRBD erases those marks when the replicas
 * meet, and newer DRBD keeps them. They show no fault, so they raise no alarm, and are copied (../plan/repair.ts).
 */
import { type Connection, connectionTo, isIn, markedKib } from '../model.ts'
import { type AccusationReading, unlessEmpty } from './accusations.ts'
import { endTo, isNew } from './suspicion.ts'

type Peers = ReadonlySet<string> | undefined

/**
 * @param before.differing a verify's marks outlast a handshake too, and nothing shows which replica is right
 * @returns the peers for which this replica has had marks ever since they connected
 */
export function nextKeptMarks(
  before: { readonly keptMarks?: Peers; readonly differing?: Peers },
  reading: Pick<AccusationReading, 'resource' | 'previous' | 'self' | 'reportOf' | 'wasLost'>,
): Peers {
  const { resource, previous, self, reportOf, wasLost } = reading
  const hasJustMet = ({ peer, losses }: Connection): boolean =>
    wasLost(peer) || (previous !== undefined && connectionTo(previous, peer)?.losses !== losses)
  const isVerified = (one: Connection): boolean =>
    isNew(one.signals?.verified, reading) ||
    isIn(one, 'VerifyS', 'VerifyT') ||
    before.differing?.has(one.peer) === true ||
    endTo(reportOf(one.peer), self)?.repair?.isDiffering === true
  const isKept = (one: Connection): boolean =>
    one.connectionState === 'Connected' && markedKib(one) > 0 && (before.keptMarks?.has(one.peer) === true || hasJustMet(one))
  return unlessEmpty(new Set(resource.connections.filter((one) => isKept(one) && !isVerified(one)).map(({ peer }) => peer)))
}
