/** Conditions of the other nodes, as this agent sees them. Pure. */
import { isAgentless } from '../../../consensus/protocol/agentless.ts'
import { otherTimes, whoLacks } from '../../../consensus/protocol/agreement.ts'
import { contactOf, isHeard } from '../../../consensus/protocol/contact.ts'
import { formatOf } from '../../../consensus/protocol/formats.ts'
import type { Member } from '../../../consensus/protocol/membership.ts'
import { firstNames } from '../../../consensus/protocol/reasons.ts'
import { isWitnessInReach } from '../../../consensus/protocol/witness-view.ts'
import { fail, type Findings, warn } from '../../check.ts'
import { type AgentFacts, peersOf } from '../agent-facts.ts'
import { secondsAgo } from '../columns.ts'
import type { ConditionType } from '../condition.ts'

const namesOf = (members: readonly Member[]): string => members.map(({ node }) => node).join()

/** Two of three probes were lost. */
const LARGE_PACKETS_LOST_MS = 75_000
const RECENT_MS = 600_000

export const peerConditions: readonly ConditionType[] = [
  {
    id: 'PeerSilent',
    summary: 'does not hear every node on every path',
    check: { group: 'other nodes', claim: 'every node is heard on every path' },
    alert: 'RoomfencePeerSilent',
    findings: pathFindings,
  },
  {
    id: 'AgentMissing',
    summary: 'is alive and has no agent',
    check: { group: 'other nodes', claim: 'every live node has an agent' },
    alert: { severity: 'critical', afterMs: 60_000 },
    isUrgent: true,
    findings: (known) =>
      peersOf(known)
        .filter(({ node }) => isAgentless(known.state, node, known.nowMs))
        .map(({ node }) => ({
          ...fail(
            `${node} is alive and has no agent: it does not vote, and nothing guards its workloads. After a reboot the boot guard would hold its pods, and it would be fenced`,
            `check its room label, and its agent's pod: kubectl -n roomfence get pods --field-selector spec.nodeName=${node}`,
          ),
          subject: [node],
        })),
  },
  {
    id: 'KeyRotationPending',
    summary: 'still accepts the old heartbeat key',
    alert: { severity: 'warning', afterMs: 600_000 },
    findings: ({ withoutNewKey = [] }) =>
      withoutNewKey.length > 0 &&
      warn(
        `the new key has not reached ${firstNames(withoutNewKey)}`,
        'wait two minutes; then check their agents and the Secret that they mount',
      ),
  },
  {
    id: 'LargePacketsLost',
    summary: 'loses large packets on a path',
    check: { group: 'other nodes', claim: 'packets of 1200 bytes go there and back on every path' },
    whyNotChecked: ({ state, nowMs }) =>
      nowMs - state.process.startedAtMs <= LARGE_PACKETS_LOST_MS && 'the agent has not run for long enough to measure that',
    findings: largePacketFindings,
  },
  {
    id: 'UnknownKey',
    summary: 'receives packets signed with an unknown key',
    check: { group: 'other nodes', claim: 'all agents have the same key' },
    alert: 'RoomfencePacketsRefused',
    findings: ({ otherKeyAtMs, nowMs }) =>
      nowMs - otherKeyAtMs < RECENT_MS &&
      warn(
        `packets with another key came, ${secondsAgo(otherKeyAtMs, nowMs)}`,
        'docs/operations.md, "Keys"; if all have the same one, the packets come from another sender',
      ),
  },
  {
    id: 'ClockRateDiffers',
    summary: 'has a peer whose clock runs at another speed',
    check: { group: 'other nodes', claim: 'all clocks run at the same speed' },
    whyNotChecked: ({ clockRates }) => clockRates.size === 0 && 'no clock has been measured yet',
    findings: clockFindings,
  },
  {
    id: 'DryRunMixed',
    summary: 'has peers with another dry-run setting',
    check: { group: 'other nodes', claim: 'all agents are in dry run, or none' },
    findings: (known) => {
      const { isDryRun } = known.state.brakes
      const others = peersOf(known).filter(({ node }) => (contactOf(known.state, node).statement?.isDryRun ?? isDryRun) !== isDryRun)
      const text = `${known.state.self.node} is${isDryRun ? '' : ' not'} in dry run, unlike ${namesOf(others)}`
      return others.length > 0 && warn(text, 'set the same isDryRun in every configuration, then restart the agents')
    },
  },
  {
    id: 'TimingsDiffer',
    summary: 'knows a configuration that differs from the agreed timings',
    check: { group: 'other nodes', claim: 'every configuration has the agreed timings' },
    alert: 'RoomfenceOtherTimes',
    findings: timesFindings,
  },
  {
    id: 'OlderVersion',
    summary: 'has peers or a witness with an older version',
    check: { group: 'other nodes', claim: 'all agents and the witness have the version of this one, or a newer one' },
    findings: versionFindings,
  },
]

