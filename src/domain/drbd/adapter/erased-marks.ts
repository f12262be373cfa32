/**
 * Recognizes in the events of one volume that DRBD will end its resync without some blocks. Pure.
 *
 * DRBD 9.3.3 can take an Inconsistent disk for a copy of the third replica, because both have the same data generation. It erases the marks
 * of the missing blocks, and copies only what the third replica lacks.
 */
import { type Event, isTarget } from './events2.ts'

interface Source {
  disk: string
  replication: string
  markedKib: number
  receivedKib: number
  /** `erased`: its marks no longer show what the disk lacks. `used`: a resync has run with such marks. */
  marks: 'intact' | 'erased' | 'used'
  /** A Primary has connected since the last statistics. DRBD then repeats the handshake, even during a resync. */
  hasNewWriter: boolean
  /** What an older replica has overwritten. DRBD marks that for this source, but only the next handshake shows those marks. */
  overwritten?: { kib: number; markedKib?: number } | undefined
}

const UNSEEN: Source = { disk: 'DUnknown', replication: 'Off', markedKib: 0, receivedKib: 0, marks: 'intact', hasNewWriter: false }

const INTACT = { marks: 'intact', overwritten: undefined } as const

/** If such a source replaces the marks, it can provide those of the blocks that it lacks itself. */
const isIncompleteInHandshake = ({ disk, replication }: Source): boolean => disk === 'Inconsistent' && replication === 'WFBitMapT'

const isOlder = ({ disk }: Source): boolean => disk === 'Outdated' || disk === 'Consistent'

/** The VM's writes clear marks too, and so does a resync of unallocated blocks. A wrong guess costs a full copy. */
function isErased(before: Source, now: Source): boolean {
  if (now.markedKib >= before.markedKib / 2) return false
  const isReceived = now.receivedKib - before.receivedKib >= 0.9 * (before.markedKib - now.markedKib)
  return !isTarget(before.replication) || (before.hasNewWriter && !isReceived)
}

export class ErasedMarks {
  /** By node ID. */
  readonly #sources = new Map<number, Source>()
  /** `new`: no resync has begun on this disk, so its source may know better what it lacks, as with a thin disk. */
  #resync: 'new' | 'unfinished' | 'finished' = 'finished'

  onInconsistentDisk(): void {
    this.#resync = 'new'
    for (const source of this.#sources.values()) if (!isIncompleteInHandshake(source) && !source.overwritten) source.marks = 'intact'
  }

  onUpToDateDisk(): void {
    for (const source of this.#sources.values()) source.overwritten = undefined
  }

  onNewWriter(): void {
    for (const source of this.#sources.values()) source.hasNewWriter = true
  }

  /** @returns whether only resyncs with erased marks are left. */
  onPeerDevice(peerNodeId: number, fields: Event['fields'], sizeKib: number): boolean {
    const before = this.#sources.get(peerNodeId) ?? UNSEEN
    // An event has no statistics if they are unchanged.
    const now: Source = {
      disk: fields.get('peer-disk') ?? before.disk,
      replication: fields.get('replication') ?? before.replication,
      markedKib: Number(fields.get('out-of-sync') ?? before.markedKib),
      receivedKib: Number(fields.get('received') ?? before.receivedKib),
      marks: before.marks,
      hasNewWriter: before.hasNewWriter && !fields.has('out-of-sync'),
      overwritten: fields.get('replication') === 'Off' ? undefined : before.overwritten,
    }
    this.#sources.set(peerNodeId, now)
    // An earlier process may have seen the resync begin.
    if (this.#resync === 'new' && now.markedKib > 0 && now.markedKib < sizeKib && now.replication === 'Off') this.#resync = 'unfinished'
    const isNeeded = this.#resync === 'unfinished' || isIncompleteInHandshake(now)
    if (now.markedKib >= sizeKib) Object.assign(now, INTACT)
    else if (isNeeded && now.marks === 'intact' && isErased(before, now)) now.marks = 'erased'
    const hasBegun = isTarget(now.replication) && (this.#resync === 'new' || !isTarget(before.replication))
    if (hasBegun && now.markedKib > 0) this.#resync = 'unfinished'
    this.#followOverwrites(before, now)
    if (now.marks === 'erased' && now.replication === 'SyncTarget') now.marks = 'used'
    const all = [...this.#sources.values()]
    const hasEnded = before.replication === 'SyncTarget' && now.replication === 'Established' && now.markedKib === 0
    // The end of one resync can clear the marks for the other source.
    const isSpoiled = all.some(({ marks, replication }) => marks === 'used' && replication === 'Established')
    // A current source is Consistent too, once it has lost its Primary.
    const isUndone = isOlder(now) && all.some(({ marks, overwritten }) => overwritten && (marks === 'erased' || now.disk === 'Outdated'))
    if (hasEnded && !isSpoiled && !isUndone) this.#finish()
    const isCutShort = all.some(({ marks }) => marks === 'used') && !all.some((one) => one.marks === 'intact' && isTarget(one.replication))
    if (isCutShort) this.#finish()
    return isCutShort
  }

  #followOverwrites(before: Source, now: Source): void {
    if (now.overwritten && now.replication === 'WFBitMapT') now.overwritten.markedKib ??= now.markedKib
    const isOverwriting = isOlder(now) && [before, now].some(({ replication }) => isTarget(replication))
    for (const source of this.#sources.values()) {
      if (isOverwriting && source.disk === 'UpToDate' && source.replication === 'Established') source.overwritten ??= { kib: 0 }
      const { overwritten } = source
      if (overwritten === undefined) continue
      if (isOverwriting && isTarget(before.replication)) overwritten.kib += now.receivedKib - before.receivedKib
      if ((overwritten.markedKib ?? Infinity) < overwritten.kib / 2 && source.marks === 'intact') source.marks = 'erased'
    }
  }

  #finish(): void {
    this.#resync = 'finished'
    for (const source of this.#sources.values()) Object.assign(source, INTACT)
  }
}
