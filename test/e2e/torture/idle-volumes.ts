/** Volumes without a VM, which give each agent as many events as on a full site. Their disks are in memory, so a reboot removes them. */
import { until } from '../../support/timing.ts'
import { BLOCK_BYTES, BLOCKS, type NodeName, NODES, type Volume } from './layout.ts'
import { resourceFile } from './linstor.ts'
import { readDrbd } from './recovery.ts'
import type { Site } from './site.ts'

const REPLICAS = ['a1', 'b1'] as const

/** Each has a diskless Primary, which is in either room. */
export async function addIdleVolumes(site: Site, count: number, print: (line: string) => void): Promise<void> {
  const volumes = Array.from(
    { length: count },
    (_, index): Volume => ({
      name: `idle-${index}`,
      minor: 2000 + index,
      replicas: REPLICAS,
      home: index % 2 === 0 ? 'a2' : 'b2',
      pace: 'idle',
    }),
  )
  const shell = async (node: NodeName, script: string) => site.guests.shell(node, script, site.signal)
  const sizeKib = (BLOCKS * BLOCK_BYTES) / 1024
  await Promise.all(REPLICAS.map(async (node) => shell(node, `insmod /brd.ko rd_nr=${count} rd_size=${sizeKib} max_part=1`)))
  for (const [index, volume] of volumes.entries()) {
    const { name, minor, home } = volume
    const disk = `/dev/ram${index}`
    const drbdmeta = `drbdmeta --force ${minor} v09 ${disk} internal`
    const format = `${drbdmeta} create-md 7; ${drbdmeta} set-gi 1111111111111110:0:0:0:1:1 --node-id=0`
    const up = async (node: NodeName): Promise<string> => {
      const file = resourceFile(volume, { diskless: new Set([home]), allowsTwoPrimaries: false }, node, () => disk)
      return shell(node, `${node === home ? ':' : format}; echo '${file}' >/run/${name}.res; exec drbdadm -c /run/${name}.res up ${name}`)
    }
    await Promise.all([...REPLICAS, home].map(up))
    if ((index + 1) % 20 === 0) print(`${index + 1} of ${count} idle volumes are up`)
  }
  const isConnected = async (node: NodeName): Promise<boolean> => {
    const resources = [...(await readDrbd(site, node)).values()]
    return resources.length > 0 && resources.every(({ connections }) => connections.every((one) => one['connection-state'] === 'Connected'))
  }
  await until('the idle volumes are connected', 120_000, async () => (await Promise.all(NODES.map(isConnected))).every(Boolean), 2_000)
  for (const { name, home } of volumes) await shell(home, `exec drbdsetup primary ${name}`)
}
