/**
 * Judges the scenarios by the records on the disks below DRBD. A guest writes one record at a time, so a record was acknowledged if the
 * next one of the same run appears on any replica. The last record of a run may be on one replica only, and may be overwritten.
 */
import { closeSync, mkdirSync, openSync, readSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SECTOR_BYTES, type SharedDisk } from '../vm/disks.ts'
import type { GuestRun, Records } from '../vm/records.ts'

const POOL_BYTES = 256 * 1024 ** 2
/** Each volume is the only logical volume of its own pool, so it starts at LVM's first extent. */
const FIRST_EXTENT_BYTES = 1024 ** 2

/** The empty disks of one node, and where the guests' sectors will be on them. */
export function makeBackingDisks(directory: string, images: readonly SharedDisk[]): readonly SharedDisk[] {
  mkdirSync(directory, { recursive: true })
  return images.map(({ vm, offsetBytes }) => {
    const file = join(directory, `pool-${vm}`)
    writeFileSync(file, '')
    truncateSync(file, POOL_BYTES)
    return { vm, file, offsetBytes: FIRST_EXTENT_BYTES + offsetBytes }
  })
}

const nodeOf = (uuid: string): string => uuid.slice(0, 2)

export interface ReplicaRecords extends Records {
  /** Judges a rebuilt replica in place of a lost one, if that is among the disks. */
  readonly replace: (lost: SharedDisk, rebuilt: SharedDisk) => void
}

export function openReplicaRecords(disks: readonly SharedDisk[]): ReplicaRecords {
  const replicas = disks.map((disk) => ({ ...disk, descriptor: openSync(disk.file, 'r'), count: 0 }))
  const seen = new Set<string>()
  const acknowledged = new Map<number, string>()
  const runs = new Map<string, GuestRun>()
  const damage: string[] = []
  const writerOf = ({ descriptor, offsetBytes }: (typeof replicas)[number], number: number): string | undefined => {
    const record = Buffer.alloc(18)
    readSync(descriptor, record, 0, record.length, offsetBytes + number * SECTOR_BYTES)
    return record.readUInt16LE() === number ? record.toString('hex', 2) : undefined
  }
  const note = ({ vm }: SharedDisk, number: number, uuid: string, nowMs: number): void => {
    // A resync shows old records again.
    if (seen.has(`${number} ${uuid}`)) return
    seen.add(`${number} ${uuid}`)
    if (runs.has(uuid) && uuid !== [...runs.keys()].at(-1)) damage.push(`${vm}: ${nodeOf(uuid)} wrote again after another copy had started`)
    if (seen.has(`${number - 1} ${uuid}`)) {
      const other = acknowledged.get(number - 1)
      if (other !== undefined) damage.push(`${vm}: record ${number - 1} was acknowledged to ${nodeOf(other)} and to ${nodeOf(uuid)}`)
      acknowledged.set(number - 1, uuid)
    }
    const run = runs.get(uuid) ?? { vm, node: nodeOf(uuid), firstMs: nowMs, lastMs: nowMs, maxGapMs: 0 }
    run.maxGapMs = Math.max(run.maxGapMs, nowMs - run.lastMs)
    run.lastMs = nowMs
    runs.set(uuid, run)
  }
  return {
    poll: (nowMs) => {
      for (const replica of replicas)
        for (let uuid = writerOf(replica, replica.count + 1); uuid !== undefined; uuid = writerOf(replica, replica.count + 1))
          note(replica, ++replica.count, uuid, nowMs)
    },
    replace: (lost, { file }) => {
      for (const replica of replicas.filter((one) => one.file === lost.file)) {
        closeSync(replica.descriptor)
        Object.assign(replica, { file, descriptor: openSync(file, 'r') })
      }
    },
    runs: () => [...runs.values()],
    /** Call it when the replicas are in sync. */
    takeDamage: () => {
      for (const replica of replicas) {
        const lost = [...acknowledged].filter(([number, uuid]) => writerOf(replica, number) !== uuid).map(([number]) => number)
        if (lost.length > 0) damage.push(`${replica.file} lacks ${lost.length} of ${acknowledged.size} records, from number ${lost[0]}`)
      }
      return damage.splice(0)
    },
    close: () => {
      for (const { descriptor } of replicas) closeSync(descriptor)
    },
  }
}
