/** Sets up LINSTOR as the Piraeus operator would, and lets it create a DRBD volume for each VM. */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../pod/image/run.ts'
import type { Machine } from '../lab/machines.ts'
import type { Lab } from '../lab/real-nodes.ts'
import { type SharedDisk, VMS } from '../vm/disks.ts'
import { LINSTOR_URL } from './controllers.ts'
import { CSI_PROGRAMS } from './piraeus-folder.ts'

const ZONE = 'Aux/topology/topology.kubernetes.io/zone'
const VOLUME_KIB = 64 * 1024

const PIRAEUS_DEFAULTS = {
  'DrbdOptions/Net/rr-conflict': 'retry-connect',
  'DrbdOptions/Resource/on-suspended-primary-outdated': 'force-secondary',
  'DrbdOptions/Resource/on-no-data-accessible': 'suspend-io',
  'DrbdOptions/Resource/on-no-quorum': 'suspend-io',
  'DrbdOptions/AutoEvictAllowEviction': 'false',
}
/** Recommended for DRBD 9.3. It takes effect when a connection comes up. */
const SAFE_RESYNC = { 'DrbdOptions/PeerDevice/resync-without-replication': 'no' }
/** A busy connection keeps its former interval, so this is set before the volumes connect. */
export const FAST_PING = { 'DrbdOptions/Net/ping-int': '1' }
/** As in docs/integrations/linstor.md. */
export const FREEZE_MODE = {
  'DrbdOptions/Net/fencing': 'resource-and-stonith',
  'DrbdOptions/Resource/quorum': 'off',
  'DrbdOptions/Resource/on-suspended-primary-outdated': 'disconnect',
}

/** Reads the path, or posts the body to it. */
export async function linstor<T = unknown>(path: string, body?: unknown, method = 'POST'): Promise<T> {
  const post = body === undefined ? {} : { method, body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }
  const answer = await fetch(`${LINSTOR_URL}/v1/${path}`, { ...post, signal: AbortSignal.timeout(180_000) })
  if (!answer.ok) throw new Error(`LINSTOR answers ${answer.status} to ${path}: ${await answer.text()}`)
  return (await answer.json()) as T
}

export const setProperties = (properties: Readonly<Record<string, string>>): Promise<unknown> =>
  linstor('controller/properties', { override_props: properties })

const TWO_PRIMARIES = 'DrbdOptions/Net/allow-two-primaries'

export async function allowsTwoPrimaries(resource: string): Promise<boolean> {
  const { props } = await linstor<{ props?: Record<string, string> }>(`resource-definitions/${resource}`)
  return props?.[TWO_PRIMARIES] === 'yes'
}

/** The remedy of docs/integrations/linstor.md for a replica that DRBD refuses after a cut during a live migration. */
export async function whileTwoPrimariesAllowed(resource: string, work: () => Promise<unknown>): Promise<void> {
  await linstor(`resource-definitions/${resource}`, { override_props: { [TWO_PRIMARIES]: 'yes' } }, 'PUT')
  await work()
  await linstor(`resource-definitions/${resource}`, { delete_props: [TWO_PRIMARIES] }, 'PUT')
}

/** Runs a command in the satellite's container, which has drbd-utils. */
export const inSatellite = ({ shell }: Machine, command: string): Promise<string> =>
  shell(`nsenter --mount --target "$(pgrep --exact java)" ${command}`)

export async function areOnline(): Promise<boolean> {
  const nodes = await linstor<{ connection_status: string }[]>('nodes')
  return nodes.length > 0 && nodes.every((node) => node.connection_status === 'ONLINE')
}

/** linstor-csi allows a second Primary only if LINSTOR has already heard of the first. */
export async function isKnownInUse(resource: string): Promise<boolean> {
  const replicas = await linstor<{ state?: Record<string, unknown> }[]>(`resource-definitions/${resource}/resources`)
  return replicas.some(({ state }) => state?.['in_use'] === true)
}

