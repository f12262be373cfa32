/** The demo's remaining scenarios, and rules that are broken on purpose. */
import { networkInterfaces } from 'node:os'
import { describe, expect, test } from 'vitest'
import { adminErrors } from '../../../src/testbed/demo/run/admin-errors.ts'
import { featuredScenarios } from '../../../src/testbed/demo/run/find-scenario.ts'
import { runScenario } from './run-scenario.ts'

const elsewhere = new Set(['room-power', 'room-shut-down'])

describe('the demo, with the real agents as processes', { tags: 'extended' }, () => {
  for (const scenario of [...featuredScenarios().keys()].filter((name) => !elsewhere.has(name)))
    test(`passes ${scenario}`, async () => {
      expect((await runScenario({ scenario, small: true })).wrongs).toEqual([])
    })

  for (const scenario of Object.keys(adminErrors))
    test(`passes ${scenario} without freeze mode`, async () => {
      expect((await runScenario({ scenario, freeze: false, small: true })).wrongs).toEqual([])
    })

  /** Files that the simulator runs too; src/testbed/demo/run/translate.test.ts translates all that real processes can run. */
  for (const scenario of ['witness-lost', 'one-path-of-two-lost'])
    test(`meets the expectations of ${scenario}`, async () => {
      const { wrongs, lines } = await runScenario({ scenario })
      expect(wrongs).toEqual([])
      expect(lines.some((line) => line.includes('as expected: '))).toBe(true)
    })

  test('rejects a simulator-only file with the reason', async () => {
    await expect(runScenario({ scenario: 'room-lost-during-migration' })).rejects.toThrow(
      /cannot run this: .*npm run simulate -- --scenario/,
    )
    await expect(runScenario({ scenario: 'no-such' })).rejects.toThrow(/--scenario: saw "no-such"; allowed: .*room-power, .*, witness-lost/)
  })

  const hasIPv6 = Object.values(networkInterfaces()).some((addresses) => addresses?.some(({ address }) => address === '::1'))
  test.skipIf(!hasIPv6)('passes if heartbeats, witness and API server use only IPv6', async () => {
    expect((await runScenario({ ipv6: true, small: true })).wrongs).toEqual([])
  })

  test('without freeze mode, the fence waits for the timed proof', async () => {
    const { wrongs, lines } = await runScenario({ freeze: false, small: true })
    expect(wrongs).toEqual([])
    expect(lines.some((line) => line.includes('(timed proof)'))).toBe(true)
    expect(lines.some((line) => line.includes('(storage proof)'))).toBe(false)
  })

  test('without freeze mode, a node that panicked still returns by itself, and every VM writes', async () => {
    expect((await runScenario({ scenario: 'node-panic', freeze: false, small: true })).wrongs).toEqual([])
  })

  test('without freeze mode, both rooms write after a cut, and the fenced one discards its writes and votes again', async () => {
    expect((await runScenario({ scenario: 'link-cut', freeze: false, small: true })).wrongs).toEqual([])
  })

  test('without watchdog and freeze mode, the fence reports that it waits for another proof', async () => {
    const { wrongs, lines } = await runScenario({ freeze: false, watchdog: false, small: true })
    expect(wrongs).toEqual([])
    expect(lines.some((line) => line.includes('no working watchdog'))).toBe(true)
  })
})

describe('the observer detects a broken rule', { tags: 'extended' }, () => {
  test('an unlock without a committed fence loses acknowledged records', async () => {
    expect((await runScenario({ scenario: 'link-cut', break: 'unlock', small: true })).findings).toContain('acknowledgedRecordMissing')
  })

  test('a force delete without its uid precondition kills a replacement', async () => {
    expect((await runScenario({ break: 'uid', small: true })).findings).toContain('killedOnHealthyNode')
  })
})
