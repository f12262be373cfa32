/** The events of b1, whose volume has 4096 KiB. The other replicas are a1 and b2, and a2 is the diskless writer. */
import { expect, test } from 'vitest'
import { drbdFixture } from '../../../../test/support/survivor-views.ts'
import type { Resource } from '../model.ts'
import { parseEvent } from './events2.ts'
import { SignalDetector } from './signals.ts'

const signalsOf = (detector: SignalDetector) => detector.addTo({ name: 'v0b1', connections: [] } as unknown as Resource).signals

/** How often the signal is raised. */
function signalsIn(...lines: readonly string[]): number {
  const detector = new SignalDetector()
  const signals = lines.map((line) => {
    detector.apply(parseEvent(line))
    return signalsOf(detector)?.resyncCutShort
  })
  return new Set(signals.filter((signal) => signal !== undefined)).size
}

const from =
  (id: number) =>
  (replication: string, markedKib: number, receivedKib = 0) =>
    `change peer-device name:v0b1 peer-node-id:${id} volume:0 replication:${replication} received:${receivedKib} out-of-sync:${markedKib}`
const [a1, b2] = [from(0), from(3)]
const disk = (state: string) => `change device name:v0b1 volume:0 disk:${state} size:4096`
const WRITER_CONNECTS = 'change connection name:v0b1 peer-node-id:1 connection:Connected role:Primary'
const resyncing = [disk('Inconsistent'), a1('SyncTarget', 3000)]
const erasingHandshake = [a1('WFBitMapT', 0), a1('SyncTarget', 20)]

test.each([
  ['erased-as-source-connects', 1],
  ['erased-as-writer-connects', 1],
  ['erased-before-source-connects', 1],
  ['erased-beside-paused-source', 1],
  ['erased-by-incomplete-source', 1],
  ['target-returns-first', 1],
  ['source-returns-first', 0],
  ['first-source-finishes', 0],
  ['writer-connects-during-resync', 0],
  ['sources-take-turns', 0],
])('the recording %s of DRBD 9.3.3 raises %i signals', (name, count) => {
  expect(signalsIn(...drbdFixture(`${name}.events2`).trim().split('\n'))).toBe(count)
})

test.each([
  ['overwritten-and-erased', 1],
  ['overwritten-and-marked', 0],
  ['overwritten-to-the-end', 0],
])('the recording %s of DRBD 9.3.5 raises %i signals', (name, count) => {
  expect(signalsIn(...drbdFixture(`${name}.events2`).trim().split('\n'))).toBe(count)
})

test('the marks of blocks that an older replica has overwritten count as erased if a handshake shows less than half of them', () => {
  const resynced = [...resyncing, `${a1('Established', 0, 3000)} peer-disk:UpToDate`, `${b2('SyncTarget', 3000)} peer-disk:Outdated`]
  const after = (markedKib: number, sentKib: number) =>
    signalsIn(...resynced, a1('WFBitMapT', markedKib, 3000), b2('Established', 3000 - sentKib, sentKib), a1('SyncTarget', 400, 3000))
  expect([after(0, 32), after(4, 32), after(0, 3000), after(28, 32), after(0, 0)]).toEqual([1, 1, 1, 0, 0])
})

test('those marks also count as erased if the resync from the older replica has ended before that handshake, or during it', () => {
  const resynced = [...resyncing, `${a1('Established', 0, 3000)} peer-disk:UpToDate`, `${b2('SyncTarget', 3000)} peer-disk:Outdated`]
  const [handshake, end] = [a1('WFBitMapT', 0, 3000), [disk('Outdated'), b2('Established', 0, 3000)]]
  const after = (markedKib: number, ...lines: readonly string[]) =>
    signalsIn(...resynced, ...lines, disk('Inconsistent'), a1('SyncTarget', markedKib, 3000))
  expect([after(400, ...end, handshake), after(400, handshake, ...end), after(4096, handshake, ...end)]).toEqual([1, 1, 0])
  expect(after(400, ...end, disk('UpToDate'), handshake)).toBe(0)
})

test('a resync whose source has become Consistent overwrites nothing that an equal replica must send again', () => {
  const lostWriter = [...resyncing, `${b2('Established', 0)} peer-disk:UpToDate`, `${a1('SyncTarget', 2000, 1000)} peer-disk:Consistent`]
  expect(signalsIn(...lostWriter, a1('Established', 0, 3000), b2('WFBitMapT', 0), b2('SyncTarget', 20))).toBe(0)
})

