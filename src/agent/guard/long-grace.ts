/** Whether this node should outlast a long network outage, although it has open volumes (docs/protocol/containment.md, "Open volumes"). */
import type { Configuration } from '../../config/schema.ts'
import type { NodeId } from '../../protocol/ids.ts'
import { LONG_GRACE_MS } from '../../protocol/self-reset.ts'
import type { State } from '../../protocol/state.ts'
import { isFreezing } from '../../storage/drbd/freeze-mode.ts'
import type { Drbd, KnownDrbd } from '../../storage/drbd/drbdsetup.ts'
import { isDisklessPeer } from '../../storage/drbd/model.ts'

/**
 * Whether each volume that is written here freezes when it loses a replica. That depends only on settings, so an outage does not change it.
 * Fenced peers are left out, because the agent has lifted the freeze towards them.
 */
export function doWritersFreeze({ resources, shown, usermodeHelper }: KnownDrbd, isFenced: (peer: string) => boolean): boolean {
  const written = resources.filter(({ role }) => role === 'Primary')
  return (
    usermodeHelper?.trim() === 'disabled' &&
    written.length > 0 &&
    written.every(({ name, connections }) => {
      const options = shown.find((one) => one.name === name)
      return connections.every((connection) => isFenced(connection.peer) || isDisklessPeer(connection) || isFreezing(options, connection))
    })
  )
}

export interface LongGraceOptions {
  readonly configuration: { readonly containment: Pick<Configuration['containment'], 'unmountGraceMs'> }
  readonly drbd: Pick<Drbd, 'snapshot'>
  readonly state: () => State
  readonly nowMs: () => number
  readonly areVmsOnDrbd: () => boolean
  /** Without this right, a node's VMs wait for the proof of its other pods. Undefined if no API server answers. */
  readonly mayReleaseVolumes: () => Promise<boolean | undefined>
}

const JUDGE_EVERY_MS = 1_000
const ASK_EVERY_MS = 300_000
const ASK_AGAIN_MS = 10_000

/** @returns the function to call at every tick, which gives the longer period if the node wants one. */
export function watchLongGrace(options: LongGraceOptions): () => number | undefined {
  const { configuration, drbd, state, nowMs } = options
  let [judgeAtMs, askAtMs] = [-Infinity, -Infinity]
  let [doFreeze, mayRelease] = [false, false]
  const ask = async (): Promise<void> => {
    askAtMs = Infinity
    const answer = await options.mayReleaseVolumes()
    mayRelease = answer ?? mayRelease
    askAtMs = nowMs() + (answer === undefined ? ASK_AGAIN_MS : ASK_EVERY_MS)
  }
  return () => {
    if (configuration.containment.unmountGraceMs !== undefined || !options.areVmsOnDrbd()) return undefined
    if (nowMs() >= askAtMs) void ask()
    const snapshot = nowMs() >= judgeAtMs ? drbd.snapshot() : undefined
    // A failed reading changes nothing, because it may be the first sign of the outage.
    if (snapshot && snapshot.kind !== 'unknown') {
      judgeAtMs = nowMs() + JUDGE_EVERY_MS
      doFreeze = snapshot.kind === 'known' && doWritersFreeze(snapshot, (peer) => state().epoch.fences.has(peer as NodeId))
    }
    return doFreeze && mayRelease ? LONG_GRACE_MS : undefined
  }
}
