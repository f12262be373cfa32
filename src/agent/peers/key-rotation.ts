/** Completes a key rotation: offers the new key to the members that have not used it yet (docs/wire-format.md, "Keys"). */
import type { KeyRing } from '../../evidence/keys.ts'
import type { Transport } from '../../evidence/transport.ts'
import { type NodeId, nodeId } from '../../protocol/ids.ts'
import type { Membership } from '../../protocol/membership.ts'

/** Called a few times a second. Returns the members that the rotation waits for. */
export function advanceRotation(keys: KeyRing, transport: Transport, self: NodeId, membership: Membership | undefined): readonly NodeId[] {
  const members = membership?.members.filter(({ node, standing }) => node !== self && standing !== 'fenced') ?? []
  const behind = keys.settle(members.map(({ node }) => node)).map(nodeId)
  for (const node of behind) transport.offerKey(node)
  return behind
}
