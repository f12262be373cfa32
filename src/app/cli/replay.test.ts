import { expect, test } from 'vitest'
import { runReplay } from './replay.ts'

test('an endless recording is refused', () => {
  expect(() => runReplay('/dev/zero', '1.2.3')).toThrow('larger than the limit of 256 MiB')
})
