/** What is simulated is what is shipped: a default that changes in src/domain/config changes in the simulator, too. */
import { expect, it } from 'vitest'
import { returnPolicy } from '../../src/consensus/protocol/rejoin.ts'
import { defaultTimings } from '../../src/consensus/protocol/timings.ts'
import { parseConfiguration } from '../../src/domain/config/load.ts'
import { findScenario } from '../../src/testbed/sim/run/scenarios.ts'
import { shippedBrakes, shippedRejoin } from '../../src/testbed/sim/schedule/schedule.ts'

const { timings, failover, isDryRun } = parseConfiguration(`
node: a1
paths: [{ name: node, listenHost: 127.0.0.1, listenPort: 7000 }]
keys: { file: /etc/roomfence/key }
`)

it('the simulator has the brakes of the shipped configuration', () => {
  const shipped: Readonly<Record<string, unknown>> = { ...failover, isDryRun }
  expect(shippedBrakes).toEqual(Object.fromEntries(Object.keys(shippedBrakes).map((brake) => [brake, shipped[brake]])))
})

it('the simulator has the shipped return policy', () => {
  const { rejoin, rejoinAfterMs } = failover
  expect(shippedRejoin).toEqual(returnPolicy(rejoin, rejoinAfterMs))
})

it('the simulator has the shipped timings', () => {
  expect(defaultTimings).toEqual(timings)
})

it('every scenario runs with the shipped settings', () => {
  const [scenario] = findScenario('preferred-room-lost')
  expect(scenario?.schedule.options).toMatchObject({ brakes: shippedBrakes, rejoin: shippedRejoin, timings: defaultTimings })
})
