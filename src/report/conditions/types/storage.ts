/** Conditions of this node's DRBD volumes, and of other storage. Pure. */
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import { hasPermit } from '../../../consensus/protocol/running.ts'
import { judgeVersion } from '../../../domain/drbd/adapter/version.ts'
import { fail, type Findings, info, warn } from '../../check.ts'
import type { AgentFacts } from '../agent-facts.ts'
import type { ConditionType } from '../condition.ts'

type ArraySite = AgentFacts['arrays'][number]
type Volume = AgentFacts['storage']['volumes'][number]

const ARRAY_PAGE = 'docs/integrations/storage-hooks.md, "Arrays with Metro volumes"'

const withoutVolumes = ({ storage }: AgentFacts): string | false => storage.volumes.length === 0 && 'this node has no DRBD volume'

/** In dry run, a missing option is no finding, because the installation sets it later. It must not get a tick either. */
const untilArmed = ({ state, storage }: AgentFacts, missingOn: (volume: Volume) => readonly string[]): string | false =>
  state.brakes.isDryRun && storage.volumes.some((volume) => missingOn(volume).length > 0) && 'that step comes after arming'

/** DRBD has that option since 9.3. */
const whyResyncOptionIsUnknown = ({ storage: { version = '', volumes } }: AgentFacts): string | false =>
  !/^(8|9\.[0-2])\./.test(version) &&
  volumes.some(({ hidesResyncOption }) => hidesResyncOption) &&
  "resync-without-replication cannot be read with the image's drbdsetup; roomfence check --pre reads it from LINSTOR"