test('marks count as erased even if the source provides more than were left, unless it marks every block', () => {
  const after = (markedKib: number) => signalsIn(...resyncing, a1('Off', 100), a1('WFBitMapT', 4), a1('SyncTarget', markedKib))
  expect([after(2000), after(4096)]).toEqual([1, 0])
})

test('writes that clear some marks while the source is away erase nothing', () => {
  expect(signalsIn(...resyncing, a1('Off', 3000), a1('WFBitMapT', 2900), a1('SyncTarget', 2900))).toBe(0)
})

test('marks that vanish during a resync count only if the writer has just connected, and the blocks were not received', () => {
  const ends = [
    [WRITER_CONNECTS, a1('SyncTarget', 0, 2000)],
    [WRITER_CONNECTS, a1('SyncTarget', 0, 2900)],
    [WRITER_CONNECTS, a1('SyncTarget', 2900, 100), a1('SyncTarget', 0, 100)],
    [a1('SyncTarget', 0, 100)],
  ]
  expect(ends.map((end) => signalsIn(...resyncing, ...end))).toEqual([1, 0, 0, 0])
})

test('the first source of a new thin disk may replace its marks, but not that of a disk which has rebooted during a resync', () => {
  const after = (markedKib: number) => signalsIn(disk('Inconsistent'), a1('Off', markedKib), ...erasingHandshake)
  expect([after(4096), after(3000)]).toEqual([0, 1])
})

test('a resync that was paused before its blocks were marked counts as begun', () => {
  const paused = [b2('PausedSyncT', 0), disk('Inconsistent'), b2('SyncTarget', 4096), a1('Off', 4096)]
  expect(signalsIn(...paused, a1('WFBitMapT', 0), b2('PausedSyncT', 3700), a1('SyncTarget', 20), b2('Established', 3700))).toBe(1)
})

test('a disk that has ended its resync needs no marks, although it stays Inconsistent', () => {
  const after = (...end: readonly string[]) => signalsIn(...resyncing, b2('Off', 500), ...end, b2('WFBitMapT', 0), b2('SyncTarget', 20))
  expect([after(a1('Established', 0, 3000)), after(a1('Off', 100, 2900))]).toEqual([0, 1])
})

test('a resync with intact marks delays the signal, and prevents it by ending first', () => {
  const paused = [...resyncing, a1('Off', 3000), b2('PausedSyncT', 3000), ...erasingHandshake]
  const [erasedEnds, intactEnds] = [[a1('Established', 0, 20)], [b2('SyncTarget', 3000), b2('Established', 0, 3000)]]
  const ends = [erasedEnds, [b2('Off', 3000)], [...erasedEnds, b2('Established', 3000)], [...erasedEnds, ...intactEnds], intactEnds]
  expect(ends.map((end) => signalsIn(...paused, ...end))).toEqual([0, 1, 1, 1, 0])
})

test('marks that were erased before the disk became Inconsistent do not count', () => {
  const complete = [...resyncing, a1('Off', 3000), disk('UpToDate'), a1('WFBitMapT', 0)]
  expect(signalsIn(...complete, disk('Inconsistent'), a1('SyncTarget', 20))).toBe(0)
})

test('a source that is Inconsistent itself must not replace the marks of a complete disk', () => {
  const after = (peerDisk: string, markedKib = 4096) => {
    const handshake = [disk('Outdated'), b2('Off', markedKib), `${b2('WFBitMapT', 0)} peer-disk:${peerDisk}`, disk('Inconsistent')]
    const resyncs = [b2('PausedSyncT', 1308), a1('PausedSyncT', 4096), b2('SyncTarget', 1308), b2('Established', 0, 1308)]
    return signalsIn(...handshake, ...resyncs, a1('SyncTarget', 0), a1('Established', 0))
  }
  expect([after('Inconsistent'), after('Inconsistent', 4), after('UpToDate')]).toEqual([1, 1, 0])
})

test('the resync of a second volume does not count as a full copy of one that was cut short', () => {
  const ofSecond = (line: string) => line.replace('volume:0', 'volume:1')
  const waiting = [disk('Inconsistent'), a1('PausedSyncT', 4096)].map(ofSecond)
  const isCopied = (...first: readonly string[]) => {
    const detector = new SignalDetector()
    for (const line of [...waiting, disk('Inconsistent'), a1('SyncTarget', 4096), ...first, ofSecond(a1('SyncTarget', 4096))])
      detector.apply(parseEvent(line))
    return signalsOf(detector)?.fullCopyBegan !== undefined
  }
  expect([isCopied(WRITER_CONNECTS, a1('SyncTarget', 0)), isCopied()]).toEqual([false, true])
})
