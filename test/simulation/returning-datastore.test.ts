/** A room that comes back has no vote before its instance of the datastore has every write again. */
import { expect, test } from 'vitest'
import { cut, scheduleOf } from './directed-schedules.ts'
import { runSchedule } from './bundled.ts'

const UNFENCED_MS = 25_000

/** Room a is cut off with the primary, and comes back. An operator makes its old instance anew sooner or later: by chance. */
const logOf = async (seed: number): Promise<readonly string[]> =>
  (
    await runSchedule(
      scheduleOf(seed, {
        options: { nodesOfRooms: [3, 3], datastore: { nodes: ['a1', 'b1'], isSynchronous: true } },
        planned: [
          [8_000, ...cut('a', 'b', 'witness')],
          [20_000, { kind: 'heal' }],
          [UNFENCED_MS, { kind: 'unfence', target: 'a' }],
        ],
        untilMs: 90_000,
        isLeftUnrepaired: true,
      }),
      true,
    )
  ).log

const secondsOf = (log: readonly string[], what: RegExp): number => Number.parseFloat(log.find((line) => what.test(line)) ?? 'NaN')

test('no node of a returning room votes until its old datastore instance is rebuilt', async () => {
  const waits: number[] = []
  for (let seed = 1; seed <= 12; seed++) {
    const log = await logOf(seed)
    const rebuiltAt = secondsOf(log, /the datastore on a1 is made anew/)
    expect(secondsOf(log, /chosen: votes-back/)).toBeGreaterThan(rebuiltAt)
    waits.push(rebuiltAt - UNFENCED_MS / 1_000)
  }
  // Else the votes would not have been back by then anyway.
  expect(Math.max(...waits)).toBeGreaterThan(10)
})
