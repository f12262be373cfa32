/** The text of `roomfence status`: the overview, the nodes, and all other conditions. Pure. */
import { stringify } from 'yaml'
import { firstNames } from '../../consensus/protocol/reasons.ts'
import { adviceLines, inColumns } from '../../report/conditions/columns.ts'
import { otherConditions, overviewLines } from '../../report/conditions/overview-text.ts'
import { hasSilentNode } from '../../report/conditions/site.ts'
import { durationText } from '../../report/conditions/vm-lines.ts'
import type { AgentStatus } from '../agent/queries/status.ts'

/** An agent caps durations at one hour. */
const NEVER_SECONDS = 3600
const MAX_VM_ROWS = 20

const ago = (seconds = NEVER_SECONDS): string => (seconds >= NEVER_SECONDS ? 'no' : `${Math.max(0, seconds).toFixed(1)} s ago`)

export function statusText(status: AgentStatus, isWide: boolean): string {
  const { overview, roomLosses: _roomLosses, conditions, losses, lossesProblem: _problem, protection, protectionIfArmed, ...rest } = status
  if (overview === undefined) throw new Error('the agent is older than this command. Use its own: /var/lib/roomfence/roomfence status')
  const { lastVeto } = status
  // In dry run, the decisions have a section of their own.
  const others = otherConditions(overview, conditions, isWide).filter(({ id }) => id !== 'DecideBeforeArming')
  return [
    ...overviewLines(overview, protectionIfArmed ?? protection ?? undefined, isWide ? Infinity : MAX_VM_ROWS, isWide),
    '',
    ...nodeLines(status),
    '',
    ownLine(status),
    ...workLines(status),
    ...rollbackLines(status),
    ...(losses.fences.length === 0 ? lastFenceLines(status) : []),
    ...(lastVeto === null ? [] : [`Last veto here, ${lastVeto.at}: ${lastVeto.text}`]),
    ...(others.length === 0 ? [`${status.node} has nothing else to report.`] : ['Conditions:', ...adviceLines(others)]),
    ...armingLines(status),
    isWide ? `\n${stringify(rest, { lineWidth: 0 }).trimEnd()}` : 'All fields: roomfence status -o wide',
    '',
  ].join('\n')
}

/** Nothing suggests arming during an outage. */
function armingLines({ isDryRun, epoch, conditions, overview }: AgentStatus): readonly string[] {
  if (!isDryRun || epoch === null || hasSilentNode(overview.site)) return []
  const decisions = conditions.filter(({ id }) => id === 'DecideBeforeArming')
  return [
    '',
    decisions.length === 0 ? 'Nothing is left to decide before arming.' : 'Decide before arming:',
    ...decisions.flatMap(({ reason, next }, index) => [`  ${index + 1}. ${reason}`, `     recommended: ${next}`]),
    'For the next step of the installation, run: roomfence check',
    '',
  ]
}

function nodeLines({ node: self, members, peers, overview, fencedAfterSeconds }: AgentStatus): readonly string[] {
  const seen = new Map(overview.site.rooms.flatMap(({ nodes }) => nodes).map(({ node, state }) => [node, state]))
  const rows = members.map(({ node, room, standing, version, lastFence, isInMaintenance }) => {
    const peer = peers.find((one) => one.node === node)
    const vote = standing === 'fenced' ? `fenced (fence-${lastFence})` : standing === 'voting' ? 'votes' : 'no vote yet'
    // DRBD can show that a node is alive while its agent is not heard.
    const isUnheard = node !== self && standing !== 'fenced' && (peer?.heardSecondsAgo ?? Infinity) > fencedAfterSeconds.room / 2
    const state = seen.get(node) === 'silent' ? 'SILENT' : isUnheard ? 'AGENT SILENT' : seen.get(node) === 'paused' ? 'PAUSED' : vote
    // Nodes that share no volume never have a DRBD connection, which is no fault.
    const drbd = ago(peer?.storageSecondsAgo).replace(/^no$/, '-')
    const evidence = node === self ? ['answers you', ''] : [ago(peer?.heardSecondsAgo), drbd]
    return [node, room, isInMaintenance ? 'in maintenance' : state, ...evidence, version ?? 'unknown']
  })
  return rows.length === 0 ? [] : inColumns([['NODE', 'ROOM', 'STATE', 'HEARD', 'DRBD CONNECTED', 'VERSION'], ...rows])
}

const UNSEATED = {
  none: 'no witness',
  silent: 'the witness does NOT answer',
  'no-vote': 'the witness answers',
  voting: 'the witness answers',
}

function ownLine({ node, witness, api, overview }: AgentStatus): string {
  const third = witness.seat === null ? UNSEATED[overview.site.witness] : `witness heard: ${ago(witness.ackedSecondsAgo)}`
  const server = api.isReachable === true ? 'the API server answers' : 'NO API server answers'
  return `As ${node} sees it, ${server}; ${third}.`
}

/** For a fence that is over and whose object cannot be read. The table shows current ones. */
function lastFenceLines({ members }: AgentStatus): readonly string[] {
  const last = Math.max(0, ...members.map(({ lastFence }) => lastFence))
  const nodes = members.filter(({ lastFence }) => lastFence === last)
  const isOver = last > 0 && nodes.every(({ standing }) => standing !== 'fenced')
  return isOver
    ? [`Last fence: fence-${last}, of ${nodes.map(({ node }) => node).join(', ')}. It is over: roomfence explain fence-${last}`]
    : []
}

/** Maintenance and suspensions that are still active. */
const workLines = ({ operatorWork }: AgentStatus): readonly string[] =>
  operatorWork.map(({ what, by, since }) => {
    const details = [...(by === undefined ? [] : [`by ${by}`]), ...(since === undefined ? [] : [`since ${since.replace(/\.\d+Z$/, 'Z')}`])]
    return `In force: ${[what, ...details].join(', ')}.`
  })

/** After an upgrade, the previous version can return until the cluster raises its format. */
function rollbackLines({ formats }: AgentStatus): readonly string[] {
  if (formats === null || formats.inUse >= formats.newest) return []
  const { raisedInSeconds, waitsFor } = formats
  if (raisedInSeconds !== null)
    return [`A rollback to the previous version is possible for ${durationText(Math.max(0, raisedInSeconds))} more: docs/upgrade.md`]
  return waitsFor.length === 0 ? [] : [`A rollback is possible. Its time limit begins after the upgrade of ${firstNames(waitsFor)}.`]
}