export async function isInSync(machine: Machine): Promise<boolean> {
  const status = await inSatellite(machine, 'drbdsetup status --statistics')
  return (
    VMS.every((vm) => status.includes(`pvc-${vm}`)) && !/connection:|replication:|out-of-sync:[1-9]|disk:(?!UpToDate|Diskless)/.test(status)
  )
}

export const createPool = (node: string, name: string): Promise<unknown> =>
  linstor(`nodes/${node}/storage-pools`, { storage_pool_name: name, provider_kind: 'LVM', props: { 'StorDriver/StorPoolName': name } })

/** Only thin pools have snapshots. They use the space that the block volume leaves free, and are removed afterwards because clones need it too. */
export async function withThinGroup<T>(lab: Lab, name: string, work: () => Promise<T>): Promise<T> {
  const nodes = ['a1', 'b1']
  for (const node of nodes) {
    await lab.machine(node).shell('modprobe dm-thin-pool')
    await inSatellite(lab.machine(node), `lvcreate --thinpool ${name} --size 32M --poolmetadataspare n pool-block`)
    const props = { 'StorDriver/StorPoolName': `pool-block/${name}` }
    await linstor(`nodes/${node}/storage-pools`, { storage_pool_name: name, provider_kind: 'LVM_THIN', props })
  }
  await linstor('resource-groups', { name, select_filter: { place_count: 2, storage_pool_list: [name], replicas_on_different: [ZONE] } })
  const result = await work()
  await linstor(`resource-groups/${name}`, {}, 'DELETE')
  for (const node of nodes) {
    await linstor(`nodes/${node}/storage-pools/${name}`, {}, 'DELETE')
    await inSatellite(lab.machine(node), `lvremove --yes pool-block/${name}`)
  }
  return result
}

/** @param isZoned whether the group has `replicasOnDifferent`. Without it, LINSTOR adds a tie-breaker if there is a third node. */
export async function createVolumes(lab: Lab, images: readonly SharedDisk[], isZoned: boolean): Promise<void> {
  await lab.until('LINSTOR answers', async () => Array.isArray(await linstor('nodes')))
  await setProperties({ ...PIRAEUS_DEFAULTS, ...SAFE_RESYNC, ...(isZoned && FAST_PING) })
  for (const { name, room, address } of lab.machines) {
    cpSync(CSI_PROGRAMS, join(lab.cluster.keeper.directory, name, 'shared/csi'), { recursive: true, dereference: true })
    const net = { name: 'default', address, satellite_port: 3366, satellite_encryption_type: 'PLAIN' }
    await linstor('nodes', { name, type: 'SATELLITE', net_interfaces: [net], props: { [ZONE]: room } })
  }
  await lab.cluster.kubectl('apply', '--filename', join(import.meta.dirname, 'node-pods.yaml'))
  await lab.until('all satellites are online', areOnline)
  for (const { vm } of images) {
    for (const name of ['a1', 'b1']) await createPool(name, `pool-${vm}`)
    const filter = { place_count: 2, storage_pool_list: [`pool-${vm}`], ...(isZoned && { replicas_on_different: [ZONE] }) }
    await linstor('resource-groups', { name: `group-${vm}`, select_filter: filter })
    await linstor(`resource-groups/group-${vm}/spawn`, { resource_definition_name: `pvc-${vm}`, volume_sizes: [VOLUME_KIB] })
  }
  await lab.until('the replicas are in sync', () => isInSync(lab.machine('a1')))
  // Through DRBD this takes minutes, so both replicas get the same content from outside.
  for (const { vm, file } of images)
    for (const name of ['a1', 'b1'])
      await run('dd', [`if=${file}`, `of=${join(lab.cluster.keeper.directory, name, `pool-${vm}`)}`, 'bs=1M', 'seek=1', 'conv=notrunc'])
}
