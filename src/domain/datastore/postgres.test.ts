/** What is made of PostgreSQL's answers; `npm run test:takeover` asks a real one. */
import { expect, test } from 'vitest'
import { readingOf, watchCheckpointer } from './postgres.ts'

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

test('a primary that waits for the other instance needs it', () => {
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
])('it may acknowledge what the other one lacks: %s', (why, change) => {
  const reading = readingOf({ ...primary, ...change }, 'roomb')
  expect(reading.isLocked).toBe(false)
  expect(reading.weakness).toContain(why)
})

test('whoever was connected before it was closed may still write', () => {
  expect(readingOf(primary, 'roomb').hasOldSessions).toBe(false)
  expect(readingOf({ ...primary, isClosed: true }, 'roomb')).toMatchObject({ isClosed: true, hasOldSessions: true })
})

test('a standby says what it has and would wait for, and never that it vouches for anybody', () => {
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

test('a setting counts once the checkpointer was seen to wait for work since it was loaded', () => {
  const isTaken = watchCheckpointer()
  const look = (loadedAt: number, isSettled: boolean, isCheckpointerAwake: boolean) => isTaken({ loadedAt, isSettled, isCheckpointerAwake })
  expect([look(1, false, true), look(1, true, false), look(1, true, true), look(1, true, false)]).toEqual([false, false, true, true])
  expect([look(2, false, true), look(2, true, false), look(2, true, true)]).toEqual([false, false, true])
})
