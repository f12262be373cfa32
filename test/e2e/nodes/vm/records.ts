/** Judges the scenarios by the records on the shared disks (see guest.s). It trusts no agent, node or API server. */
import { closeSync, openSync, readSync } from 'node:fs'
import { SECTOR_BYTES, type SharedDisk, type VmName } from './disks.ts'

/** One run of QEMU. Times are monotonic and say when a record appeared on the disk. */
export interface GuestRun {
  readonly vm: VmName
  readonly node: string
  readonly firstMs: number
  lastMs: number
  maxGapMs: number
}

export interface Records {
  /** Reads the records that were appended since the last call. */
  readonly poll: (nowMs: number) => void
  readonly runs: () => readonly GuestRun[]
  /** Signs of two writers or of lost writes since the last call. */
  readonly takeDamage: () => readonly string[]
  readonly close: () => void
}

const nodeOf = (uuid: string): string => uuid.slice(0, 2)

export function openRecords({ vm, file, offsetBytes }: SharedDisk): Records {
  const descriptor = openSync(file, 'r')
  const writers: (string | undefined)[] = []
  const runs = new Map<string, GuestRun>()
  const damage: string[] = []
  const writerOf = (number: number): string | undefined => {
    const record = Buffer.alloc(18)
    readSync(descriptor, record, 0, record.length, offsetBytes + number * SECTOR_BYTES)
    return record.readUInt16LE() === number ? record.toString('hex', 2) : undefined
  }
  return {
    poll: (nowMs) => {
      for (let uuid = writerOf(writers.length + 1); uuid !== undefined; uuid = writerOf(writers.length + 1)) {
        if (runs.has(uuid) && uuid !== writers.at(-1)) damage.push(`${vm}: ${nodeOf(uuid)} wrote again after another copy had started`)
        const run = runs.get(uuid) ?? { vm, node: nodeOf(uuid), firstMs: nowMs, lastMs: nowMs, maxGapMs: 0 }
        run.maxGapMs = Math.max(run.maxGapMs, nowMs - run.lastMs)
        run.lastMs = nowMs
        runs.set(uuid, run)
        writers.push(uuid)
      }
    },
    runs: () => [...runs.values()],
    takeDamage: () => {
      for (const [index, before] of writers.entries()) {
        const now = writerOf(index + 1)
        if (now !== before) damage.push(`${vm}: record ${index + 1} ${now === undefined ? 'is lost' : `was overwritten by ${nodeOf(now)}`}`)
        writers[index] = now
      }
      return damage.splice(0)
    },
    close: () => closeSync(descriptor),
  }
}
