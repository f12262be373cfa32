/** What an operator does for a site that does not recover by itself. Unlike the judge, an operator hears the agents' alarms. */
import { join } from 'node:path'
import { readStatus } from '../../../src/app/agent/requests/client.ts'
import { UNFENCE_ANNOTATION } from '../../../src/domain/failover/fence/names.ts'
import type { AgentStatus } from '../../../src/testbed/demo/run/progress.ts'
import { DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { amend } from '../../../src/testbed/stand-ins/cluster/objects.ts'
import { stretched } from '../../support/timing.ts'
import { run } from '../pod/image/run.ts'
import { missingWrites } from './judge.ts'
import type { NodeName, Volume } from './layout.ts'
import type { Site } from './site.ts'

const ABOUT_DATA = new Set(['replica-skipped', 'replicas-differ'])

/** The volumes of which an agent says that a replica may be stale. */
export async function doubtedVolumes({ nodes }: Site): Promise<ReadonlySet<string>> {
  const statuses = await Promise.all(nodes.map(async ({ paths }) => readStatus(paths.agentState, stretched(5_000)).catch(() => undefined)))
  const alarms = (statuses as readonly (AgentStatus | undefined)[]).flatMap((status) => status?.storage.alarms ?? [])
  return new Set(alarms.filter(({ kind }) => ABOUT_DATA.has(kind)).map(({ resource }) => resource))
}

/** Whether this backing disk has every acknowledged write. */
export function isComplete({ guests, history }: Site, volume: Volume, node: NodeName): boolean {
  const { beganAtMs, stamps } = guests.disksOf(volume)
  return missingWrites(history.of(volume.name), { beganAtMs, stamps: new Map([[node, stamps.get(node) ?? []]]) }).length === 0
}

/** This operator always knows which replica is complete, and chooses none if none is. */
export async function chooseReplica(site: Site, volume: Volume): Promise<void> {
  const writer = site.history.of(volume.name).at(-1)?.node
  const complete = volume.replicas.filter((node) => isComplete(site, volume, node))
  const kept = complete.find((node) => node === writer) ?? complete[0]
  if (kept === undefined) return
  const words = ['use-replica', '--resource', volume.name, '--by', 'operator', '--config', join(site.directory, `${kept}.yaml`)]
  site.note(
    `use-replica for ${volume.name} on ${kept}: ${(await run(process.execPath, [site.agent, ...words]).catch(String)).replaceAll('\n', ' ')}`,
  )
}

export function unfence({ store }: Site, name: string): void {
  amend(store, 'nodes', { name }, ({ metadata }) => void (metadata.annotations = { ...metadata.annotations, [UNFENCE_ANNOTATION]: 'true' }))
}

export const restartVm = ({ store }: Site, { name }: Volume): void => void store.remove('virtualmachineinstances', DEMO_NAMESPACE, name)

export async function reconnect({ guests, linstor, signal }: Site, volume: Volume): Promise<void> {
  const { name, replicas } = volume
  for (const node of linstor.nodesOf(volume)) {
    // A diskless resource can keep a data generation that no replica has.
    const reset = replicas.includes(node) ? '' : `drbdsetup secondary --force ${name}; sleep 1; drbdsetup down ${name} ||`
    await guests.shell(node, `${reset} drbdadm -c /run/${name}.res disconnect --force ${name}`, signal).catch(() => undefined)
  }
  for (const node of linstor.nodesOf(volume)) linstor.adjust(node, [volume])
}
