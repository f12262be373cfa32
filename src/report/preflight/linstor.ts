/** The DRBD checks of `roomfence check --pre`, based on LINSTOR's configuration. Pure. */
import { firstNames } from '../../consensus/protocol/reasons.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import { isLabel } from '../../domain/piraeus/placement.ts'
import { hasPassphraseSecret, PASSPHRASE_NOTE, PASSPHRASE_STEP } from '../../domain/piraeus/storage-classes.ts'
import { dropsInheritedPeerOptions, isAtLeast, SAFE_RESYNC } from '../../domain/piraeus/versions.ts'
import { at } from '../../lib/kubernetes/reading.ts'
import { inUseName, resourceOfHandle, volumeFormOf } from '../../lib/kubernetes/volumes.ts'
import { formatAdvice } from '../../lib/problem.ts'
import { type Check, fail, type Findings, flatten, warn } from '../check.ts'
import { type Cluster, imagesOf, type Pod } from './cluster.ts'
import {
  addReplica,
  clientOf,
  groupsInOneRoom,
  groupsWithUnsafeResync,
  roomsWithout,
  safeResyncOn,
  spreadGroup,
  withData,
} from './linstor-commands.ts'
import { RUN_PIRAEUS } from './piraeus.ts'
import type { DrbdResource, Linstor, LinstorNode, Pair } from './read-linstor.ts'

const MAX_LISTED = 3

/** Volumes with the same finding are named together. */
function byVolume<Volume extends { readonly name: string }>(volumes: readonly Volume[], judge: (volume: Volume) => Findings): Findings {
  const found = volumes.flatMap((volume) => flatten(judge(volume)).map((finding) => ({ name: volume.name, finding })))
  return [...Map.groupBy(found, ({ finding }) => formatAdvice(finding)).values()].map((same) => {
    const names = same.map(({ name }) => name)
    return same[0] && { ...same[0].finding, reason: `${firstNames(names, MAX_LISTED)}: ${same[0].finding.reason}` }
  })
}

const ofLinstor = { group: 'storage', isInUse: ({ linstor }: Cluster) => linstor !== undefined } as const

const UNREAD = 'LINSTOR could not be read'

/** A check that needs LINSTOR's answers. `LinstorUnreadable` warns if there are none. */
const check = (id: string, claim: string, findings: (linstor: Linstor, cluster: Cluster) => Findings): Check<Cluster> => ({
  ...ofLinstor,
  id,
  claim,
  whyNotChecked: ({ linstor }) => linstor?.problem !== undefined && UNREAD,
  findings: (cluster) => cluster.linstor !== undefined && cluster.linstor.problem === undefined && findings(cluster.linstor, cluster),
})

const checkVolumes: typeof check = (id, claim, findings) => ({
  ...check(id, claim, findings),
  whyNotChecked: ({ linstor }) => (linstor?.problem === undefined ? linstor?.resources.length === 0 && 'there is no volume yet' : UNREAD),
})

const checkEach = (id: string, claim: string, judge: (resource: DrbdResource, cluster: Cluster, linstor: Linstor) => Findings) =>
  checkVolumes(id, claim, (linstor, cluster) => byVolume(linstor.resources, (resource) => judge(resource, cluster, linstor)))

/** A long list of commands would hide the other findings. */
const firstCommands = (lists: readonly (readonly string[])[]): string =>
  `${lists.slice(0, MAX_LISTED).flat().join('; ')}${lists.length > MAX_LISTED ? '. Then check again, or print all commands with roomfence piraeus' : ''}`

/** linstor-csi takes a fast failover for a live migration, and then leaves the option on. */
function twoPrimaries({ resources }: Linstor, cluster: Cluster): Findings {
  const { volumes = [], attachments } = cluster
  const attached = Map.groupBy(attachments ?? [], ({ persistentVolume }) => persistentVolume)
  const migrating = volumes.filter(({ name }) => (attached.get(name)?.length ?? 0) > 1).map(({ handle }) => resourceOfHandle(handle))
  const left = resources.filter(
    ({ name, allowsTwoPrimaries, twoPrimaryPairs = [] }) => (allowsTwoPrimaries || twoPrimaryPairs.length > 0) && !migrating.includes(name),
  )
  const names = left.map(({ name }) => name)
  const onDefinitions = left.flatMap(({ name, allowsTwoPrimaries }) => (allowsTwoPrimaries ? [name] : []))
  const unset = `${clientOf(cluster)} resource-definition drbd-options --unset-allow-two-primaries`
  const command = [
    ...(onDefinitions.length > 1
      ? [`for volume in ${onDefinitions.join(' ')}; do ${unset} $volume; done`]
      : onDefinitions.map((name) => `${unset} ${name}`)),
    ...left.flatMap(({ name, twoPrimaryPairs = [] }) =>
      twoPrimaryPairs.map(
        (pair) => `${clientOf(cluster)} resource-connection drbd-peer-options --unset-allow-two-primaries ${pair.join(' ')} ${name}`,
      ),
    ),
  ].join('; ')
  return (
    names.length > 0 &&
    warn(
      `${firstNames(names, MAX_LISTED)}: allow-two-primaries is on, so DRBD would not refuse a second writer`,
      attachments === undefined ? `unless a live migration is under way: ${command}` : command,
    )
  )
}

