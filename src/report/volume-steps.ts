/** A volume's replicas, and what to do about them. A step that discards data leaves the node to the operator, and says what each choice loses. Pure. */
import type { Advice } from '../lib/problem.ts'

export interface Progress {
  readonly leftKib: number
  /** Absent while the resync is paused, or has only just begun. */
  readonly kibPerSecond?: number
}

/**
 * - `current`: it has every acknowledged write.
 * - `unproven`: DRBD calls it UpToDate, but a node that it does not reach may have later writes.
 * - `suspect`: it may lack writes that DRBD does not know of.
 * - `behind`: DRBD knows that it lacks writes, and no resync runs.
 * - `unknown`: its node does not report.
 */
export type ReplicaVerdict = 'current' | 'resyncing' | 'unproven' | 'suspect' | 'behind' | 'failed' | 'unknown' | 'diskless'

export interface Replica {
  readonly node: string
  /** Empty if the node is no member. */
  readonly room: string
  readonly verdict: ReplicaVerdict
  readonly isFenced: boolean
  readonly isWriter: boolean
  readonly isFrozen: boolean
  /** The configured peers to which it has no connection. */
  readonly lostPeers: readonly string[]
  readonly resync?: Progress
}

const listed = (replicas: readonly Replica[]): string => replicas.map(({ node }) => node).join(', ')

const drbdStatus = (resource: string, { node }: Replica): string => `ROOMFENCE_NODE=${node} kubectl roomfence drbdadm status ${resource}`

/** No replica is known to have every write, so an operator must choose, or bring back the nodes that may know. */
function choice(resource: string, disks: readonly Replica[]): Advice {
  const candidates = disks.filter(({ verdict, isFenced }) => !isFenced && (verdict === 'unproven' || verdict === 'suspect'))
  const away = disks.filter(({ verdict, isFenced }) => isFenced || verdict === 'unknown')
  const reason = 'no replica that reports is known to have every write'
  if (candidates.length === 0)
    return away.length > 0
      ? { reason, next: `bring back ${listed(away)}. If that is impossible: docs/drbd-repairs.md, "No current replica is left"` }
      : { reason, next: 'docs/drbd-repairs.md, "No current replica is left"' }
  const losses = candidates.map((one) => {
    const others = disks.filter((other) => other !== one)
    return `${one.node} loses ${others.length > 0 ? `the writes that only ${listed(others)} has` : 'the writes that it missed'}`
  })
  return {
    reason,
    next:
      `${away.length > 0 ? `bring back ${listed(away)}, which loses nothing. If that is impossible, choose` : 'choose'} the replica to keep ` +
      `(${losses.join('; ')}): ROOMFENCE_NODE=NODE kubectl roomfence use-replica --resource ${resource} --by NAME`,
  }
}

/** The most urgent problem only. Undefined for a healthy volume, and for one without a DRBD report. */
export function stepFor(resource: string, replicas: readonly Replica[]): Advice | undefined {
  const disks = replicas.filter(({ verdict }) => verdict !== 'diskless')
  const having = (...verdicts: readonly ReplicaVerdict[]) => disks.filter(({ verdict }) => verdicts.includes(verdict))
  if (replicas.length === 0) return undefined
  const frozen = replicas.filter(({ isFrozen }) => isFrozen)
  const away = having('unknown').filter(({ room }) => room !== '')
  // Until the fence, nothing can be said about a silent node's writes, and use-replica would be premature.
  const silent = away.filter(({ isFenced }) => !isFenced)
  if (silent.length > 0)
    return { reason: `${listed(silent)} does not report, and is not fenced`, next: 'roomfence status says whether to wait' }
  const reporting = disks.filter(({ verdict, isFenced }) => verdict !== 'unknown' && !isFenced)
  // A diskless writer that still writes may have closed a connection on purpose.
  const cut = [...reporting, ...frozen.filter(({ isFenced }) => !isFenced)].find(({ lostPeers }) =>
    reporting.some(({ node }) => lostPeers.includes(node)),
  )
  if (cut)
    return {
      reason: `${cut.node} has no DRBD connection to ${cut.lostPeers.join(', ')}`,
      next: `${drbdStatus(resource, cut)}. For Connecting, repair the storage network. For StandAlone: docs/drbd-repairs.md, "A refused connection"`,
    }
  if (having('current').length === 0) return choice(resource, disks)
  if (frozen.length > 0) return { reason: `its writer on ${listed(frozen)} is frozen`, next: 'roomfence status says what it waits for' }
  const fenced = disks.filter(({ isFenced }) => isFenced)
  if (fenced.length > 0)
    return {
      reason: `the replica on ${listed(fenced)} gets no writes while it is fenced`,
      next: 'bring it back; roomfence status then prints the command',
    }
  const [failed] = having('failed')
  if (failed) return { reason: `the disk on ${failed.node} has failed`, next: 'docs/drbd-repairs.md, "A failed disk"' }
  const [target] = having('resyncing')
  if (target) {
    const keep = `keep ${listed(having('current'))} running`
    return {
      reason: `${listed(having('resyncing'))} is resyncing`,
      next: target.resync?.kibPerSecond ? `wait, and ${keep}` : `${keep}. If no resync makes progress: ${drbdStatus(resource, target)}`,
    }
  }
  if (having('suspect').length > 0)
    return {
      reason: `the replica on ${listed(having('suspect'))} may lack writes`,
      next: 'wait for the agents to repair it. If no resync begins: docs/drbd-repairs.md, "A suspect replica"',
    }
  const [behind] = having('behind', 'unproven')
  if (behind) return { reason: `the replica on ${behind.node} is not current`, next: `if that lasts: ${drbdStatus(resource, behind)}` }
  const rooms = new Set(disks.map(({ room }) => room).filter((room) => room !== ''))
  return rooms.size < 2
    ? { reason: 'all its replicas are in one room', next: 'roomfence piraeus prints the commands that add one' }
    : undefined
}
