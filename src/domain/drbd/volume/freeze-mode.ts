/** Freeze mode: does this end's kernel stop a Primary's writes by itself when it loses the other room? (docs/protocol/freeze-mode.md.) Pure. */
import { type Connection, isDisklessPeer, type Resource } from '../model.ts'
import type { ShownConnection, ShownResource } from '../adapter/show.ts'

export interface FreezeJudgementInput {
  /** roomfence itself turns freeze mode off towards a fenced peer, so that is not among the reasons. */
  readonly isFenced?: (peer: string) => boolean
  readonly resource: Resource
  /** Undefined where `drbdsetup show` did not list the resource. */
  readonly shown: ShownResource | undefined
  readonly ownRoom: string
  /** The room of a peer by its node name; undefined for an unknown node, which then counts as the other room's. */
  readonly peerRoom: (peer: string) => string | undefined
  /** The text of `/sys/module/drbd/parameters/usermode_helper`; undefined where it could not be read. */
  readonly usermodeHelper: string | undefined
}

export interface FreezeJudgement {
  readonly resource: string
  /** A Primary here freezes as soon as it loses a replica in another room. */
  readonly isOn: boolean
  /** The options are in force, whatever the disk state. */
  readonly isConfigured: boolean
  /** Why freeze mode is off. */
  readonly reasons: readonly string[]
  /** Settings that leave freeze mode on, but should be changed. */
  readonly warnings: readonly string[]
  /** Peers that are in no room. */
  readonly unknownPeers: readonly { readonly peer: string; readonly isDiskless: boolean }[]
  /** drbdsetup does not show `resync-without-replication`. */
  readonly hidesResyncOption: boolean
}

export function judgeFreezeMode({ resource, shown, ownRoom, peerRoom, usermodeHelper, isFenced }: FreezeJudgementInput): FreezeJudgement {
  const reasons: string[] = []
  const helper = usermodeHelper?.trim()
  if (helper !== 'disabled') {
    // Exit codes 3, 4, 5 and 7 of a helper thaw the Primary: only no helper at all is safe.
    reasons.push(`usermode_helper is ${helper ?? 'not readable'}, but must be disabled: modprobe option drbd usermode_helper=disabled`)
  }
  const across = resource.connections.filter(({ peer }) => peerRoom(peer) !== ownRoom)
  const replicas = across.filter((connection) => !isDisklessPeer(connection))
  if (replicas.length === 0) reasons.push('there is no connection to a replica in another room')
  for (const { peer } of across) {
    if (peerRoom(peer) === undefined) reasons.push(`the room of peer ${peer} is unknown: is its node labelled?`)
  }
  const unlocked = replicas.filter((connection) => isFenced?.(connection.peer) === true && !isFreezing(shown, connection))
  for (const connection of replicas)
    if (!unlocked.includes(connection)) reasons.push(...reasonsOf(connection, optionsOf(shown, connection)))
  for (const { peer } of shown?.connections ?? []) {
    // Status and show are read separately, so a new connection may be in only one of them.
    if (!resource.connections.some((one) => one.peer === peer))
      reasons.push(`the connection to ${peer} is configured but not in the status`)
  }
  const isConfigured = reasons.length === 0 && unlocked.length === 0
  reasons.push(...reasonsOfDisks(resource))
  return {
    resource: resource.name,
    isOn: isConfigured && reasons.length === 0,
    isConfigured,
    reasons,
    warnings: warningsOf(shown, replicas, isConfigured),
    unknownPeers: across
      .filter(({ peer }) => peerRoom(peer) === undefined)
      .map((one) => ({ peer: one.peer, isDiskless: isDisklessPeer(one) })),
    hidesResyncOption: shown?.connections.some(({ resyncsWithoutReplication }) => resyncsWithoutReplication === undefined) === true,
  }
}

/** Whether a Primary on this node freezes when it loses this peer. Connections inside a room may be configured differently. */
export const isFreezing = (shown: ShownResource | undefined, connection: Connection): boolean =>
  reasonsOf(connection, optionsOf(shown, connection)).length === 0

