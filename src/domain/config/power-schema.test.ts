import { expect, test } from 'vitest'
import { isCredential, power, powerProblems } from './power-schema.ts'

const feeds = (options: object) => ({ b1: { feeds: [{ agent: 'fence_ipmilan', options }] } })

test.each([
  [{ fenceAgents: feeds({ action: 'reboot' }) }, ['power.fenceAgents.b1']],
  [{ fenceAgents: { b1: { feeds: [{ agent: 'fence_scsi', options: {} }] } } }, ['power.fenceAgents.b1']],
  [{ fenceAgents: { ...feeds({}), b2: feeds({}).b1 } }, ['power.fenceAgents.b1', 'power.fenceAgents.b2']],
  [{ fenceAgents: feeds({ ip: 'bmc' }) }, []],
  [{ fenceAgents: feeds({ password: 'hidden' }) }, ['power.fenceAgents.b1.feeds[0].options.password']],
  [{ fenceAgents: feeds({}), bmcs: { b1: 'https://bmc' } }, ['power.fenceAgents.b1']],
])('%j has problems at %j', (value, paths) => {
  const problems = powerProblems(power.parse(value))
  expect(problems.map(({ path }) => path)).toEqual(paths)
  expect(JSON.stringify(problems)).not.toContain('hidden')
})

test('the Secret may hold an API key, but nothing that selects a device', () => {
  expect(['apikey', 'api_key', 'plug', 'ip'].filter(isCredential)).toEqual(['apikey', 'api_key'])
})
