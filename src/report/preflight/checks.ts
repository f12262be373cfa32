/** The checks of `roomfence check --pre`, which use the API server only. Pure. */
import { firstNames } from '../../consensus/protocol/reasons.ts'
import { formatAdvice } from '../../lib/problem.ts'
import { type Check, fail, type Findings, warn } from '../check.ts'
import { assessRoomLoss } from '../room-loss/assess.ts'
import { isOfWholeRoom, type RoomProblem, unlistedDrivers } from '../room-loss/problems.ts'
import { type Cluster, type Nodes, roomsOf } from './cluster.ts'
import { linstorChecks } from './linstor.ts'
import { longhornChecks } from './longhorn.ts'
import { neighbourChecks, withoutVms } from './neighbours.ts'
import { piraeusChecks } from './piraeus.ts'
import { defaultPreferredRoom, roomLabelAdvice } from './room-settings.ts'

const OLDEST_KERNEL = [5, 14] as const

const isOld = (kernel: string): boolean => {
  const [major = 0, minor = 0] = kernel.split('.').map((part) => Number.parseInt(part, 10))
  return major < OLDEST_KERNEL[0] || (major === OLDEST_KERNEL[0] && minor < OLDEST_KERNEL[1])
}

/** `roomfence init` runs these too. It must not depend on the verdict on a room. */
export const nodeChecks: readonly Check<Nodes>[] = [
  {
    id: 'RoomLabelMissing',
    group: 'rooms',
    claim: 'every node that takes VMs has its room label',
    findings: ({ nodes, roomLabel }) => {
      const without = nodes.filter(
        ({ labels, taints }) => !labels[roomLabel] && !taints.some(({ effect }) => effect !== 'PreferNoSchedule'),
      )
      const text = `${firstNames(without.map(({ name }) => name))}: no label ${roomLabel}, so never fenced, and its VMs never come back`
      return without.length > 0 && fail(text, `kubectl label node ${without[0]?.name ?? ''} ${roomLabel}=ROOM`)
    },
  },
  {
    id: 'NotTwoRooms',
    group: 'rooms',
    claim: 'the labels name two rooms',
    detail: (cluster) =>
      `${roomsOf(cluster).join(' and ')}; ${defaultPreferredRoom(cluster.nodes, cluster.roomLabel)} wins a tie unless you set init.preferredRoom`,
    findings: (cluster) => {
      const rooms = roomsOf(cluster)
      return rooms.length !== 2 && fail(`rooms: ${rooms.join(', ') || 'none'}`, roomLabelAdvice(cluster.nodes, cluster.roomLabel))
    },
  },
  {
    id: 'NodeUnsupported',
    group: 'nodes',
    claim: 'every node has a processor and a kernel that roomfence knows',
    whyNotChecked: ({ nodes }) => nodes.every(({ system }) => system.kernel === '') && 'no node reports its system',
    findings: unsupportedNodes,
  },
]

function unsupportedNodes({ nodes }: Nodes): Findings {
  const others = nodes.filter(({ system }) => !['', 'amd64'].includes(system.architecture)).map(({ name }) => name)
  const old = nodes.filter(({ system }) => system.kernel !== '' && isOld(system.kernel)).map(({ name }) => name)
  return [
    others.length > 0 && fail(`${firstNames(others)}: not x86-64, and there is no image for it`, 'leave these nodes without VMs'),
    old.length > 0 && fail(`${firstNames(old)}: a kernel before ${OLDEST_KERNEL.join('.')}`, 'update the system of these nodes'),
  ]
}

/** Releases only warn of these, so they do not change the exit code. */
const warnOf =
  (...codes: readonly RoomProblem['code'][]): Check<Cluster>['findings'] =>
  ({ problems }) =>
    [...problems].map(([room, all]) =>
      all.map(({ code, reason, next }) => codes.includes(code) && warn(`without ${room}: ${reason}`, next)),
    )

function controlPlaneFindings({ problems }: Cluster): Findings {
  const losses = [...problems].map(([room, all]) => assessRoomLoss(room, all))
  // What is unknown is usually the same for both rooms.
  const unknowns = new Map(losses.flatMap((loss) => loss.unknowns.filter(isOfWholeRoom)).map((one) => [formatAdvice(one), one]))
  return [
    losses.map(({ room, obstacles }) =>
      obstacles.map(({ code, reason, next }) => code === 'ControlPlaneLost' && fail(`NO for ${room}: ${reason}`, next)),
    ),
    [...unknowns.values()].map(({ reason, next }) => warn(`unknown: ${reason}`, next)),
  ]
}

const withoutRooms = ({ problems }: Cluster): string | false => problems.size === 0 && 'no node has a room label'

export const preflightChecks: readonly Check<Cluster>[] = [
  {
    id: 'ControlPlaneLost',
    group: 'rooms',
    claim: 'the control plane survives the loss of either room',
    whyNotChecked: withoutRooms,
    findings: controlPlaneFindings,
  },
  ...nodeChecks,
  {
    id: 'NoCapacity',
    group: 'rooms',
    claim: 'each room has capacity for the workloads of the other',
    whyNotChecked: withoutRooms,
    findings: warnOf('NoCapacity', 'VmPreempted'),
  },
  {
    id: 'VmUnprotected',
    group: 'rooms',
    claim: 'nothing in the spec of a VM keeps it from restarting',
    whyNotChecked: (cluster) =>
      withoutRooms(cluster) ||
      withoutVms(cluster) ||
      [...cluster.problems.values()].flat().find(({ code }) => code === 'VmsNotChecked')?.reason,
    findings: warnOf('VmsStayDown', 'VmsUnknown'),
  },
  {
    id: 'DrbdDriverUnlisted',
    group: 'storage',
    claim: 'every CSI driver with DRBD volumes is listed',
    isInUse: () => false,
    findings: ({ problems }) => unlistedDrivers([...problems.values()]).map(({ reason, next }) => warn(reason, next)),
  },
  {
    id: 'DependencyInOneRoom',
    group: 'rooms',
    claim: 'no webhook, and no controller that tolerates a fence, runs in one room only',
    whyNotChecked: withoutRooms,
    findings: warnOf('WebhookLost', 'Webhook', 'WebhooksNotRead', 'TolerantController'),
  },
  ...neighbourChecks,
  ...longhornChecks,
  ...piraeusChecks,
  ...linstorChecks,
]