/** LINSTOR 1.35.3 turns `auto-diskful` off with -1. */
const isSet = (value = ''): boolean => !['false', '', '-1'].includes(value.toLowerCase())

const nodeFindings = ({ name, isGivenUp, options }: LinstorNode, client: string): Findings => [
  isGivenUp &&
    warn(
      `${name} gets no replica, and loses those that it had: it was evicted or evacuated`,
      `when it is well: ${client} node restore ${name}`,
    ),
  ...['AutoEvictAllowEviction', 'auto-diskful']
    .filter((option) => isSet(options[option]))
    .map((option) =>
      warn(
        `${option} is set on ${name} itself: its replicas change while a room is lost`,
        `${client} node set-property ${name} DrbdOptions/${option}`,
      ),
    ),
]

function volumeFindings({ volumes = [], attachments = [], nodes }: Cluster): Findings {
  const attached = new Set(attachments.map(({ nodeName, persistentVolume }) => `${nodeName} ${persistentVolume}`))
  return byVolume(volumes, (volume) => {
    const form = volumeFormOf(volume.handle, volume.attributes ?? [])
    // The node rebooted before its pod was deleted. The kubelet cannot unmount the volume, and keeps its back-off for the next mount.
    const stale = nodes.filter(
      ({ name, isReady, volumesInUse }) => isReady && volumesInUse.includes(inUseName(volume)) && !attached.has(`${name} ${volume.name}`),
    )
    return [
      form.kind === 'unknown' &&
        warn(`${form.unknown} is unknown to roomfence, so its pods wait for the slowest proof`, 'upgrade roomfence, or report this form'),
      stale.map(({ name }) =>
        warn(
          `the kubelet of ${name} lists it as in use without a VolumeAttachment, which can delay a failover to that node by minutes`,
          `unless a pod is starting or stopping there now, restart the kubelet of ${name}`,
        ),
      ),
    ]
  })
}

const isSatellite = (pod: Pod): boolean =>
  pod.name.includes('linstor-satellite') ||
  (!pod.name.includes('controller') && imagesOf(pod).some((image) => image.includes('piraeus-server')))

/** Outside the hosts' network, DRBD's connections end with the satellite's pod. */
export const satellitesInPodNetwork = (pods: readonly Pod[]): readonly string[] =>
  pods.filter((pod) => isSatellite(pod) && at(pod.spec, 'hostNetwork') !== true).map(fullName)

/** A VM may attach without a disk on any node, so each replica can get a connection to each node. */
function pairsOf(resource: DrbdResource, rooms: Cluster['rooms'], isAcross: boolean): readonly Pair[] {
  const pairs = withData(resource).flatMap((a) => [...rooms.keys()].map((b): Pair => [a, b]))
  return pairs.filter(([a, b]) => a !== b && (rooms.get(a) !== rooms.get(b)) === isAcross)
}

const DEFAULTS: Readonly<Record<string, string>> = { fencing: 'dont-care', protocol: 'C' }

/** The first value of a network option on these connections that is not `wanted`. */
const otherValue = ({ connectionOptionOf }: DrbdResource, pairs: readonly Pair[], option: string, wanted: string): string | undefined =>
  pairs.map((pair) => connectionOptionOf(`Net/${option}`, pair) ?? DEFAULTS[option] ?? 'not set').find((value) => value !== wanted)

const FREEZING = 'resource-and-stonith'

const setOnController = (option: string, value: string): string =>
  `set DrbdOptions/${option}=${value} on the controller, and remove other values from groups, definitions and connections: docs/install.md`

const wrongOptions = (resource: DrbdResource, pairs: readonly Pair[], wanted: Readonly<Record<string, string>>, verb: string): Findings =>
  Object.entries(wanted).map(([option, value]) => {
    const found = otherValue(resource, pairs, option, value)
    return found !== undefined && warn(`${option} is ${found}, ${verb} ${value}`, setOnController(`Net/${option}`, value))
  })