/** Whether a Primary on this node would stay frozen. DRBD itself thaws one that has a helper, or whose own disk is not current. */
export const staysFrozen = (resource: Resource, usermodeHelper: string | undefined): boolean =>
  usermodeHelper?.trim() === 'disabled' && reasonsOfDisks(resource).length === 0

/** The options in force on the connection; undefined where `show` does not have it. */
export const optionsOf = (shown: ShownResource | undefined, { peer, peerNodeId }: Connection): ShownConnection | undefined =>
  shown?.connections.find((one) => one.peer === peer && one.peerNodeId === peerNodeId)

/** A Primary whose own disk is worse than a peer's is thawed by DRBD itself, and acknowledges alone. A diskless client does freeze. */
function reasonsOfDisks({ volumes }: Resource): string[] {
  if (volumes.length === 0) return ['it has no volume here']
  if (volumes.every(({ isClient }) => isClient)) return []
  return volumes
    .filter(({ diskState }) => diskState !== 'UpToDate')
    .map(({ volume, diskState }) => `volume ${volume} is ${diskState} here, but must be UpToDate`)
}

function reasonsOf({ peer }: Connection, options: ShownConnection | undefined): string[] {
  if (options === undefined) return [`the options of the connection to ${peer} are not known`]
  const reasons: string[] = []
  if (options.fencing !== 'resource-and-stonith') {
    reasons.push(`fencing to ${peer} is ${options.fencing ?? 'not shown'}, but must be resource-and-stonith`)
  }
  // Protocol B acknowledges what the peer has only in memory; A is refused by DRBD itself.
  if (options.protocol !== 'C') reasons.push(`protocol to ${peer} is ${options.protocol ?? 'not shown'}, but must be C`)
  return reasons
}

function warningsOf(shown: ShownResource | undefined, replicas: readonly Connection[], hasFreezeMode: boolean): string[] {
  const warnings: string[] = []
  if (hasFreezeMode && shown?.onSuspendedPrimaryOutdated === 'force-secondary')
    warnings.push(
      'on-suspended-primary-outdated is force-secondary, so DRBD can acknowledge the frozen writes of a running VM and then drop them. roomfence check --pre prints the command that sets disconnect',
    )
  // Without freeze mode, quorum is the only protection.
  if (hasFreezeMode && shown?.quorum !== undefined && shown.quorum !== 'off')
    warnings.push(
      `quorum is ${shown.quorum}, but should be off: the agent must turn it off during a failover (docs/integrations/linstor.md)`,
    )
  if (shown?.connections.some(({ resyncsWithoutReplication }) => resyncsWithoutReplication) === true)
    warnings.push(
      'resync-without-replication is on, so a resync can miss a write of a diskless VM. roomfence check --pre prints the command that turns it off',
    )
  for (const connection of replicas) {
    const options = optionsOf(shown, connection)
    if (options === undefined) continue
    const { peer, pingIntMs, rrConflict, allowTwoPrimaries } = options
    if (pingIntMs !== 1000)
      warnings.push(`ping-int to ${peer} is ${pingIntMs ?? 'not shown'} ms, but should be 1000: a lost room answers reads for that long`)
    if (rrConflict !== 'retry-connect') warnings.push(`rr-conflict to ${peer} is ${rrConflict ?? 'not shown'}, but should be retry-connect`)
    if (allowTwoPrimaries !== false)
      warnings.push(
        `allow-two-primaries to ${peer} is on, so DRBD accepts a second writer. Unless the VM is migrating, turn it off: roomfence check --pre prints the command`,
      )
  }
  return warnings
}

/** Whether LINSTOR has prepared a live migration, or that is unknown. */
export const mayMigrate = (shown: ShownResource | undefined): boolean =>
  shown?.connections.some(({ allowTwoPrimaries }) => allowTwoPrimaries !== false) ?? true
