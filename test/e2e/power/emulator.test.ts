/** Real agents and the emulator of sushy-tools: whoever is switched off there loses its process here, as a machine loses its power. */
import { expect, onTestFinished, test } from 'vitest'
import { createBmc, type System } from '../../../src/domain/power/redfish/redfish.ts'
import { createAuthority } from '../../../src/lib/tls.ts'
import { BMC_ACCOUNT, hasPowerProof, nodesWithBmc } from '../../integration/agent/nodes-with-bmc.ts'
import { until } from '../../support/timing.ts'
import { startEmulator } from './emulator.ts'

const OF_B1 = '4c4c4544-0042-3510-8058-b9c04f4b4e31'
const OF_ANOTHER = '4c4c4544-0042-3510-8058-b9c04f4b4e32'

async function emulated() {
  const authority = createAuthority()
  const { url, stop } = await startEmulator(authority.server('bmc', ['127.0.0.1']), [OF_ANOTHER, OF_B1])
  onTestFinished(stop)
  const caPem = authority.certificatePem
  const bmc = createBmc({ url, tls: () => ({ ca: Buffer.from(caPem) }), credentials: () => BMC_ACCOUNT, timeoutMs: 5_000 })
  onTestFinished(bmc.close)
  const systems = await until('the emulator answers', 30_000, async () => bmc.systems())
  const machineOf = (wanted: string): System => systems.find(({ uuid }) => uuid === wanted) ?? expect.fail(`no machine ${wanted}`)
  return { url, caPem, bmc, machineOf }
}

test('only the hung node is switched off, and there is no proof while it has power', async () => {
  const { url, caPem, bmc, machineOf } = await emulated()
  const { path, power } = machineOf(OF_B1)
  expect(power).toBe('On')
  const [a1, a2, b1] = await nodesWithBmc({ url, caPem, path, uuid: OF_B1 })
  process.kill(b1.pid, 'SIGSTOP')
  const survivors = [a1, a2]
  const isProvedBy = async (): Promise<boolean> => (await Promise.all(survivors.map(hasPowerProof))).some((isProved) => isProved)
  await until('its machine is off', 60_000, async () => {
    const isProved = await isProvedBy()
    const isOff = (await bmc.system(path)).power === 'Off'
    expect(isProved && !isOff).toBe(false)
    return isOff
  })
  await b1.end()
  for (const agent of survivors) await until('its fence has the proof', 30_000, async () => hasPowerProof(agent))
  expect((await bmc.system(machineOf(OF_ANOTHER).path)).power).toBe('On')
})

test('a second power-off is harmless, and On starts the machine again', async () => {
  const { bmc, machineOf } = await emulated()
  const machine = machineOf(OF_B1)
  for (const [order, power] of [
    ['ForceOff', 'Off'],
    ['ForceOff', 'Off'],
    ['On', 'On'],
  ] as const) {
    expect(await bmc.reset(machine, order)).toEqual({ kind: 'accepted' })
    await until(`it is ${power}`, 30_000, async () => (await bmc.system(machine.path)).power === power)
  }
  expect(await bmc.isBusy()).toBe(false)
})
