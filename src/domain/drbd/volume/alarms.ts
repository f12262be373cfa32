/** Storage states that an operator must know about at once (docs/protocol/freeze-mode.md). Pure. */
import { isDiskless, isDisklessPeer, isSkippedPeer, type Resource } from '../model.ts'
import { MAX_KEPT_MARKS_MS } from '../times.ts'
import { isRefusedForGood, type Refusals } from './refusals.ts'
import type { SavedVolume } from './saved-volume.ts'
import { isStuckForGood, type Stalls } from './stalls.ts'
import { repairAdvice } from './suspicion.ts'

export interface Alarm {
  /**
   * - `path-cut`: the writer is frozen because it lost a live peer, which is not fenced for that.
   * - `replica-skipped`: a replica is suspect.
   * - `replicas-differ`, `resync-stuck`: see differing.ts and stalls.ts.
   * - `connection-refused`: see refusals.ts, and `unreadyReplicas` in ../plan/hold.ts.
   */
  readonly kind: 'path-cut' | 'replica-skipped' | 'replicas-differ' | 'resync-stuck' | 'connection-refused'
  readonly resource: string
  readonly peer: string
  readonly text: string
}

export interface AlarmFacts {
  /** Unfenced nodes that were heard a moment ago. */
  readonly living: ReadonlySet<string>
  readonly self: string
  /** Agents may order copies. */
  readonly mayRepair: boolean
  /** The cluster's format cannot carry an accusation. */
  readonly hasOldFormat?: boolean
  readonly nowMs: number
}

interface AlarmedVolume {
  readonly resource: Resource
  readonly saved: Omit<SavedVolume, 'touched' | 'unlocked' | 'stated'>
  /** The peers whose replica any agent suspects. */
  readonly suspects?: ReadonlyMap<string, unknown>
  readonly unready?: ReadonlySet<string>
  readonly stalls?: Stalls
  readonly refusals?: Refusals
}

const RUNBOOK = 'docs/runbook.md#roomfencereplicaskipped'

export function alarmsOf({ resource, saved, suspects, unready, stalls, refusals }: AlarmedVolume, facts: AlarmFacts): readonly Alarm[] {
  const { name, suspended } = resource
  const isWriter = resource.role === 'Primary'
  const alarms: Alarm[] = []
  const raise = (kind: Alarm['kind'], peer: string, text: string): void => void alarms.push({ kind, resource: name, peer, text })
  const advice = (node: string): string => {
    if (facts.hasOldFormat === true)
      return `keep the volume unused on ${node}. Its repair needs a newer format, so finish the upgrade and run roomfence raise-format (docs/upgrade.md#from-010)`
    return facts.mayRepair ? repairAdvice(node) : `repairs are turned off or suspended (${RUNBOOK})`
  }
  const accused = new Set(saved.accused?.keys())
  for (const connection of resource.connections) {
    const { peer, connectionState } = connection
    // DRBD ends the freeze for a replica that it has outdated, but the writer may have no other to read.
    const isFrozen = suspended.fencing || suspended.noData || saved.frozen?.peers.includes(peer) === true
    // A diskless node closes a connection itself if that replica may be stale.
    const isRefused = (connectionState === 'StandAlone' && isDiskless(resource)) || refusals?.has(peer) === true
    if (unready?.has(peer) === true && facts.living.has(peer))
      raise(
        'connection-refused',
        peer,
        `the writer of ${name} is frozen, and cannot resume from the replica on ${peer} until that has met another replica: bring that one back, or reset the writer if it is gone for good (docs/drbd-repairs.md#a-refused-connection)`,
      )
    else if (isWriter && isFrozen && !isRefused && connectionState !== 'Connected' && !isDisklessPeer(connection) && facts.living.has(peer))
      raise(
        'path-cut',
        peer,
        `the writer of ${name} is frozen: DRBD has no connection to ${peer}, which is alive. Repair the storage network between them, and it resumes. If that network works, DRBD may be refusing the replica (docs/drbd-repairs.md#a-refused-connection)`,
      )
    if (saved.keptMarks?.has(peer) === true && facts.nowMs - (stalls?.get(peer)?.sinceMs ?? Infinity) >= MAX_KEPT_MARKS_MS)
      raise(
        'replicas-differ',
        peer,
        `the blocks of ${name} that DRBD marked for ${peer}, as after a blackout, are still not copied: move its workload if it runs on ${peer}, and check that repairs are on, all nodes of the volume are connected and have an agent, and no other resync or migration is stuck (docs/protocol/suspect-replicas.md#kept-marks)`,
      )
    if (isWriter && isSkippedPeer(connection)) accused.add(peer)
    if (isRefusedForGood(refusals?.get(peer), facts.nowMs))
      raise(
        'connection-refused',
        peer,
        `DRBD has closed the connection of ${name} to ${peer}, and it stays down: find the cause in the kernel's log (docs/drbd-repairs.md#a-refused-connection)`,
      )
    if (connectionState === 'Connected' && isStuckForGood(stalls?.get(peer), facts.nowMs))
      raise(
        'resync-stuck',
        peer,
        isDiskless(resource)
          ? `DRBD does not use the replica of ${name} on ${peer} here, because this node has an older data generation: make sure that its other replicas are repaired and have an agent, or reset this node like a writer (docs/drbd-repairs.md#a-refused-connection)`
          : `the replicas of ${name} here and on ${peer} are not in sync, and no resync makes progress: stop or move its workload, so that the agent can reconnect them (${RUNBOOK})`,
      )
  }
  for (const peer of accused)
    raise(
      'replica-skipped',
      peer,
      `the replica of ${name} on ${peer} is suspect, because DRBD may have left writes off it: ${advice(peer)}`,
    )
  for (const peer of saved.differing ?? [])
    raise(
      'replicas-differ',
      peer,
      `the replicas of ${name} here and on ${peer} differ, and nothing shows which is right: choose the one to keep (${RUNBOOK})`,
    )
  if (!saved.suspicion) return alarms
  const others = resource.connections.filter((one) => !isDisklessPeer(one))
  const next = others.every(({ peer }) => suspects?.has(peer))
    ? `every replica is suspect, so an operator must choose the one to keep (${RUNBOOK})`
    : advice('this node')
  raise('replica-skipped', facts.self, `this node's replica of ${name} is suspect, because DRBD may have left writes off it: ${next}`)
  return alarms
}
