import { expect, test } from 'vitest'
import { conclusion, EXIT_CODES } from './result.ts'

const well = { wrongs: [], findings: [], slowness: undefined, isInterrupted: false }
const SLOWNESS = 'its timers are late'
const code = (change: Partial<Parameters<typeof conclusion>[0]>): number => conclusion({ ...well, ...change }).exitCode

test('a broken rule has its own exit code, even on a slow machine', () => {
  expect(code({})).toBe(EXIT_CODES.well)
  expect(code({ wrongs: ['vm-1 ran twice'], findings: ['twoWriters'] })).toBe(EXIT_CODES.ruleBroken)
  expect(code({ wrongs: ['vm-1 ran twice'], findings: ['twoWriters'], slowness: SLOWNESS })).toBe(EXIT_CODES.ruleBroken)
})

test('an unmet expectation on a slow machine is not blamed on roomfence', () => {
  expect(code({ wrongs: ['waited in vain'] })).toBe(EXIT_CODES.missing)
  const { exitCode, lines } = conclusion({ ...well, wrongs: ['waited in vain'], findings: ['killedOnHealthyNode'], slowness: SLOWNESS })
  expect(exitCode).toBe(EXIT_CODES.tooSlow)
  expect(lines.join('\n')).toMatch(/too slow for the demo: its timers are late[^]*waited in vain/)
})

test('a run that passes on a slow machine counts as a success', () => {
  expect(code({ slowness: SLOWNESS })).toBe(EXIT_CODES.well)
  expect(code({ isInterrupted: true })).toBe(EXIT_CODES.interrupted)
})