const usesFreezeMode = (resource: DrbdResource, rooms: Cluster['rooms']): boolean =>
  pairsOf(resource, rooms, true).some((pair) => resource.connectionOptionOf('Net/fencing', pair) === FREEZING)

/**
 * A LINSTOR node without a room is a satellite in a third place, or a node of a room under another name. It is the second if it has a
 * room's label in LINSTOR, or if it holds data while LINSTOR lacks a node of the rooms and does not place it elsewhere.
 */
function isMisnamed({ node, hasData }: DrbdResource['replicas'][number], { nodes, rooms, roomLabel }: Cluster, linstor: Linstor): boolean {
  if (rooms.has(node) || nodes.some(({ name }) => name === node)) return false
  const options = Object.entries(linstor.nodes.find(({ name }) => name === node)?.options ?? {})
  const [, room] = options.find(([property]) => isLabel(property, roomLabel)) ?? []
  if (room !== undefined) return [...rooms.values()].includes(room)
  return hasData && [...rooms.keys()].some((member) => !linstor.nodes.some(({ name }) => name === member))
}

/** DRBD passes states on through every peer. One that reaches both rooms during a link cut decides differently from the agents. */
const peersOutside = (resource: DrbdResource, cluster: Cluster, linstor: Linstor): Findings =>
  resource.replicas
    .filter((replica) => !cluster.rooms.has(replica.node) && !isMisnamed(replica, cluster, linstor))
    .map(({ node, hasData, isTieBreaker }) => {
      const reason = `${node} is outside both rooms. After a link cut, DRBD outdates replicas through it, so roomfence would stop VMs that cannot restart until the link returns`
      if (hasData)
        return warn(reason, 'it holds data, so keep it. Before you arm roomfence, read docs/limits.md, "A DRBD peer outside both rooms"')
      if (!isTieBreaker) return warn(reason, `move the workload of ${node} into a room`)
      const isFreezing = usesFreezeMode(resource, cluster.rooms) && (resource.optionOf('Resource/quorum') ?? 'off') === 'off'
      return warn(
        reason,
        isFreezing
          ? `freeze mode needs no tie-breaker, and this one holds no data: ${clientOf(cluster)} resource delete ${node} ${resource.name}`
          : 'keep it for now, and turn on freeze mode right after arming. That removes the tie-breakers',
      )
    })

function volumesInOneRoom(linstor: Linstor, cluster: Cluster): Findings {
  const roomsOfData = (resource: DrbdResource) => [...new Set(withData(resource).flatMap((node) => cluster.rooms.get(node) ?? []))]
  const lacking = linstor.resources.filter((resource) => !resource.isWithoutDrbd && roomsWithout(resource, cluster.rooms).length > 0)
  return [
    byVolume(
      linstor.resources,
      ({ isWithoutDrbd }) =>
        isWithoutDrbd &&
        warn('it has no DRBD layer, so its pods never fail over', 'move the data to a StorageClass whose layerList has drbd'),
    ),
    [...Map.groupBy(lacking, (resource) => roomsOfData(resource).join(', ') || 'no room')].map(([where, resources]) =>
      warn(
        `${firstNames(
          resources.map(({ name }) => name),
          MAX_LISTED,
        )}: replicas in ${where} alone`,
        firstCommands(resources.map((resource) => addReplica(resource, linstor, cluster))),
      ),
    ),
  ]
}

function resyncFindings(resource: DrbdResource, cluster: Cluster, linstor: Linstor): Findings {
  const option = 'PeerDevice/resync-without-replication'
  const pairs = [true, false].flatMap((isAcross) => pairsOf(resource, cluster.rooms, isAcross))
  const found = pairs.map((pair) => resource.connectionOptionOf(option, pair)?.toLowerCase() ?? 'not set').find((value) => value !== 'no')
  if (found === undefined) return []
  const { version = '' } = linstor
  const risk = 'so on DRBD 9.3 a resync can miss a write of a diskless VM'
  if (found !== 'not set')
    return warn(
      `resync-without-replication is ${found}, ${risk}`,
      `set ${SAFE_RESYNC.name} to no on the group, definition or connection that has it`,
    )
  if (dropsInheritedPeerOptions(version))
    return warn(
      `resync-without-replication is not set on its group, and in LINSTOR ${version} a live migration undoes the controller's value, ${risk}`,
      firstCommands(groupsWithUnsafeResync(linstor).map((group) => [safeResyncOn(group, cluster)])),
    )
  return warn(
    `resync-without-replication is not set, ${risk}`,
    isAtLeast(version, '1.33.0') === false
      ? `before you load DRBD 9.3, upgrade LINSTOR ${version} to 1.33 or newer`
      : `${clientOf(cluster)} controller set-property ${SAFE_RESYNC.name} ${SAFE_RESYNC.value}`,
  )
}

