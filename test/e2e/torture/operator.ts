/** What an operator does for a site that does not recover by itself. Unlike the judge, an operator hears the agents' alarms. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { readStatus } from '../../../src/app/agent/requests/client.ts'
import { UNFENCE_ANNOTATION } from '../../../src/domain/failover/fence/names.ts'
import type { AgentStatus } from '../../../src/testbed/demo/run/progress.ts'
import { DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { amend, readAll } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import { stretched } from '../../support/timing.ts'
import { run } from '../pod/image/run.ts'
import { missingWrites } from './judge.ts'
import { AS_TARGET, type NodeName, type Volume, VOLUMES } from './layout.ts'
import { agentOf, type Site } from './site.ts'

const RESTART_MS = 10_000
const ABOUT_DATA = new Set(['replica-skipped', 'replicas-differ'])

const isAboutVmData = ({ kind, resource }: { readonly kind: string; readonly resource: string }): boolean =>
  ABOUT_DATA.has(kind) && VOLUMES.some(({ name }) => name === resource)

/** For each volume of which an agent says that a replica may be stale: the nodes whose own agent calls it suspect. */
export async function doubtedVolumes({ nodes }: Site): Promise<ReadonlyMap<string, readonly string[]>> {
  const alarmsOf = async ({ name, paths }: Site['nodes'][number]) => {
    const status = (await readStatus(paths.agentState, stretched(5_000)).catch(() => undefined)) as AgentStatus | undefined
    return (status?.storage.alarms ?? []).filter(isAboutVmData).map((alarm) => ({ ...alarm, node: name }))
  }
  const byVolume = Map.groupBy((await Promise.all(nodes.map(alarmsOf))).flat(), ({ resource }) => resource)
  return new Map([...byVolume].map(([name, alarms]) => [name, alarms.filter(({ node, peer }) => node === peer).map(({ node }) => node)]))
}

/** Whether this backing disk has every acknowledged write. */
export function isComplete({ guests, history }: Site, volume: Volume, node: NodeName): boolean {
  const { beganAtMs, stamps } = guests.disksOf(volume)
  return missingWrites(history.of(volume.name), { beganAtMs, stamps: new Map([[node, stamps.get(node) ?? []]]) }).length === 0
}

/** @returns false if the VM does not run, or is migrating already */
export function migrate({ store, linstor }: Site, vmiName: string): boolean {
  const isRunning = readAll(store, 'virtualmachineinstances').some(
    ({ metadata, status }) => metadata.name === vmiName && status?.phase === 'Running',
  )
  if (!isRunning || linstor.isMigrating(vmiName)) return false
  const metadata = { generateName: `${vmiName}-`, namespace: DEMO_NAMESPACE }
  store.create('virtualmachineinstancemigrations', { metadata, spec: { vmiName } })
  return true
}

/** Follows "A suspect replica" in docs/drbd-repairs.md. This operator always knows which replica is complete, and chooses none if none is. */
export async function settleDoubt(site: Site, volume: Volume): Promise<void> {
  const writer = site.history.of(volume.name).at(-1)?.node
  const suspects = (await doubtedVolumes(site)).get(volume.name) ?? []
  if (suspects.some((node) => node === writer) && suspects.length < volume.replicas.length && migrate(site, volume.name))
    return site.note(`migrating ${volume.name} off its suspect replica on ${writer}`)
  const complete = volume.replicas.filter((node) => isComplete(site, volume, node))
  const kept = complete.find((node) => node === writer) ?? complete[0]
  if (kept === undefined) return
  const words = ['use-replica', '--resource', volume.name, '--by', 'operator', '--config', join(site.directory, `${kept}.yaml`)]
  site.note(
    `use-replica for ${volume.name} on ${kept}: ${(await run(process.execPath, [agentOf(site.directory, kept), ...words]).catch(String)).replaceAll('\n', ' ')}`,
  )
}

export function unfence({ store }: Site, name: string): void {
  amend(store, 'nodes', { name }, ({ metadata }) => void (metadata.annotations = { ...metadata.annotations, [UNFENCE_ANNOTATION]: 'true' }))
}

async function kill({ history }: Site, vm: string): Promise<void> {
  for (const pid of new Set(history.of(vm).map(({ instance }) => Number(instance.split('/')[1])))) {
    // A power loss ends a VM without a record.
    if ((await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')).includes(`"${vm}"`)) process.kill(pid, 'SIGKILL')
  }
}

/** Follows "A frozen migration" in docs/drbd-repairs.md. */
export async function endMigration(site: Site, { name }: Volume): Promise<void> {
  site.note(`ending the target of the migration of ${name}`)
  await kill(site, `${name}${AS_TARGET}`)
}

/**
 * Kills a VM that does not write, because the demotion of its volume would acknowledge its frozen writes. After a migration, the other
 * node can be a frozen Primary too.
 */
export async function restartVm(site: Site, volume: Volume): Promise<void> {
  const { guests, linstor, store, signal } = site
  await kill(site, volume.name)
  const demote = async (node: NodeName) => guests.shell(node, `drbdsetup secondary --force ${volume.name}`, signal).catch(() => undefined)
  await Promise.all(linstor.nodesOf(volume).map(demote))
  store.remove('virtualmachineinstances', DEMO_NAMESPACE, volume.name)
  // A command of LINSTOR would undo those that follow.
  await sleep(stretched(RESTART_MS), undefined, { signal })
}

/** Follows "A refused connection" and "No current replica is left" in docs/drbd-repairs.md. @returns whether it has accepted a replica */
export async function reconnect(site: Site, volume: Volume, isWriting: boolean): Promise<boolean> {
  const { guests, linstor, signal } = site
  const { name, replicas } = volume
  const onNode = async (node: NodeName, script: string) => guests.shell(node, script, signal).catch(() => undefined)
  const disks = await Promise.all(replicas.map(async (node) => onNode(node, `drbdsetup dstate ${volume.minor}`)))
  const kept = disks.some((disk) => disk?.startsWith('UpToDate')) ? undefined : replicas.find((node) => isComplete(site, volume, node))
  for (const node of linstor.nodesOf(volume)) {
    // A diskless resource can keep a data generation that no replica has.
    const reset = replicas.includes(node) || isWriting ? '' : `drbdsetup down ${name} ||`
    await onNode(node, `${reset} drbdadm -c /run/${name}.res disconnect --force ${name}`)
  }
  if (kept !== undefined) await onNode(kept, `drbdsetup primary --force ${name}; drbdsetup secondary ${name}`)
  for (const node of linstor.nodesOf(volume)) linstor.adjust(node, [volume])
  return kept !== undefined
}