export const storageConditions: readonly ConditionType[] = [
  {
    id: 'NetworkFenceUnusable',
    summary: 'cannot block some nodes at their storage',
    check: { group: 'storage', claim: 'each storage with a network fence reports the address of every node' },
    isInUse: ({ unnamedClients }) => unnamedClients !== undefined,
    findings: ({ unnamedClients = [] }) =>
      unnamedClients.length > 0 &&
      warn(
        `${unnamedClients.length} storage clients cannot be blocked, so their VMs wait until their node has stopped; ${unnamedClients[0] ?? ''}`,
        'docs/integrations/storage-hooks.md, "When no address is named"',
      ),
  },
  {
    id: 'ArrayPrefersOtherRoom',
    summary: 'uses an array that may choose the other room after a link cut',
    check: { group: 'storage', claim: 'each array with Metro volumes prefers the same room as roomfence' },
    isInUse: ({ arrays }) => arrays.length > 0,
    findings: ({ arrays, state: { durable } }) =>
      arrays.map((array) => durable.membership && siteFindings(array, durable.membership.preferredRoom)),
  },
  {
    id: 'DrbdUnreadable',
    summary: 'cannot read the state of DRBD',
    check: { group: 'storage', claim: 'DRBD answers' },
    whyNotChecked: ({ storage }) => storage.version === undefined && storage.volumes.length === 0 && 'DRBD is not loaded',
    findings: ({ storage: { problem } }) =>
      typeof problem === 'string' &&
      fail(`cannot read the state of DRBD: ${problem}`, "read the agent's log and the kernel's log on this node"),
  },
  {
    id: 'DrbdTooOld',
    summary: 'runs a DRBD version with known faults',
    check: { group: 'storage', claim: 'DRBD is at least 9.2.21 or 9.3.5' },
    whyNotChecked: ({ storage }) => storage.version === undefined && 'DRBD is not loaded',
    findings: ({ storage: { version } }) => {
      const verdict = version === undefined ? 'good' : judgeVersion(version)
      const next =
        'upgrade the module to 9.2.21, 9.3.5 or later. roomfence has been tested less with those, so first read docs/reference/support-matrix.md'
      if (verdict === 'unsupported') return fail(`DRBD ${version} lacks commands that a failover needs`, next)
      return verdict === 'faulty' && warn(`DRBD ${version} can lose writes, most often those of a VM on a node without a replica`, next)
    },
  },
  {
    id: 'DrbdInPodNetwork',
    summary: 'runs DRBD in a pod network that does not suit its configuration',
    check: { group: 'storage', claim: "the agent can manage DRBD's connections, and no pod restart freezes them" },
    whyNotChecked: withoutVolumes,
    alert: { severity: 'warning', afterMs: 600_000 },
    findings: ({ storage: { network, volumes } }) => {
      const next = 'set hostNetwork: true for the satellites: docs/install.md, "3. Prepare Piraeus"'
      if (network === 'unreachable')
        return fail(
          "the agent cannot find DRBD's network namespace, so volumes would not fail over",
          `mount the host's /proc at drbd.hostProc, or ${next}`,
        )
      return (
        network === 'pod' &&
        volumes.some(({ hasFreezeMode }) => hasFreezeMode) &&
        fail('DRBD uses the pod network in freeze mode, so every satellite restart freezes the writers', next)
      )
    },
  },
  {
    id: 'DrbdFirewallUnusable',
    summary: 'cannot block the DRBD traffic of fenced peers',
    check: { group: 'storage', claim: 'LINSTOR cannot reconnect a fenced peer' },
    whyNotChecked: withoutVolumes,
    alert: { severity: 'warning', afterMs: 600_000 },
    findings: ({ storage: { firewallProblem, volumes }, isArmed }) =>
      firewallProblem !== undefined &&
      volumes.length > 0 &&
      (isArmed ? warn : fail)(
        `${firewallProblem}: drbdadm adjust could reconnect a hung fenced node ${isArmed ? 'before its watchdog resets it' : 'that no watchdog resets'}`,
        "use DRBD over TCP, load the nf_tables module, and set drbd.nft to an nft program that is at least as new as the host's",
      ),
  },
  {
    id: 'StorageAlarm',
    summary: 'has a volume that needs an operator',
    check: { group: 'storage', claim: 'no DRBD volume needs an operator' },
    whyNotChecked: withoutVolumes,
    alert: 'RoomfenceStoragePathCut',
    isUrgent: true,
    findings: ({ storage: { alarms } }) =>
      [...Map.groupBy(alarms, ({ kind, peer }) => `${kind} ${peer}`).values()].map(([first, ...others]) => {
        const more = others.length === 0 ? '' : ` (also ${firstNames(others.map(({ resource }) => resource))})`
        return fail(`${first?.text ?? ''}${more}`, 'docs/runbook.md, "Storage"')
      }),
  },
  {
    id: 'StorageNetworkCut',
    summary: 'sees writers that are frozen by a cut of the storage network',
    alert: 'RoomfenceStoragePathCut',
    isUrgent: true,
    findings: ({ storage: { cut } }) => {
      if (!cut) return []
      const reason = `the writers of ${firstNames(cut.frozen)} are frozen: DRBD is cut between nodes that still send heartbeats`
      const otherwise =
        cut.maintenance === undefined
          ? 'No maintenance of one node or room would let all VMs run'
          : `If that takes too long, restart the VMs of one side on the other: roomfence maintenance ${cut.maintenance} --by NAME`
      return fail(reason, `repair the storage network. ${otherwise}`)
    },
  },
  {
    id: 'VolumeFailsIo',
    summary: 'has a volume that fails every request until its pod is deleted',
    // The kubelet closes the volumes of pods that have ended, but needs some time for that.
    alert: { severity: 'critical', afterMs: 120_000 },
    findings: ({ storage: { volumes }, state, nowMs }) => {
      const failing = volumes.filter(({ failsIo }) => failsIo).map(({ resource }) => resource)
      if (failing.length === 0 || !hasPermit(state, nowMs)) return []
      return fail(
        `every request to ${firstNames(failing)} fails on ${state.self.node}, because DRBD was demoted while a pod had it open`,
        `kubectl get pv names the claim, and kubectl describe pvc its pod. If that pod is on ${state.self.node}, delete it, even if it is Running. Otherwise wait for the kubelet to close the volume, or drain and reboot ${state.self.node}`,
      )
    },
  },
  {
    id: 'VoteDelayed',
    summary: 'does not vote until its replicas have caught up',
    alert: { severity: 'warning', afterMs: 900_000 },
    findings: ({ storage: { voteWaitsFor }, state: { self, epoch } }) => {
      if (epoch.own?.standing !== 'observing' || !voteWaitsFor) return []
      const { silent, volumes } = voteWaitsFor
      return [
        volumes.length > 0 && warn(`${self.node} does not vote until ${firstNames(volumes)} is connected and in sync`, 'roomfence volumes'),
        silent.length > 0 &&
          warn(`${self.node} does not vote until ${firstNames(silent)} reports its replicas`, 'check the agent and DRBD on that node'),
      ]
    },
  },
  {
    id: 'FreezeModeMissing',
    summary: 'has volumes without freeze mode',
    check: { group: 'storage', claim: 'every volume here has freeze mode', detail: (known) => costOfWatchdog(known) },
    whyNotChecked: (facts) => withoutVolumes(facts) || untilArmed(facts, ({ reasons }) => reasons),
    alert: 'RoomfenceFreezeModeMissing',
    findings: freezeModeFindings,
  },
  {
    id: 'DrbdPeerOutsideRooms',
    summary: 'has a DRBD peer outside both rooms',
    check: { group: 'storage', claim: 'every DRBD peer is in one of the rooms' },
    whyNotChecked: withoutVolumes,
    // In dry run, roomfence stops no VM, and the tie-breaker must stay.
    alert: { severity: 'warning', afterMs: 600_000, isOnlyArmed: true },
    findings: ({ storage: { volumes } }) =>
      [
        ...Map.groupBy(
          volumes.flatMap(({ unknownPeers = [] }) => unknownPeers),
          ({ isDiskless }) => isDiskless,
        ),
      ].map(([isDiskless, peers]) =>
        warn(
          `${firstNames([...new Set(peers.map(({ peer }) => peer))])} is outside both rooms: after a link cut DRBD outdates replicas through it, so roomfence would stop VMs that cannot restart until the link returns`,
          isDiskless
            ? 'turn on freeze mode once the agents are armed, which removes the tie-breaker: docs/install.md'
            : 'keep the replica, and read docs/limits.md, "A DRBD peer outside both rooms". If it is a member under another name, set drbd.peerNames',
        ),
      ),
  },
  {
    id: 'VolumeNotice',
    summary: 'has volumes that are waiting or have unusual settings',
    check: { group: 'storage', claim: 'every volume here has the recommended DRBD options' },
    whyNotChecked: (facts) => withoutVolumes(facts) || untilArmed(facts, ({ warnings }) => warnings) || whyResyncOptionIsUnknown(facts),
    findings: ({ state, storage: { volumes } }) => [
      // In dry run, every volume in freeze mode has a notice that needs no action.
      ...byText(volumes, ({ warnings }) => warnings).map((text) =>
        (state.brakes.isDryRun ? info : warn)(text, 'set the recommended options: docs/integrations/linstor.md'),
      ),
      ...byText(volumes, ({ waitsFor }) => (waitsFor === null ? [] : [`waits: ${waitsFor}`])).map((text) =>
        info(text, 'for details: roomfence volumes'),
      ),
    ],
  },
]

