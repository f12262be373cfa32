/** How long a survivor needs to thaw or unlock its volumes after a link cut, with the two of the guests and with 50. */
import assert from 'node:assert/strict'
import { until } from '../../../support/timing.ts'
import type { Machine } from '../lab/machines.ts'
import { betweenRooms } from '../lab/network.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { inSatellite, isInSync } from '../piraeus/linstor-volumes.ts'
import { VMS } from '../vm/disks.ts'
import { prepareDrbdOn, stalledBy } from './drbd.ts'
import { inSeconds, type NodeScenario } from './state.ts'
import { unfenceAll } from './steps.ts'

/** LINSTOR needs many minutes for this on these nodes, so the volumes are made with DRBD's own tools, and do not survive a boot. */
const resourceFile = (machines: readonly Machine[], number: number): string => `resource extra-${number} {
  net { protocol C; fencing resource-and-stonith; ping-int 1; }
  device minor ${number}; disk /dev/loop${number}; meta-disk internal;
  ${machines.map(({ name, address }, id) => `on ${name} { node-id ${id}; address ${address}:${8000 + number}; }`).join('\n')}
  connection-mesh { hosts ${machines.map(({ name }) => name).join(' ')}; }
}`

/** Every second one is Primary on a1, so it has to be thawed. The others have to be unlocked. */
async function addVolumes(lab: Lab, numbers: readonly number[]): Promise<void> {
  const { machines } = lab
  const a1 = lab.machine('a1')
  for (const number of numbers) {
    const file = `/var/lib/drbd/extra-${number}.res`
    const bringUp = async (machine: Machine): Promise<void> => {
      await machine.shell(`echo '${resourceFile(machines, number)}' > ${file}; truncate --size 2M /run/extra-${number}
        mknod /dev/loop${number} b 7 ${number}; losetup /dev/loop${number} /run/extra-${number}`)
      await inSatellite(machine, `sh -ec 'drbdadm -c ${file} create-md --force all; drbdadm -c ${file} up all'`)
    }
    await Promise.all(machines.map(bringUp))
  }
  await lab.until('the volumes are connected', async () => !(await inSatellite(a1, 'drbdsetup status')).includes('connection:'))
  for (const number of numbers) {
    const promote = number % 2 === 0 ? `; drbdsetup primary extra-${number}` : ''
    await inSatellite(a1, `sh -ec 'drbdsetup new-current-uuid --clear-bitmap ${number}${promote}'`)
  }
  await lab.until('the replicas are in sync', () => isInSync(a1))
}

/** How long after the loss a node's agent thawed or unlocked its volumes. Its log gives the times, so that no polling slows the node. */
export async function releaseTimesMs({ cluster }: Lab, node: string, lostAt: Date): Promise<readonly number[]> {
  const pod = await cluster.kubectl(
    'get',
    'pods',
    '-n',
    'roomfence',
    '-o=name',
    `--field-selector=spec.nodeName=${node},status.phase=Running`,
  )
  return (await cluster.kubectl('logs', '-n', 'roomfence', pod.trim(), `--since-time=${lostAt.toISOString()}`))
    .split('\n')
    .filter((line) => /"command":"(?:unlock|resume-io)","exitCode":0/.test(line))
    .map((line) => Date.parse((JSON.parse(line) as { readonly time: string }).time) - lostAt.getTime())
}

/** DRBD confirms the result afterwards. */
async function lastRelease(lab: Lab, count: number, lostAt: Date): Promise<number> {
  const releases = (): Promise<readonly number[]> => releaseTimesMs(lab, 'a1', lostAt)
  await until('all volumes are thawed or unlocked', 120_000, async () => (await releases()).length >= count, 5_000)
  const a1 = lab.machine('a1')
  const status = await inSatellite(a1, 'drbdsetup status')
  assert.doesNotMatch(status, /suspended:/)
  assert.equal((await inSatellite(a1, 'drbdsetup show')).match(/resource-and-stonith/g)?.length, status.match(/role:Primary/g)?.length)
  return Math.max(...(await releases()))
}

/** Room A is preferred, so it survives. */
async function cutLink(lab: Lab, count: number): Promise<string> {
  await prepareDrbdOn(lab, 'a1')
  const lostAt = new Date()
  const result = await stalledBy(lab, betweenRooms.cut)
  const lastMs = await lastRelease(lab, count, lostAt)
  await betweenRooms.heal()
  return `all volumes are thawed or unlocked after ${inSeconds(lastMs)}; ${result}; ${await unfenceAll(lab, [lab.machine('b1')])}`
}

/** Creating the volumes takes minutes, so each set is measured several times. */
const CUTS = 3

export const manyVolumes = (count: number): NodeScenario => ({
  name: `drbd-${count}-volumes`,
  run: async (lab) => {
    const numbers = Array.from({ length: count - VMS.length }, (_, index) => 100 + index)
    await addVolumes(lab, numbers)
    const results: string[] = []
    for (let cut = 0; cut < CUTS; cut += 1) results.push(await cutLink(lab, count))
    const remove = async (machine: Machine, number: number): Promise<void> => {
      await inSatellite(machine, `drbdsetup down extra-${number}`)
      await machine.shell(`losetup --detach /dev/loop${number}; rm /dev/loop${number} /run/extra-${number}`)
    }
    for (const number of numbers) for (const machine of lab.machines) await remove(machine, number)
    return results.join(' | ')
  },
})