export const linstorChecks: readonly Check<Cluster>[] = [
  {
    ...ofLinstor,
    id: 'LinstorUnreadable',
    claim: 'LINSTOR says how its volumes are configured',
    findings: (cluster) => [
      cluster.linstor?.problem !== undefined &&
        warn(
          cluster.linstor.problem,
          'give its address with --linstor, as apiTLS and an external controller need: docs/integrations/linstor.md, "Check"',
        ),
      byVolume(
        cluster.linstor?.resources ?? [],
        ({ hasUnreadConnections }) =>
          hasUnreadConnections && warn('LINSTOR did not list its connections, which may have options of their own', 'check again'),
      ),
      volumeFindings(cluster),
    ],
  },
  checkEach('LinstorNodeNames', 'LINSTOR calls its nodes as Kubernetes does', ({ replicas }, cluster, linstor) => {
    const unknown = replicas.filter((replica) => isMisnamed(replica, cluster, linstor)).map(({ node }) => node)
    return unknown.length > 0 && fail(`${unknown.join(', ')} is no Node with a room`, 'write its name into drbd.peerNames')
  }),
  checkEach('DrbdPeerOutsideRooms', 'every DRBD peer is in one of the rooms', peersOutside),
  checkVolumes('VolumeInOneRoom', 'every volume has a replica in each room', volumesInOneRoom),
  checkVolumes('NewVolumesInOneRoom', 'new volumes get a replica in each room', (linstor, cluster) => {
    const groups = groupsInOneRoom(linstor, cluster)
    return (
      groups.length > 0 &&
      warn(
        `${firstNames(
          groups.map(({ group }) => group),
          MAX_LISTED,
        )}: this resource group may put all replicas of a new volume into one room`,
        `create no more volumes from its StorageClass, which would reset the group. Then: ${firstCommands(groups.map((one) => [spreadGroup(one, cluster)]))}`,
      )
    )
  }),
  {
    ...checkVolumes('LinstorPassphrase', 'LINSTOR gets its passphrase by itself', ({ resources }, { piraeus }) => {
      if (!resources.some(({ isEncrypted }) => isEncrypted)) return []
      if (typeof piraeus !== 'object')
        return warn(PASSPHRASE_NOTE, 'give the controller its passphrase in linstor.toml or MASTER_PASSPHRASE')
      return !hasPassphraseSecret(piraeus) && warn(PASSPHRASE_NOTE, PASSPHRASE_STEP)
    }),
    isInUse: ({ linstor }) => linstor?.resources.some(({ isEncrypted }) => isEncrypted) === true,
  },
  checkEach('ReplicaOutdated', 'every replica is UpToDate', ({ replicas }, cluster) =>
    replicas
      .filter(({ hasData, disk }) => hasData && disk !== 'UpToDate')
      .map(({ node, disk }) =>
        warn(
          disk === undefined ? `LINSTOR does not know the replica on ${node}` : `the replica on ${node} is ${disk}`,
          `without it, the loss of the other room costs data. See ${clientOf(cluster)} resource list --faulty`,
        ),
      ),
  ),
  checkEach('LinstorChangesReplicas', 'LINSTOR neither adds nor gives up replicas by itself', ({ optionOf, ...resource }, cluster) => [
    resource.isBalanced &&
      withData(resource).length > resource.placeCount &&
      warn(
        `the balance task deletes replicas beyond the place count of ${resource.placeCount}, possibly a room's only one`,
        `${clientOf(cluster)} controller set-property BalanceResourcesEnabled false`,
      ),
    optionOf('AutoEvictAllowEviction')?.toLowerCase() === 'true' &&
      warn(
        'it gives up replicas of a lost room after a time (AutoEvictAllowEviction)',
        `${clientOf(cluster)} controller set-property DrbdOptions/AutoEvictAllowEviction false`,
      ),
    isSet(optionOf('auto-diskful')) &&
      warn('it makes new replicas on survivors while a room is lost (auto-diskful)', 'unset DrbdOptions/auto-diskful where it is set'),
  ]),
  check('LinstorEviction', 'LINSTOR has evicted no node, and cannot evict one', ({ nodes }, cluster) =>
    nodes.map((node) => nodeFindings(node, clientOf(cluster))),
  ),
  checkVolumes('TwoPrimariesAllowed', 'no volume allows two Primaries outside a live migration', twoPrimaries),
  checkEach('FreezeModeMissing', 'every volume has freeze mode between the rooms', (resource, { rooms }) =>
    wrongOptions(resource, pairsOf(resource, rooms, true), { fencing: FREEZING, protocol: 'C' }, 'must be'),
  ),
  check(
    'NewVolumesWithoutFreezeMode',
    'new volumes get freeze mode',
    ({ isFreezing, resources }, { rooms }) =>
      isFreezing === false &&
      !resources.some((resource) => usesFreezeMode(resource, rooms)) &&
      warn('freeze mode is off', 'turn it on once the agents are armed: step 7 of docs/install.md'),
  ),
  checkEach(
    'FreezeModeInsideRoom',
    'freeze mode also covers connections inside a room',
    (resource, { rooms }) =>
      usesFreezeMode(resource, rooms) &&
      otherValue(resource, pairsOf(resource, rooms, false), 'fencing', FREEZING) !== undefined &&
      warn('a VM on a node without a replica can leave the replica in its own room behind', setOnController('Net/fencing', FREEZING)),
  ),
  checkEach('QuorumOn', "DRBD's quorum is off", (resource, { rooms }) => {
    const { replicas, optionOf, isQuorumFixed } = resource
    const quorum = optionOf('Resource/quorum') ?? 'off'
    const breaker = replicas.find(({ isTieBreaker }) => isTieBreaker)
    const room = breaker && rooms.get(breaker.node)
    const effect =
      breaker && room === undefined
        ? ', with the tie-breaker outside both rooms: DRBD decides a link cut for each volume, before the agents do'
        : `${breaker ? `, with the tie-breaker in ${room}` : ''}: without that room, the other room's writers wait for the fence`
    // With neither quorum nor fencing, drbd-reactor no longer moves an NFS export.
    const next = usesFreezeMode(resource, rooms)
      ? 'set DrbdOptions/Resource/quorum=off on the controller. LINSTOR up to 1.30 needs more: docs/integrations/linstor.md, "Older versions"'
      : 'keep quorum until you turn freeze mode on, and then change both together: docs/install.md'
    if (quorum !== 'off') return warn(`quorum is ${quorum}${effect}`, next)
    return !isQuorumFixed && warn('quorum is automatic: LINSTOR turns it on at the next diskless attach', next)
  }),
  checkEach('SlowReconnect', 'DRBD notices a lost peer within a second, and reconnects by itself', (resource, { rooms }) =>
    wrongOptions(resource, pairsOf(resource, rooms, true), { 'ping-int': '1', 'rr-conflict': 'retry-connect' }, 'better'),
  ),
  checkEach('DrbdDemotesWriters', 'DRBD does not demote a frozen writer by itself', (resource, { rooms }) => {
    const option = 'Resource/on-suspended-primary-outdated'
    return (
      usesFreezeMode(resource, rooms) &&
      resource.optionOf(option) === 'force-secondary' &&
      warn(
        'on-suspended-primary-outdated is force-secondary: DRBD can acknowledge the frozen writes of a running VM, and then drop them',
        setOnController(option, 'disconnect'),
      )
    )
  }),
  checkEach('NoDataFailsIo', 'a VM waits if it has no replica to read', (resource, { rooms }) => {
    const option = 'Resource/on-no-data-accessible'
    return (
      usesFreezeMode(resource, rooms) &&
      resource.optionOf(option) !== 'suspend-io' &&
      warn(
        'on-no-data-accessible is not suspend-io: a diskless VM can get I/O errors, or read old data just after a resync',
        setOnController(option, 'suspend-io'),
      )
    )
  }),
  // LINSTOR's API does not tell the version of DRBD, so this also warns before 9.3.
  checkEach('ResyncWithoutReplication', 'DRBD replicates writes during a resync', resyncFindings),
  {
    ...ofLinstor,
    id: 'DrbdInPodNetwork',
    claim: "DRBD uses the hosts' network",
    whyNotChecked: ({ pods }) => !pods.some(isSatellite) && 'no satellite runs in a pod',
    findings: ({ linstor, rooms, pods }) => {
      const satellites = satellitesInPodNetwork(pods)
      if (linstor === undefined || satellites.length === 0) return []
      const reason = `${firstNames(satellites, MAX_LISTED)} ${satellites.length === 1 ? 'uses' : 'use'} the pod network`
      const next = `give the satellites hostNetwork: true; ${RUN_PIRAEUS}`
      return linstor.isFreezing === true || linstor.resources.some((resource) => usesFreezeMode(resource, rooms))
        ? fail(`${reason} in freeze mode: every satellite restart freezes the writers`, next)
        : warn(`${reason}: replication stops at every satellite restart`, next)
    },
  },
]
