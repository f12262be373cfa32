import { expect, test } from 'vitest'
import type { AgentFacts } from '../agent-facts.ts'
import { storageConditions } from './storage.ts'

test('check states the cost of a watchdog that outlasts the statement of freeze mode', () => {
  const detail = storageConditions.find(({ id }) => id === 'FreezeModeMissing')?.check?.detail
  const withWatchdog = (watchdogMs: number) =>
    detail?.({ storage: { volumes: [{}] }, state: { process: { watchdogMs } } } as unknown as AgentFacts)
  expect([withWatchdog(30_000), withWatchdog(60_000)]).toEqual(['', expect.stringContaining('wait for the watchdog')])
})
