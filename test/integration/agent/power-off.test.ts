/** A node without a watchdog dies with its room, and no API server answers: only its BMC can prove that it has stopped. */
import { expect, onTestFinished, test } from 'vitest'
import { createAuthority } from '../../../src/lib/tls.ts'
import { startBmcServer } from '../../support/bmc-server.ts'
import { until } from '../../support/timing.ts'
import { hasPowerProof, nodesWithBmc } from './nodes-with-bmc.ts'

const ONE = '/redfish/v1/Systems/one'

test('survivors power off a fenced node once or twice, which gives its fence a proof', { timeout: 120_000 }, async () => {
  const authority = createAuthority()
  const bmc = await startBmcServer(authority.server('bmc', ['127.0.0.1']))
  onTestFinished(bmc.close)
  const machine = { url: bmc.url, caPem: authority.certificatePem, path: ONE, uuid: '4c4c4544-0042-3510-8058-b9c04f4b4e31' }
  const [a1, a2, b1] = await nodesWithBmc(machine)
  expect(bmc.requests.filter((line) => line.startsWith('POST'))).toEqual([])

  await b1.end()
  for (const agent of [a1, a2]) await until('its fence has the proof', 60_000, async () => hasPowerProof(agent))
  const orders = bmc.requests.filter((line) => line.startsWith('POST'))
  expect(orders.length).toBeGreaterThan(0)
  expect(orders.length).toBeLessThanOrEqual(2)
  expect(new Set(orders)).toEqual(new Set([`POST ${ONE}/Actions/ComputerSystem.Reset`]))
})