function freezeModeFindings({ state, storage }: AgentFacts): Findings {
  const step = 'docs/install.md, "7. Turn on freeze mode"'
  const textsOf = (isWaiting: boolean): readonly string[] =>
    byText(storage.volumes, ({ reasons, awaitsDisk = false }) =>
      reasons.length > 0 && awaitsDisk === isWaiting ? [`no freeze mode: ${reasons.join('; ')}`] : [],
    )
  return [
    // In dry run, nothing would thaw a frozen VM.
    textsOf(false).map((text) =>
      state.brakes.isDryRun ? info(text, `turn it on after arming: ${step}`) : warn(text, `enable it: ${step}`),
    ),
    textsOf(true).map((text) => warn(text, 'it returns when the replica is current: roomfence volumes')),
  ]
}

/** Names volumes with the same text together. */
function byText(volumes: readonly Volume[], textsOf: (volume: Volume) => readonly string[]): readonly string[] {
  const entries = volumes.flatMap((volume) => textsOf(volume).map((text) => ({ name: volume.resource, text })))
  return [...Map.groupBy(entries, ({ text }) => text)].map(([text, group]) => `volume ${group.map(({ name }) => name).join(', ')}: ${text}`)
}

/** A peer's statement of freeze mode counts for a minute, and DRBD needs up to 15 s to notice the reset. */
const MAX_WATCHDOG_FOR_FREEZE_PROOF_MS = 45_000

/** A node whose agent has hung writes on until its reset. Its DRBD options may change meanwhile, and no agent would report that. */
const costOfWatchdog = ({ storage: { volumes }, state: { process } }: AgentFacts): string =>
  volumes.length > 0 && (process.watchdogMs ?? 0) > MAX_WATCHDOG_FOR_FREEZE_PROOF_MS
    ? `if only this agent fails, its VMs still wait for the watchdog, because it takes more than ${MAX_WATCHDOG_FOR_FREEZE_PROOF_MS / 1_000} s`
    : ''

/** The preferred room of each driver that the configuration names. */
export const arraySites = (byDriver: Readonly<Record<string, string>>, preferred: Readonly<Record<string, string>>): readonly ArraySite[] =>
  [...new Set([...Object.keys(byDriver), ...Object.keys(preferred)])].map((driver) => ({ driver, prefers: preferred[driver] }))

function siteFindings({ driver, prefers }: ArraySite, ours: string): Findings {
  if (prefers === ours || prefers === 'none') return []
  if (prefers === undefined)
    return warn(
      `the configuration does not say which room the storage of ${driver} prefers after a link cut; roomfence prefers ${ours}`,
      `set storageHooks.preferredRooms to the room, or to none; ${ARRAY_PAGE}`,
    )
  return fail(
    `the array of ${driver} prefers ${prefers}, and roomfence ${ours}: after a cut VMs may start where their disks refuse writes`,
    `make ${ours} the preferred site in the array; ${ARRAY_PAGE}`,
  )
}
