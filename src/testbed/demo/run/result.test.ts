import { expect, test } from 'vitest'
import { conclusion, EXIT_CODES } from './result.ts'

const well = { wrongs: [], findings: [], slowness: undefined, isInterrupted: false }
const SLOWNESS = 'its timers are late'
const code = (change: Partial<Parameters<typeof conclusion>[0]>): number => conclusion({ ...well, ...change }).exitCode

test('a broken rule has an exit code of its own, on a slow machine, too', () => {
  expect(code({})).toBe(EXIT_CODES.well)
  expect(code({ wrongs: ['vm-1 ran twice'], findings: ['twoWriters'] })).toBe(EXIT_CODES.ruleBroken)
  expect(code({ wrongs: ['vm-1 ran twice'], findings: ['twoWriters'], slowness: SLOWNESS })).toBe(EXIT_CODES.ruleBroken)
})

test('what is missing on a machine that is too slow is not put down to roomfence', () => {
  expect(code({ wrongs: ['waited in vain'] })).toBe(EXIT_CODES.missing)
  const { exitCode, lines } = conclusion({ ...well, wrongs: ['waited in vain'], findings: ['killedOnHealthyNode'], slowness: SLOWNESS })
  expect(exitCode).toBe(EXIT_CODES.tooSlow)
  expect(lines.join('\n')).toMatch(/too slow for the demo: its timers are late[^]*waited in vain/)
})

test('a slow machine on which all went well is no problem', () => {
  expect(code({ slowness: SLOWNESS })).toBe(EXIT_CODES.well)
  expect(code({ isInterrupted: true })).toBe(EXIT_CODES.interrupted)
})
