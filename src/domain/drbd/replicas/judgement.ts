/** Whether a local resource is in freeze mode. Pure. */
import type { NodeId, Room } from '../../../consensus/protocol/ids.ts'
import { type Membership, memberOf } from '../../../consensus/protocol/membership.ts'
import type { DrbdSnapshot } from '../drbdsetup.ts'
import { type FreezeJudgement, judgeFreezeMode } from '../freeze-mode.ts'
import { named, type Resource } from '../model.ts'

type KnownSnapshot = Extract<DrbdSnapshot, { readonly kind: 'known' }>

export const judgementOf = (
  snapshot: KnownSnapshot,
  resource: Resource,
  ownRoom: Room,
  membership: Membership | undefined,
): FreezeJudgement =>
  judgeFreezeMode({
    resource,
    shown: named(snapshot.shown, resource.name),
    ownRoom,
    peerRoom: (peer) => (membership ? memberOf(membership, peer as NodeId)?.room : undefined),
    isFenced: (peer) => membership !== undefined && memberOf(membership, peer as NodeId)?.standing === 'fenced',
    usermodeHelper: snapshot.usermodeHelper,
  })
