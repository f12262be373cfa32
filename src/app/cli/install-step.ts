/** The step of docs/install.md that comes next, for the last lines of `roomfence check`. Pure. */
import { areSatellitesPrepared } from '../../domain/piraeus/plan.ts'
import { classesSpanningRooms } from '../../domain/piraeus/storage-classes.ts'
import { hasSilentNode } from '../../report/conditions/site.ts'
import type { Cluster, Pod } from '../../report/preflight/cluster.ts'
import { satellitesInPodNetwork } from '../../report/preflight/linstor.ts'
import type { AgentStatus } from '../agent/queries/status.ts'

export interface InstallStep {
  /** Its heading on the page. */
  readonly heading: string
  readonly action: string
}

export const stepText = ({ heading, action }: InstallStep): string => `Next step: ${action}\nSee "${heading}" in docs/install.md.\n`

const RUN_PIRAEUS = 'run roomfence piraeus, and apply the change that it prints.'

type Storage = Pick<Cluster, 'linstor' | 'piraeus' | 'rooms' | 'roomLabel' | 'pods'>

/** What remains of step 3. A site may keep single volumes in one room on purpose, so one volume with a replica in each room is enough. */
function storageAction({ linstor, piraeus, rooms, roomLabel, pods }: Storage): string | undefined {
  if (typeof piraeus === 'object' && !(areSatellitesPrepared(piraeus) && classesSpanningRooms(piraeus, { roomLabel, rooms }).length > 0))
    return RUN_PIRAEUS
  if (linstor === undefined) return undefined
  if (linstor.problem !== undefined && typeof piraeus !== 'object') return 'check again with --linstor, because LINSTOR could not be read.'
  const roomCounts = linstor.resources.map(
    ({ replicas }) => new Set(replicas.filter(({ hasData }) => hasData).map(({ node }) => rooms.get(node))).size,
  )
  const isPrepared = satellitesInPodNetwork(pods).length === 0 && (roomCounts.length === 0 || roomCounts.some((count) => count > 1))
  return isPrepared ? undefined : "give DRBD the hosts' network, and each volume a replica in both rooms."
}

/** For `check --pre`. It cannot see whether the agents are armed, so it leaves the later steps to them. */
export function stepBeforeAgents(cluster: Storage): InstallStep {
  const isAgent = ({ labels }: Pod): boolean =>
    labels['app.kubernetes.io/name'] === 'roomfence' && labels['app.kubernetes.io/component'] === 'agent'
  if (!cluster.pods.some(isAgent))
    return { heading: '2. Install in dry run', action: 'install the chart with config.isDryRun=true, once you have built the release.' }
  const action = storageAction(cluster)
  if (action !== undefined) return { heading: '3. Prepare Piraeus', action }
  const heading = cluster.linstor?.isFreezing === true ? '7. Turn on freeze mode' : '4. Read the forecast'
  return { heading, action: 'roomfence is installed, so ask an agent: kubectl roomfence check' }
}

/** Undefined when the installation is complete, and during a fence or a loss in dry run, when an operator has other things to do. */
export function stepWithAgents({ node, room, isDryRun, members, overview, storage }: AgentStatus): InstallStep | undefined {
  if (members.some(({ standing, isInMaintenance }) => standing === 'fenced' && !isInMaintenance)) return undefined
  if (isDryRun && hasSilentNode(overview.site)) return undefined
  if (isDryRun && storage.network === 'pod') return { heading: '3. Prepare Piraeus', action: RUN_PIRAEUS }
  if (overview.site.witness === 'none')
    return { heading: '5. Set up the witness', action: 'set up a witness, and then add its address in witness.url.' }
  if (isDryRun) return { heading: '6. Arm', action: 'upgrade the Helm release with config.isDryRun=false.' }
  if (storage.volumes.some(({ hasFreezeMode, awaitsDisk }) => !hasFreezeMode && !awaitsDisk))
    return { heading: '7. Turn on freeze mode', action: RUN_PIRAEUS }
  // A real drill leaves the same trace as any other fence of a whole room.
  const rooms = [...Map.groupBy(members, (member) => member.room)]
  const other = rooms.find(([name]) => name !== room)?.[0]
  if (other === undefined || rooms.some(([, nodes]) => nodes.every(({ lastFence }) => lastFence > 0))) return undefined
  return {
    heading: '8. Drill',
    action: `rehearse the loss of a room: ROOMFENCE_NODE=${node} kubectl roomfence drill ${other}, and then with --for-real.`,
  }
}