function timesFindings({ state, nowMs }: AgentFacts): Findings {
  const { membership } = state.durable
  if (!membership) return []
  const others = otherTimes(state, membership, nowMs)
  const text = others.map(({ node, name, value }) => `${name} is ${value} on ${node}, and ${state.timings[name]} in force`).join('; ')
  const next = 'set the same timings in every configuration, then restart the agents'
  // Format 1 has no agreed timings: each node assumes that the others use its own.
  return others.length > 0 && (membership.times ? warn(text, next) : fail(`${text}: a VM may restart too early`, next))
}

/** The version of a silent node or witness is unknown. `PeerSilent` and `WitnessUnavailable` report those. */
function versionFindings({ state, nowMs }: AgentFacts): Findings {
  const { membership } = state.durable
  const lacking = membership ? whoLacks(state, membership, state.formats.most, nowMs) : []
  // After a restart or an outage, a node's setup can arrive later than its heartbeats. Only a version of format 1 never sends one.
  const mayOmitSetup = membership !== undefined && formatOf(membership) === 1
  const isOlder = ({ node }: Member): boolean =>
    isHeard(state, node, nowMs) && (mayOmitSetup || (contactOf(state, node).setup?.formats.most ?? Infinity) < state.formats.most)
  const older = lacking.filter((name) => {
    const member = membership?.members.find(({ node }) => node === name)
    return member ? isOlder(member) : isWitnessInReach(state, nowMs)
  })
  return older.length > 0 && warn(`${older.join(', ')}: an older version, so nothing new is used yet`, 'update them, too')
}

function pathFindings(known: AgentFacts): Findings {
  const { state, nowMs, paths, heardOnMs } = known
  const isSilentOn = ({ node }: Member, path: string): boolean =>
    nowMs - (heardOnMs.get(`${node} ${path}`) ?? -Infinity) > state.timings.detectMs
  const silent = peersOf(known).filter(({ node }) => !isHeard(state, node, nowMs))
  const heard = peersOf(known).filter((member) => !silent.includes(member))
  return [
    silent.length > 0 && fail(`not heard: ${namesOf(silent)}`, 'kubectl -n roomfence get pods -o wide; then the links'),
    ...paths
      .map((path) => ({ path, peers: heard.filter((member) => isSilentOn(member, path)) }))
      .filter(({ peers }) => peers.length > 0)
      .map(({ path, peers }) =>
        warn(`not heard on path ${path}: ${namesOf(peers)}`, 'check that network, its firewall, and paths in the configuration'),
      ),
  ]
}

/** Nodes that are completely silent on a path are reported by `PeerSilent`. */
function largePacketFindings(known: AgentFacts): Findings {
  const { state, nowMs, paths, heardOnMs, unansweredSinceMs } = known
  return paths
    .map((path) => ({
      path,
      peers: peersOf(known).filter(({ node }) => {
        const key = `${node} ${path}`
        const isHeardThere = nowMs - (heardOnMs.get(key) ?? -Infinity) <= state.timings.detectMs
        return isHeardThere && nowMs - (unansweredSinceMs.get(key) ?? Infinity) > LARGE_PACKETS_LOST_MS
      }),
    }))
    .filter(({ peers }) => peers.length > 0)
    .map(({ path, peers }) =>
      fail(
        `small packets pass on path ${path}, and large ones do not: ${namesOf(peers)}`,
        'check the MTU of that network, including tunnels and firewalls: ping -M do -s 1200 NODE',
      ),
    )
}

/** The proofs assume that no clock is off by more than `clockRateError`. */
function clockFindings({ state: { timings }, clockRates }: AgentFacts): Findings {
  const maxShare = (1 + timings.clockRateError) / (1 - timings.clockRateError) - 1
  const wrong = [...clockRates].filter(([, { share, error }]) => Math.abs(share) - error > maxShare)
  return wrong.map(([node, { share }]) =>
    fail(
      `the clock of ${node} runs ${Math.abs(share * 100).toFixed(1)} % ${share > 0 ? 'faster' : 'slower'} than this one: a VM may restart too early`,
      'chronyc tracking, on both nodes; then the clock source of the machine',
    ),
  )
}
