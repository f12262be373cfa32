import { expect, test } from 'vitest'
import type { RebootAnswer, RebootObstacle } from '../../../report/conditions/reboot.ts'
import { rebootText, waitForReboot } from './check-reboot.ts'

const yes: RebootAnswer = { node: 'a1', isAllowed: true, obstacles: [] }
const no = (code: RebootObstacle['code']): RebootAnswer => ({
  ...yes,
  isAllowed: false,
  obstacles: [{ code, reason: 'why', next: 'wait' }],
})

async function waited(forMs: number, ...answers: readonly (RebootAnswer | Error)[]) {
  const [left, shown] = [[...answers], [] as string[]]
  const ask = async (): Promise<RebootAnswer> => {
    const next = left.shift() ?? expect.fail('asked too often')
    if (next instanceof Error) throw next
    return next
  }
  return { answer: await waitForReboot(ask, { forMs, everyMs: 1, onProgress: (text) => shown.push(text) }), shown }
}

test('--wait outlasts a restart of the agent, and prints each reason once', async () => {
  expect(await waited(60_000, no('replicas'), no('replicas'), new Error('no agent'), yes)).toEqual({
    answer: yes,
    shown: ['waiting: why (wait)', 'waiting: no agent'],
  })
})

test('without --wait, or for a wrong name, the first answer is final', async () => {
  expect(rebootText((await waited(0, no('replicas'))).answer)).toBe('May a1 be rebooted now? NO:\n  - why\n    next: wait\n')
  expect(await waited(60_000, no('not-a-member'))).toEqual({ answer: no('not-a-member'), shown: [] })
})
