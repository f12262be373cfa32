/** The controllers without which no VM starts, and what their loss adds to the downtime. Pure. */
import type { Advice } from '../../../consensus/protocol/reasons.ts'

export const CONTROLLERS = /(?:^|-)(virt-api|virt-controller|linstor-controller|linstor-csi-controller|coredns)-/

const ANY_LOSS: Advice = {
  reason: 'without it, VMs wait until another one runs',
  next: 'more replicas, with topologySpreadConstraints on the room label',
}

/** Each waits for a Lease of 15 s, and then for its own start. Piraeus runs only one LINSTOR controller. */
const LOSSES: Readonly<Record<string, Advice>> = {
  'linstor-controller': {
    reason: 'if that room is lost, VMs wait 15 s for its Lease, and then for a new controller to start',
    next: 'Piraeus can run only one, so this is normal. To shorten the wait, see docs/integrations/linstor.md, "Speed"',
  },
  'linstor-csi-controller': {
    reason: 'if that room is lost, VMs wait at least 15 s for its Lease',
    next: 'run one in each room: roomfence piraeus prints the change',
  },
}

/** @param pods by their names without a namespace. A pod outside both rooms has no room, and survives the loss of either. */
export function controllersInOneRoom(
  pods: readonly { readonly name: string; readonly room: string | undefined }[],
): readonly (Advice & { readonly room: string })[] {
  return [...Map.groupBy(pods, ({ name }) => CONTROLLERS.exec(name)?.[1])].flatMap(([program, copies]) => {
    const room = copies[0]?.room
    if (program === undefined || room === undefined || copies.some((copy) => copy.room !== room)) return []
    const { reason, next } = LOSSES[program] ?? ANY_LOSS
    const which = copies.length === 1 ? 'the only copy' : `all ${copies.length} copies`
    return [{ room, reason: `${which} of ${program} in room ${room}: ${reason}`, next }]
  })
}
