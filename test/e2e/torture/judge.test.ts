import { describe, expect, test } from 'vitest'
import type { HistoryEvent } from './history.ts'
import { judgeDisks, judgeHistory, lostWrites, stallsOf, stampsOf } from './judge.ts'
import { BLOCK_BYTES } from './layout.ts'

const on = (node: string) => ({ vm: 'vm-01', instance: `run-on-${node}`, node })
const stampAt = (atMs: number): number => atMs * 1000

/** Without `doneAtMs`, the write is never acknowledged. */
function write(node: string, block: number, atMs: number, doneAtMs?: number): readonly HistoryEvent[] {
  const began = { ...on(node), type: 'began', block, stamp: stampAt(atMs), atMs } as const
  return doneAtMs === undefined ? [began] : [began, { ...began, type: 'acknowledged', atMs: doneAtMs }]
}

const read = (block: number, beganAtMs: number, ...stamps: number[]): HistoryEvent => ({
  ...on('a2'),
  type: 'read',
  block,
  beganAtMs,
  atMs: beganAtMs + 50,
  stamps,
})

const kindsOf = (violations: readonly { readonly kind: string }[]): readonly string[] => violations.map(({ kind }) => kind)
const overwritten = [...write('a2', 1, 10, 11), ...write('a2', 1, 20, 21)]

describe('the history', () => {
  test.each([
    ['the last acknowledged write', read(1, 30, stampAt(20)), []],
    ['the old content, if the read began before the acknowledgement', read(1, 20.5, stampAt(10)), []],
    ['an older write', read(1, 30, stampAt(10)), ['stale read']],
    ['an empty block, as part of a scan', read(0, 30, 0, 0, 0), ['stale read']],
    ['the data of another block', read(2, 30, stampAt(20)), ['stale read']],
    ['mixed content', read(2, 30, -1), ['stale read']],
  ])('a read returns %s', (_, event, kinds) => {
    expect(kindsOf(judgeHistory([...overwritten, event]))).toEqual(kinds)
  })

  test('a failed read is a violation, and a refused open is not', () => {
    const failing = (error: string) => kindsOf(judgeHistory([{ ...on('a2'), type: 'failed', error, atMs: 30 }]))
    expect(['read 1 1: Input/output error', 'disk /dev/drbd1: Read-only file system'].map(failing)).toEqual([['I/O error'], []])
  })

  test('a write that was never acknowledged may be read or lost', () => {
    expect(judgeHistory([...overwritten, ...write('a2', 1, 25), read(1, 30, stampAt(25)), read(1, 40, stampAt(20))])).toEqual([])
  })

  test('a VM may restart on another node', () => {
    expect(judgeHistory([...overwritten, ...write('a2', 2, 25), ...write('b1', 3, 30, 31)])).toEqual([])
  })

  test('an acknowledgement after the successor’s first write is a second writer, even for a write that began earlier', () => {
    const events = [...overwritten, ...write('a2', 2, 25, 40), ...write('b1', 3, 30, 31), ...write('a2', 4, 41, 42)]
    expect(judgeHistory(events)).toEqual([
      { kind: 'two writers', atMs: 40, text: 'the VM on a2 wrote after its successor on b1, and 1 more' },
    ])
  })
})

describe('the backing disks', () => {
  /** Each disk has this stamp in block 1. */
  const disks = (a1: number, b1: number) => ({ beganAtMs: 100, stamps: new Map(Object.entries({ a1: [0, a1], b1: [0, b1] })) })

  test('equal replicas with every acknowledged write pass', () => {
    expect(judgeDisks(overwritten, disks(stampAt(20), stampAt(20)))).toEqual([])
  })

  test('a missing write names its replica and its acknowledgement', () => {
    expect(judgeDisks(overwritten, disks(stampAt(20), stampAt(10)))).toEqual([
      { kind: 'missing write', atMs: 21, text: 'b1 has stamp 10000 in block 1, after stamp 20000 was acknowledged' },
    ])
  })

  test('equal replicas fail if both lack a write', () => {
    expect(kindsOf(judgeDisks(overwritten, disks(0, 0)))).toEqual(['missing write', 'missing write'])
  })

  test('a write is lost only if no replica has it', () => {
    expect(lostWrites(overwritten, disks(0, stampAt(20)))).toEqual([])
    expect(kindsOf(lostWrites(overwritten, disks(0, stampAt(10))))).toEqual(['lost write'])
  })

  test('a write that is in flight while the disks are read may be on one replica, or half written', () => {
    for (const stamp of [stampAt(90), -1])
      expect(judgeDisks([...overwritten, ...write('a2', 1, 90, 101)], disks(stampAt(20), stamp))).toEqual([])
  })

  test('a write in flight does not excuse the loss of the write before it', () => {
    expect(kindsOf(judgeDisks([...overwritten, ...write('a2', 1, 90)], disks(stampAt(20), stampAt(10))))).toEqual(['missing write'])
  })

  test('the last write of a dead VM must not be on only one replica', () => {
    const events = [...overwritten, ...write('a2', 1, 30), ...write('b1', 0, 99)]
    expect(kindsOf(judgeDisks(events, disks(stampAt(30), stampAt(20))))).toEqual(['replicas differ'])
  })

  test('a single wrong byte changes the stamp of its block', () => {
    const stamp = Buffer.alloc(8)
    stamp.writeBigInt64LE(1234567890123n)
    const disk = Buffer.alloc(2 * BLOCK_BYTES, stamp)
    disk[disk.length - 1] = 1
    expect(stampsOf(disk)).toEqual([1234567890123, -1])
  })
})

test('a pause is a stall only for a steady writer, and a slow write is one for any writer', () => {
  const events = [...write('a2', 1, 0, 1), ...write('a2', 1, 500, 501), ...write('a2', 1, 502, 900)]
  expect(stallsOf(events, true, 100).map(({ lengthMs }) => lengthMs)).toEqual([500, 399])
  expect(stallsOf(events, false, 100).map(({ lengthMs }) => lengthMs)).toEqual([398])
})
