/** This node's volumes for the status page and the metrics. Pure. */
import type { StorageNote } from '../../../consensus/wire/statements.ts'
import type { Alarm } from '../alarms.ts'
import type { DrbdSnapshot } from '../drbdsetup.ts'
import type { FreezeJudgement } from '../freeze-mode.ts'
import type { ReplicaMemory } from '../memory.ts'
import { isConnectedUpToDate, isDiskless, isDisklessPeer, type Resource } from '../model.ts'
import type { CatchUp } from '../replicas/in-sync.ts'
import type { StorageCut } from '../replicas/storage-cut.ts'
import type { KeptReplicas } from '../replicas/stored-replicas.ts'
import { lacksWrites, skippedBy } from '../skipped.ts'
import type { DrbdHostFacts } from './host.ts'

export interface VolumeStatus {
  readonly resource: string
  readonly role: string
  readonly isFrozen: boolean
  readonly hasFreezeMode: boolean
  /** Why it has no freeze mode. */
  readonly reasons: readonly string[]
  readonly warnings: readonly string[]
  /** Peers that have not confirmed that this replica has all their writes. It could not take over from them. */
  readonly unconfirmedBy: readonly string[]
  /** Connected peers that have all writes of this replica. */
  readonly currentPeers?: readonly string[]
  /** This node has no disk of its own with all writes. */
  readonly lacksCurrentDisk?: boolean
  /** DRBD skipped a peer's replica, so this one has writes that the peer lacks. */
  readonly hasSkippedPeer?: boolean
  /** What roomfence waits for, if it does. */
  readonly waitsFor: string | null
}

export interface StorageStatus extends DrbdHostFacts {
  /** Why the DRBD state is unknown. Null if it is known, or if the module is not loaded. */
  readonly problem: string | null
  readonly volumes: readonly VolumeStatus[]
  /** What this node's vote would wait for. Absent while the DRBD state is unknown. */
  readonly voteWaitsFor?: CatchUp
  /** What needs an operator now. */
  readonly alarms: readonly Alarm[]
  /** Set while a cut of the storage network freezes writers anywhere in the cluster. */
  readonly cut?: StorageCut | undefined
}

const DRY_RUN_WARNING = 'dry run: roomfence will not thaw it, so it stays frozen for as long as a peer is lost'

export function storageStatus(
  snapshot: DrbdSnapshot,
  judgements: readonly FreezeJudgement[],
  notes: readonly StorageNote[],
  alarms: readonly Alarm[],
  { memory, frozen }: Pick<KeptReplicas, 'memory' | 'frozen'>,
  isDryRun: boolean,
): StorageStatus {
  if (snapshot.kind !== 'known') return { problem: snapshot.kind === 'unknown' ? snapshot.reason : null, volumes: [], alarms }
  const judged = new Map(judgements.map((one) => [one.resource, one]))
  const noted = new Map(notes.map(({ resource, text }) => [resource, text]))
  return {
    alarms,
    problem: snapshot.problems.length === 0 ? null : snapshot.problems.join('; '),
    volumes: snapshot.resources.map((resource) => {
      const { name, role, suspended, connections } = resource
      const judgement = judged.get(name)
      return {
        resource: name,
        role,
        isFrozen: suspended.fencing || suspended.quorum || suspended.noData || frozen.has(name),
        hasFreezeMode: judgement?.isOn === true,
        reasons: judgement?.reasons ?? [],
        warnings: [...(judgement?.warnings ?? []), ...(judgement?.isOn === true && isDryRun ? [DRY_RUN_WARNING] : [])],
        unconfirmedBy: role === 'Primary' || isDiskless(resource) ? [] : unconfirmed(resource, memory.get(name)),
        currentPeers: connections
          .filter(isConnectedUpToDate)
          .map(({ peer }) => peer)
          .filter((peer) => memory.get(name)?.get(peer)?.gap !== 'peer'),
        lacksCurrentDisk: resource.volumes.some(({ diskState }) => diskState !== 'UpToDate') || skippedBy(memory.get(name)).length > 0,
        hasSkippedPeer: [...(memory.get(name)?.values() ?? [])].some(({ gap }) => gap === 'peer'),
        waitsFor: noted.get(name) ?? null,
      }
    }),
  }
}

/** Includes replicas that have never been connected, about which nothing is remembered. */
const unconfirmed = ({ connections }: Resource, peers: ReplicaMemory = new Map()): readonly string[] => [
  ...[...peers]
    .filter(([, known]) => lacksWrites(known) || (known.lostAtMs === undefined && known.confirmation !== 'confirmed'))
    .map(([peer]) => peer),
  ...connections.filter((connection) => !peers.has(connection.peer) && !isDisklessPeer(connection)).map(({ peer }) => peer),
]
