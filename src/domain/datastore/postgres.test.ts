/** What is made of PostgreSQL's answers; `npm run test:takeover` asks a real one. */
import { expect, test } from 'vitest'
import { CheckpointerWatch, readingOf } from './postgres.ts'

type Row = NonNullable<Parameters<typeof readingOf>[0]>

const standby = { name: 'roomb', state: 'streaming', sync: 'sync', flushed: 900 }
const primary: Row = {
  isStandby: false,
  position: 1_000,
  isFollowing: false,
  standbyNames: 'roomb',
  commit: 'on',
  isSettled: true,
  loadedAt: 1,
  isCheckpointerAwake: true,
  isReleased: false,
  isClosed: false,
  hasOldSessions: true,
  newestAgoMs: null,
  standbys: [standby],
  otherTools: [],
}

test('a primary that waits for its synchronous standby is locked', () => {
  expect(readingOf(primary, 'RoomB')).toMatchObject({ role: 'primary', position: 1_000, followedTo: 900, isLocked: true, weakness: '' })
})

test.each<[string, Partial<Row>]>([
  ['asynchronously', { standbyNames: '' }],
  ['allows commits without roomb', { standbyNames: 'roomb, local' }],
  ['synchronous_commit is local', { commit: 'local' }],
  ['synchronous_commit is remote_write', { commit: 'remote_write' }],
  ['roomb is not connected', { standbys: [{ ...standby, name: 'local' }] }],
  // One of them could be a copy that was started by mistake, and nobody knows which.
  ['2 standbys are connected as roomb', { standbys: [standby, standby] }],
  ['still catching up', { standbys: [{ ...standby, state: 'catchup', sync: 'async' }] }],
  ['still catching up', { standbys: [{ ...standby, sync: 'potential' }] }],
  ['a moment ago', { isSettled: false }],
])('a primary may acknowledge writes that the standby lacks: %s', (why, change) => {
  const reading = readingOf({ ...primary, ...change }, 'roomb')
  expect(reading.isLocked).toBe(false)
  expect(reading.weakness).toContain(why)
})

test('sessions from before a close may still write', () => {
  expect(readingOf(primary, 'roomb').hasOldSessions).toBe(false)
  expect(readingOf({ ...primary, isClosed: true }, 'roomb')).toMatchObject({ isClosed: true, hasOldSessions: true })
})

test('a standby reports its position and its synchronous setting, and is never locked', () => {
  const reading = readingOf({ ...primary, isStandby: true, isFollowing: true, newestAgoMs: 40 }, 'roomb')
  expect(reading).toMatchObject({
    role: 'standby',
    isFollowing: true,
    isLocked: false,
    isWaiting: true,
    followedTo: undefined,
    newestAgoMs: 40,
  })
})

test('a setting counts once the checkpointer has been seen idle after the reload', () => {
  const watch = new CheckpointerWatch()
  const look = (loadedAt: number, isSettled: boolean, isCheckpointerAwake: boolean) =>
    watch.hasTakenEffect({ loadedAt, isSettled, isCheckpointerAwake })
  expect([look(1, false, true), look(1, true, false), look(1, true, true), look(1, true, false)]).toEqual([false, false, true, true])
  expect([look(2, false, true), look(2, true, false), look(2, true, true)]).toEqual([false, false, true])
})
