/** The DRBD checks of `roomfence check --pre`, based on LINSTOR's configuration. Pure. */
import { firstNames } from '../../consensus/protocol/reasons.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import { SET_SAFE_RESYNC } from '../../domain/piraeus/plan.ts'
import { at } from '../../lib/kubernetes/reading.ts'
import { inUseName, resourceOfHandle, volumeFormOf } from '../../lib/kubernetes/volumes.ts'
import { formatAdvice } from '../../lib/problem.ts'
import { type Check, fail, type Findings, flatten, warn } from '../check.ts'
import { type Cluster, imagesOf, type Pod } from './cluster.ts'
import { RUN_PIRAEUS } from './piraeus.ts'
import type { DrbdResource, Linstor, LinstorNode } from './read-linstor.ts'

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

/** A check that needs LINSTOR's answers. Without them it warns, because nothing is known. */
const check = (id: string, claim: string, findings: (linstor: Linstor, cluster: Cluster) => Findings): Check<Cluster> => ({
  ...ofLinstor,
  id,
  claim,
  findings: (cluster) =>
    cluster.linstor &&
    (cluster.linstor.problem === undefined ? findings(cluster.linstor, cluster) : warn('not checked', 'add --linstor URL')),
})

const checkEach = (
  id: string,
  claim: string,
  judge: (resource: DrbdResource, rooms: Cluster['rooms'], roomLabel: string) => Findings,
): Check<Cluster> => ({
  ...check(id, claim, ({ resources }, { rooms, roomLabel }) => byVolume(resources, (resource) => judge(resource, rooms, roomLabel))),
  detail: ({ linstor }) => (linstor?.resources.length === 0 ? 'there is no volume yet' : ''),
})

/** linstor-csi takes a fast failover for a live migration, and then leaves the option on. */
function twoPrimaries({ resources }: Linstor, { volumes = [], attachments }: Cluster): Findings {
  const attached = Map.groupBy(attachments ?? [], ({ persistentVolume }) => persistentVolume)
  const migrating = volumes.filter(({ name }) => (attached.get(name)?.length ?? 0) > 1).map(({ handle }) => resourceOfHandle(handle))
  const names = resources.filter(({ name, allowsTwoPrimaries }) => allowsTwoPrimaries && !migrating.includes(name)).map(({ name }) => name)
  const unset = 'linstor resource-definition drbd-options --unset-allow-two-primaries'
  const command = names.length === 1 ? `${unset} ${names.join()}` : `for volume in ${names.join(' ')}; do ${unset} $volume; done`
  return (
    names.length > 0 &&
    warn(
      `${firstNames(names, MAX_LISTED)}: allow-two-primaries is on, so DRBD would not refuse a second writer`,
      attachments === undefined ? `unless a live migration is under way: ${command}` : command,
    )
  )
}

