/** A simulated state directory. It can fill up, slow down or die, and a power loss drops writes in flight. */
import type { Durable } from '../../../consensus/protocol/state.ts'
import type { Random } from '../schedule/random.ts'
import type { Timeline } from './timeline.ts'

interface Write {
  readonly durable: Durable
  /** Called with whether it is on disk. */
  readonly done: (isWritten: boolean) => void
}

export interface SimDisk {
  /** What a read after a power loss gives: the last write that was fsynced. A torn one after it is recognised by its checksum. */
  synced: Durable | undefined
  /** The write in flight, which may survive a process crash. */
  inFlight: Durable | undefined
  /** The newest queued write, which replaces earlier ones. */
  waiting: Write | undefined
  how: 'good' | 'slow' | 'full'
  /** About how long a slow save takes; undefined: less than a second. */
  saveMs?: number | undefined
  /** Completes the write in flight. */
  complete?: () => void
}

const SLOWEST_GOOD_SAVE_MS = 8

export const createDisk = (): SimDisk => ({ synced: undefined, inFlight: undefined, waiting: undefined, how: 'good' })

export function saveTakesMs({ how, saveMs }: SimDisk, random: Random): number {
  if (how !== 'slow') return random.between(0.5, SLOWEST_GOOD_SAVE_MS)
  return saveMs === undefined ? random.between(20, 900) : random.between(0.8 * saveMs, saveMs)
}

/** One at a time, as the shipped store writes (src/lib/disk/durable-store.ts). */
export function writeDisk(disk: SimDisk, write: Write, timeline: Timeline, random: Random): void {
  if (disk.inFlight !== undefined) {
    disk.waiting = write
    return
  }
  if (disk.how === 'full') {
    timeline.in(random.between(0.2, 2), () => write.done(false))
    return
  }
  disk.inFlight = write.durable
  let isDone = false
  disk.complete = () => {
    // The agent may have crashed meanwhile.
    if (isDone || disk.inFlight !== write.durable) return
    isDone = true
    disk.inFlight = undefined
    const next = disk.waiting
    disk.waiting = undefined
    if (next !== undefined) writeDisk(disk, next, timeline, random)
    write.done(true)
  }
  timeline.in(saveTakesMs(disk, random), disk.complete)
}

/** A disk that is good again also completes the slow write that it has in flight. */
export function repairDisk(disk: SimDisk, timeline: Timeline): void {
  if (disk.how !== 'good' && disk.inFlight && disk.complete) timeline.in(SLOWEST_GOOD_SAVE_MS, disk.complete)
  disk.how = 'good'
}

export function afterProcessCrash(disk: SimDisk, random: Random): void {
  if (disk.inFlight && random.chance(0.5)) disk.synced = disk.inFlight
  afterPowerLoss(disk)
}

export function afterPowerLoss(disk: SimDisk): void {
  disk.inFlight = undefined
  disk.waiting = undefined
}
