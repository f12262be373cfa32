import { describe, expect, test } from 'vitest'
import { restarted, snapshotOf, volumesOf } from '../../../../test/support/drbd-node.ts'
import { recordedStatus, remembered } from '../../../../test/support/survivor-views.ts'
import { NEW_VOLUME, type SavedVolume } from '../volume/saved-volume.ts'
import { NO_REPLICAS } from '../volume/state-file.ts'

const toPeer = { resource: 'pvc-1', peer: 'b1', peerNodeId: 1 }

test.each([
  { kind: 'unlock', ...toPeer },
  { kind: 'quorum-off', resource: 'pvc-1', former: 'majority' },
] as const)('$kind may run only once its record is on the disk', async (command) => {
  let isFull = true
  let errors = 0
  const save = async () => {
    if (isFull) throw new Error('no space left on device')
  }
  const volumes = volumesOf(NO_REPLICAS, save, () => (errors += 1))
  expect([await volumes.beforeCommand(command), await volumes.beforeCommand(command)]).toEqual([false, false])
  expect(await volumes.beforeCommand({ kind: 'disconnect-force', ...toPeer })).toBe(true)
  expect(errors).toBe(1)
  isFull = false
  expect(await volumes.beforeCommand(command)).toBe(true)
  // LINSTOR's adjust undoes the command. Repeating it needs no new record.
  isFull = true
  expect(await volumes.beforeCommand(command)).toBe(true)
})

const up = snapshotOf({ ...recordedStatus('tie-breaker-1-healthy'), name: 'pvc-1' })
const down = { ...up, resources: [], shown: [] }
const startedWith = (saved: SavedVolume) => volumesOf({ ...NO_REPLICAS, volumes: new Map([['pvc-1', saved]]) })
const DAY_MS = 86_400_000

test('no connection is steady after a gap between two readings', () => {
  const isSteadyAfter = (gapMs: number): boolean => {
    const volumes = volumesOf()
    volumes.take(up)
    volumes.noteReadingAt(0)
    volumes.named('pvc-1').steadySinceMs = new Map([['b1', 0]])
    volumes.noteReadingAt(gapMs)
    return volumes.named('pvc-1').steadySinceMs.has('b1')
  }
  expect([isSteadyAfter(5_000), isSteadyAfter(5_001)]).toEqual([true, false])
})

describe('a volume that DRBD no longer lists', () => {
  const trusted: SavedVolume = {
    ...NEW_VOLUME,
    memory: remembered(['b1']),
    verdict: { kind: 'current', epoch: 0, bases: new Map() },
    approval: { by: 'ada', fences: new Map([['b1', 1]]) },
  }
  const marked: SavedVolume = { ...trusted, suspicion: { kind: 'full' }, formerQuorum: 'majority' }
  function vanished(saved: SavedVolume) {
    const volumes = startedWith(saved)
    volumes.take(up)
    volumes.take(down)
    return volumes
  }

  test('is forgotten if it was only trusted', () => {
    expect(vanished(trusted).all()).toEqual([])
  })

  test('loses its trust, but keeps its suspicion and what must be undone, also after a restart of the agent', () => {
    const saved = restarted(vanished(marked).named('pvc-1').saved)
    expect(saved).toMatchObject({ formerQuorum: 'majority', goneDays: 0 })
    expect([saved.verdict, saved.approval]).toEqual([undefined, undefined])
    expect([saved.suspicion?.kind, saved.memory?.get('b1')]).toEqual(['full', undefined])
  })

  test('is forgotten after 30 whole days, unless it returns', () => {
    const [gone, back] = [vanished(marked), vanished(marked)]
    back.take(up)
    const countsAt = (day: number): readonly number[] => [gone, back].map((one) => (one.expire(day * DAY_MS), one.all().length))
    expect(Array.from({ length: 32 }, (_, day) => countsAt(day)).slice(-2)).toEqual([
      [1, 1],
      [0, 1],
    ])
  })

  test('keeps everything if it has not come up since the agent started', () => {
    const volumes = startedWith(trusted)
    volumes.take(down)
    for (let day = 0; day < 40; day++) volumes.expire(day * DAY_MS)
    expect(volumes.all()).toMatchObject([{ saved: trusted, isAwaited: true }])
  })
})