const nodeFindings = ({ name, isGivenUp, options }: LinstorNode): Findings => [
  isGivenUp &&
    warn(
      `${name} gets no replica, and loses those that it had: it was evicted or evacuated`,
      `when it is well: linstor node restore ${name}`,
    ),
  ...['AutoEvictAllowEviction', 'auto-diskful']
    .filter((option) => !['false', ''].includes(options[option]?.toLowerCase() ?? ''))
    .map((option) =>
      warn(
        `${option} is set on ${name} itself: its replicas change while a room is lost`,
        `linstor node set-property ${name} DrbdOptions/${option}`,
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

const withData = ({ replicas }: Pick<DrbdResource, 'replicas'>): readonly string[] =>
  replicas.filter(({ hasData }) => hasData).map(({ node }) => node)

const spreadCommand = ({ group }: Pick<DrbdResource, 'group'>, roomLabel: string): string =>
  `linstor resource-group modify ${group} --place-count 2 --replicas-on-different topology/${roomLabel}`

type Pair = readonly [string, string]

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
  `set DrbdOptions/${option}=${value} on the controller, and remove other values from groups, definitions and node connections: docs/install.md`

const wrongOptions = (resource: DrbdResource, pairs: readonly Pair[], wanted: Readonly<Record<string, string>>, verb: string): Findings =>
  Object.entries(wanted).map(([option, value]) => {
    const found = otherValue(resource, pairs, option, value)
    return found !== undefined && warn(`${option} is ${found}, ${verb} ${value}`, setOnController(`Net/${option}`, value))
  })

const usesFreezeMode = (resource: DrbdResource, rooms: Cluster['rooms']): boolean =>
  pairsOf(resource, rooms, true).some((pair) => resource.connectionOptionOf('Net/fencing', pair) === FREEZING)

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
      volumeFindings(cluster),
    ],
  },
  checkEach('LinstorNodeNames', 'LINSTOR calls its nodes as Kubernetes does', (resource, rooms) => {
    const unknown = resource.replicas.map(({ node }) => node).filter((node) => !rooms.has(node))
    return unknown.length > 0 && fail(`${unknown.join(', ')} is no Node with a room`, 'write its name into drbd.peerNames')
  }),
  checkEach('VolumeInOneRoom', 'every volume has a replica in each room', (resource, rooms, roomLabel) => {
    if (resource.isWithoutDrbd)
      return warn('it has no DRBD layer, so its pods never fail over', 'move the data to a StorageClass whose layerList has drbd')
    const inRooms = new Set(withData(resource).flatMap((node) => rooms.get(node) ?? []))
    return (
      inRooms.size < new Set(rooms.values()).size &&
      warn(
        `replicas in ${[...inRooms].join(', ') || 'no room'} alone`,
        `first ${spreadCommand(resource, roomLabel)}, and create no more volumes from its StorageClass, or LINSTOR deletes the new replica; then linstor resource create NODE VOLUME`,
      )
    )
  }),
  check('NewVolumesInOneRoom', 'new volumes get a replica in each room', ({ nodes, resources }, { roomLabel }) => {
    // A label that no node has does not constrain placement.
    const isSpreading = (label: string): boolean => label.endsWith(roomLabel) && nodes.some(({ options }) => options[label] !== undefined)
    const careless = resources.filter(({ spreadBy, placeCount }) => placeCount < 2 || !spreadBy.some(isSpreading))
    const groups = [...new Set(careless.map(({ group }) => group))]
    const [first] = careless
    return (
      first &&
      warn(
        `${firstNames(groups, MAX_LISTED)}: this resource group may put all replicas of a new volume into one room`,
        `replace its StorageClass by one with placementCount: "2" and replicasOnDifferent: ${roomLabel}; then ${spreadCommand(first, roomLabel)}`,
      )
    )
  }),
  checkEach('ReplicaOutdated', 'every replica is UpToDate', ({ replicas }) =>
    replicas
      .filter(({ hasData, disk }) => hasData && disk !== 'UpToDate')
      .map(({ node, disk }) =>
        warn(
          disk === undefined ? `LINSTOR does not know the replica on ${node}` : `the replica on ${node} is ${disk}`,
          'drbdadm status, on that node: without it the loss of the other room costs data',
        ),
      ),
  ),
  checkEach('LinstorChangesReplicas', 'LINSTOR neither adds nor gives up replicas by itself', ({ optionOf, ...resource }, _, roomLabel) => [
    resource.isBalanced &&
      withData(resource).length > resource.placeCount &&
      warn(
        `the balance task deletes replicas beyond the place count of ${resource.placeCount}, possibly a room's only one`,
        `${spreadCommand(resource, roomLabel)}, or linstor controller set-property BalanceResourcesEnabled false`,
      ),
    optionOf('AutoEvictAllowEviction')?.toLowerCase() === 'true' &&
      warn(
        'it gives up replicas of a lost room after a time (AutoEvictAllowEviction)',
        'linstor controller set-property DrbdOptions/AutoEvictAllowEviction false',
      ),
    optionOf('auto-diskful') !== undefined &&
      warn('it makes new replicas on survivors while a room is lost (auto-diskful)', 'unset DrbdOptions/auto-diskful where it is set'),
  ]),
  check('LinstorEviction', 'LINSTOR has evicted no node, and cannot evict one', ({ nodes }) => nodes.flatMap(nodeFindings)),
  check('TwoPrimariesAllowed', 'no volume allows two Primaries outside a live migration', twoPrimaries),
  checkEach('FreezeModeMissing', 'every volume has freeze mode between the rooms', (resource, rooms) =>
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
    (resource, rooms) =>
      usesFreezeMode(resource, rooms) &&
      otherValue(resource, pairsOf(resource, rooms, false), 'fencing', FREEZING) !== undefined &&
      warn('a VM on a node without a replica can leave the replica in its own room behind', setOnController('Net/fencing', FREEZING)),
  ),
  checkEach('QuorumOn', "DRBD's quorum is off", (resource, rooms) => {
    const { replicas, optionOf, isQuorumFixed } = resource
    const quorum = optionOf('Resource/quorum') ?? 'off'
    const breaker = replicas.find(({ isTieBreaker }) => isTieBreaker)
    const where = breaker ? `, with the tie-breaker in ${rooms.get(breaker.node) ?? 'no room'}` : ''
    // With neither quorum nor fencing, drbd-reactor no longer moves an NFS export.
    const next = usesFreezeMode(resource, rooms)
      ? 'set DrbdOptions/Resource/quorum=off on the controller. LINSTOR up to 1.30 needs more: docs/integrations/linstor.md, "Older versions"'
      : 'keep quorum until you turn freeze mode on, and then change both together: docs/install.md'
    if (quorum !== 'off') return warn(`quorum is ${quorum}${where}: without that room, the other room's writers wait for the fence`, next)
    return !isQuorumFixed && warn('quorum is automatic: LINSTOR turns it on at the next diskless attach', next)
  }),
  checkEach('SlowReconnect', 'DRBD notices a lost peer within a second, and reconnects by itself', (resource, rooms) => {
    const option = 'Resource/on-suspended-primary-outdated'
    const found = resource.optionOf(option) ?? 'not set'
    return [
      wrongOptions(resource, pairsOf(resource, rooms, true), { 'ping-int': '1', 'rr-conflict': 'retry-connect' }, 'better'),
      found !== 'force-secondary' &&
        warn(`on-suspended-primary-outdated is ${found}, better force-secondary`, setOnController(option, 'force-secondary')),
    ]
  }),
  // LINSTOR's API does not tell the version of DRBD, so this also warns before 9.3.
  checkEach('ResyncWithoutReplication', 'DRBD replicates writes during a resync', ({ optionOf }) => {
    const found = optionOf('PeerDevice/resync-without-replication')?.toLowerCase() ?? 'not set'
    return (
      found !== 'no' &&
      warn(
        `resync-without-replication is ${found}, so on DRBD 9.3 a resync can miss a write of a diskless VM`,
        `with LINSTOR 1.33 or newer: ${SET_SAFE_RESYNC}, and remove other values from groups and definitions`,
      )
    )
  }),
  {
    ...ofLinstor,
    id: 'DrbdInPodNetwork',
    claim: "DRBD uses the hosts' network",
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
