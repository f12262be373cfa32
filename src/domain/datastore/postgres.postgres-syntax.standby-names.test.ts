import { expect, test } from 'vitest'
import { isRequired } from './standby-names.ts'

test.each([
  ['roomb', true],
  ['RoomB', true],
  ['"roomb"', true],
  ['FIRST 1 (roomb)', true],
  ['first 2 (local, roomb)', true],
  ['ANY 2 (roomb, local)', true],
  ['2 (roomb, "an ""odd"" one")', true],
  // One of the others is enough, or any standby at all.
  ['FIRST 1 (roomb, local)', false],
  ['roomb, local', false],
  ['ANY 1 (roomb, local)', false],
  ['*', false],
  ['FIRST 2 (roomb, *)', false],
  ['local', false],
  ['', false],
  // Not written as PostgreSQL of today writes it.
  ['ALL (roomb)', false],
  ['roomb local', false],
])('synchronous_standby_names = %s: no write is acknowledged without roomb: %s', (setting, isSo) => {
  expect(isRequired(setting, 'roomb')).toBe(isSo)
})
