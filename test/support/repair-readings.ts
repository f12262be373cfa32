/** Readings of one volume for the rules about suspect replicas. a1 and b1 have replicas, and a2 is the diskless writer. */
import type { StorageEntry } from '../../src/consensus/wire/storage-report.ts'
import type { Connection, PeerVolume, Resource } from '../../src/domain/drbd/model.ts'
import type { AccusationReading } from '../../src/domain/drbd/volume/accusations.ts'
import { storageEntry } from './storage-entry.ts'

export type End = Partial<Omit<Connection, 'volumes'> & PeerVolume>

export const AWAY: End = { connectionState: 'Connecting', peerRole: 'Unknown', replicationState: 'Off', peerDiskState: 'DUnknown' }
export const WRITER: End = { peerRole: 'Primary', peerDiskState: 'Diskless', isPeerClient: true }

const NODES = ['a1', 'b1', 'a2', 'b2']

function connectionOf(peer: string, end: End): Connection {
  const {
    replicationState = 'Established',
    peerDiskState = 'UpToDate',
    isPeerClient = false,
    resyncSuspended = 'no',
    outOfSyncKib = 0,
    ...rest
  } = end
  const volumes = [{ volume: 0, replicationState, peerDiskState, isPeerClient, resyncSuspended, outOfSyncKib }]
  return {
    peer,
    peerNodeId: NODES.indexOf(peer),
    connectionState: 'Connected',
    peerRole: 'Secondary',
    losses: 0,
    resyncs: 0,
    volumes,
    ...rest,
  }
}

type Own = Partial<Resource> & { readonly disk?: Resource['volumes'][number]['diskState']; readonly isFrozen?: boolean }

/** A disk that is `Diskless` is that of a client. */
export function volumeWith(ends: Readonly<Record<string, End>>, { disk = 'UpToDate', isFrozen = false, ...own }: Own = {}): Resource {
  return {
    name: 'pvc-1',
    role: 'Secondary',
    suspended: { user: false, noData: false, fencing: isFrozen, quorum: false },
    forceIoFailures: false,
    resyncs: 0,
    volumes: [{ volume: 0, minor: 1000, diskState: disk, isClient: disk === 'Diskless', hasQuorum: true }],
    connections: Object.entries(ends).map(([peer, end]) => connectionOf(peer, end)),
    ...own,
  }
}

/** What each peer reports about `self`. A peer that is not named is silent. */
export type Said = Readonly<Record<string, Partial<StorageEntry>>>

const reportsOn = (self: string, said: Said) => (peer: string) => said[peer] && [storageEntry(self, { repair: {}, ...said[peer] })]

export function repairReading(
  self: string,
  resource: Resource,
  { said = {}, ...change }: Partial<AccusationReading> & { readonly said?: Said } = {},
): AccusationReading {
  const nowMs = change.nowMs ?? 0
  return {
    self,
    resource,
    previous: resource,
    isSuspect: false,
    reportOf: (peer) => {
      const ends = reportsOn(self, said)(peer)
      return ends && { ends, receivedAtMs: nowMs }
    },
    isFenced: () => false,
    isTakenOver: () => false,
    isChosenOver: () => false,
    isRemembered: () => true,
    isJustDemoted: false,
    wasLost: () => false,
    wasWriter: () => false,
    incarnationOf: () => 'first',
    nowMs,
    ...change,
  }
}
