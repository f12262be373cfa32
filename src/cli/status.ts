/** What `roomfence status` prints for people: the answer that matters first, the nodes, and all that waits with what ends it. Pure. */
import { stringify } from 'yaml'
import { freezeReasons, lossLines } from '../conditions/room-loss.ts'
import type { AgentStatus } from '../agent/queries/status.ts'
import { inColumns } from './columns.ts'

/** An agent says no longer time than an hour. */
const NEVER_SECONDS = 3600

const ago = (seconds = NEVER_SECONDS): string => (seconds >= NEVER_SECONDS ? 'no' : `${Math.max(0, seconds).toFixed(1)} s ago`)

export function statusText(status: AgentStatus, isWide: boolean): string {
  const { roomLosses, operatorNeeds, ...rest } = status
  const { lastVeto } = status
  const waits = waitLines(status)
  return [
    ...needLines(operatorNeeds),
    ...lossLines(roomLosses),
    '',
    ...nodeLines(status),
    '',
    ownLine(status),
    ...workLines(status),
    ...lastFenceLines(status),
    ...(lastVeto === null ? [] : [`Last veto here, ${lastVeto.at}: ${lastVeto.text}`]),
    ...(waits.length === 0 ? ['Nothing waits.'] : ['What waits, and what ends it:', ...waits]),
    isWide ? `\n${stringify(rest, { lineWidth: 0 }).trimEnd()}` : 'All fields: roomfence status -o wide',
    '',
  ].join('\n')
}

/** First of all, and nothing where nobody is needed. */
const needLines = (needs: AgentStatus['operatorNeeds']): readonly string[] =>
  needs.length === 0
    ? []
    : ['AN OPERATOR IS NEEDED: this does not go on by itself.', ...needs.flatMap(({ waitingFor, next }) => waitLine(waitingFor, next)), '']

function nodeLines({ node: self, members, peers }: AgentStatus): readonly string[] {
  const rows = members.map(({ node, room, standing, lastFence, isInMaintenance }) => {
    const peer = peers.find((one) => one.node === node)
    const state = standing === 'fenced' ? `fenced (fence-${lastFence})` : standing === 'voting' ? 'votes' : 'no vote yet'
    const evidence = node === self ? ['answers you'] : [ago(peer?.heardSecondsAgo), ago(peer?.storageSecondsAgo)]
    return [node, room, isInMaintenance ? 'in maintenance' : state, ...evidence]
  })
  return rows.length === 0 ? [] : inColumns([['NODE', 'ROOM', 'STATE', 'HEARD', 'DRBD CONNECTED'], ...rows])
}

function ownLine({ node, epoch, clusterId, isDryRun, permitRemainingSeconds, witness, api }: AgentStatus): string {
  const permit = permitRemainingSeconds > 0 ? `a permit for ${permitRemainingSeconds.toFixed(1)} s more` : 'NO permit'
  const third = witness.seat === null ? 'no witness' : `witness heard: ${ago(witness.ackedSecondsAgo)}`
  const server = api.isReachable === true ? 'the API server answers' : 'NO API server answers'
  return `As ${node} sees it${isDryRun ? ', in dry run' : ''}: ${epoch === null ? 'no epoch yet' : `epoch ${epoch} of cluster ${clusterId ?? ''}`}; ${permit}; ${third}; ${server}.`
}

/** Whom the last fence named; the table says it of those that it still holds. */
function lastFenceLines({ members }: AgentStatus): readonly string[] {
  const last = Math.max(0, ...members.map(({ lastFence }) => lastFence))
  const nodes = members.filter(({ lastFence }) => lastFence === last)
  const isOver = last > 0 && nodes.every(({ standing }) => standing !== 'fenced')
  return isOver
    ? [`Last fence: fence-${last}, of ${nodes.map(({ node }) => node).join(', ')}. It is over: roomfence explain fence-${last}`]
    : []
}

/** What operators began and have to end. */
const workLines = ({ operatorWork }: AgentStatus): readonly string[] =>
  operatorWork.map(({ what, by, since }) => {
    const details = [...(by === undefined ? [] : [`by ${by}`]), ...(since === undefined ? [] : [`since ${since.replace(/\.\d+Z$/, 'Z')}`])]
    return `In force: ${[what, ...details].join(', ')}.`
  })

const waitLine = (reason: string, next: string): readonly string[] => [`  - ${reason}`, `    next: ${next}`]

/** Volumes that have the same to say are named together. */
function volumeLines({ storage: { volumes }, members }: AgentStatus): readonly string[] {
  const fenced = members.filter(({ standing }) => standing === 'fenced').map(({ node }) => node)
  const texts = volumes.flatMap(({ resource, reasons, warnings, waitsFor }) =>
    [...freezeReasons(reasons, fenced), ...warnings, ...(waitsFor === null ? [] : [`waits: ${waitsFor}`])].map((text) => ({
      resource,
      text,
    })),
  )
  return [...Map.groupBy(texts, ({ text }) => text)].map(
    ([text, ones]) => `  - volume ${ones.map(({ resource }) => resource).join(', ')}: ${text}`,
  )
}

/** Of an instance that is well there is nothing to say. */
function datastoreLines({ node, datastore }: AgentStatus): readonly string[] {
  if (datastore === null) return []
  const { voteWait } = datastore
  const next = 'docs/protocol/datastore.md, "The vote of a room that is back"; to let it vote as it is: roomfence use-datastore --by NAME'
  return [...instanceLines(datastore), ...(voteWait === null ? [] : waitLine(`${node} does not vote yet: ${voteWait}`, next))]
}

function instanceLines(datastore: NonNullable<AgentStatus['datastore']>): readonly string[] {
  const { problem, waits, isInSync, weakness } = datastore
  if (problem !== null)
    return waitLine(`the datastore's instance here is not known: ${problem}`, 'is it running? datastore in the configuration')
  if (waits !== null) return waitLine(waits.reason, waits.next)
  return isInSync || weakness === null ? [] : waitLine(`the datastore's standby may lack writes: ${weakness}`, 'docs/protocol/datastore.md')
}

const isOwnMaintenance = ({ node: self, members }: AgentStatus): boolean =>
  members.some(({ node, isInMaintenance }) => node === self && isInMaintenance)

/** What an update or a new configuration waits for. */
function updateLines({ formats, times }: AgentStatus): readonly string[] {
  const others = times?.others ?? []
  const { inUse = 0, newest = 0, waitsFor = [] } = formats ?? {}
  return [
    ...(waitsFor.length === 0
      ? []
      : waitLine(`format ${inUse} is in use: ${waitsFor.join(', ')} do not speak format ${newest}`, 'update them')),
    ...(others.length === 0
      ? []
      : waitLine(
          `other times are configured: ${others.map(({ node, name, value }) => `${name} ${value} on ${node}`).join(', ')}`,
          'the same timings in every configuration',
        )),
  ]
}

function waitLines(status: AgentStatus): readonly string[] {
  const { containment, fencingPausedBy, brokenInvariant, permitWait, waiting, proofs, returns, failovers, roomsWithoutVote, storage } =
    status
  const isAbove = ({ next }: { readonly next: string }): boolean => status.operatorNeeds.some((need) => need.next === next)
  return [
    ...(brokenInvariant === null
      ? []
      : waitLine(`an error of roomfence itself: ${brokenInvariant.text}`, 'save its log, then delete its pod')),
    ...(status.isOnHost
      ? waitLine('this is the host agent: nothing starts here before that of the pod has taken over', 'an API server that answers')
      : containment.blindness === null
        ? []
        : waitLine(`this agent can verify no pause and no kill: ${containment.blindness}`, 'containment in the configuration')),
    // Of a node in maintenance the line about its return says more.
    ...(permitWait === null || isAbove(permitWait) || isOwnMaintenance(status)
      ? []
      : waitLine(`no permit: ${permitWait.reason}`, permitWait.next)),
    ...(fencingPausedBy === null ? [] : waitLine(`fencing is suspended by ${fencingPausedBy}`, 'roomfence resume --by NAME')),
    ...waiting.flatMap(({ nodes, silentSeconds, reason, next }) =>
      isAbove({ next }) ? [] : waitLine(`${nodes.join(', ')} silent for ${silentSeconds.toFixed(0)} s and not fenced: ${reason}`, next),
    ),
    ...proofLines(proofs),
    ...failovers.flatMap((fence) => waitLine(`${fence} is under way`, `kubectl get fence ${fence} -o yaml`)),
    ...returnLines(returns),
    ...roomsWithoutVote.map((text) => `  - ${text}`),
    ...updateLines(status),
    ...(storage.problem === null ? [] : waitLine(`DRBD is not known here: ${storage.problem}`, 'drbdsetup status, on this node')),
    ...volumeLines(status),
    ...datastoreLines(status),
    ...storage.alarms.flatMap(({ text }) => waitLine(text, 'docs/operations.md, "When something was fenced"')),
  ]
}

/** Most come by themselves, and for a whole room at once. */
function proofLines(proofs: AgentStatus['proofs']): readonly string[] {
  const open = proofs.flatMap((one) => (one.isProved ? [] : [one]))
  const timed = open.filter(({ readyAtMs }) => typeof readyAtMs === 'number')
  const [first] = timed
  return [
    ...(first
      ? waitLine(`${timed.map(({ node }) => node).join(', ')} fenced: ${first.reason}`, 'it comes by itself, within a minute')
      : []),
    ...open
      .filter((one) => !timed.includes(one))
      .flatMap(({ node, reason }) =>
        waitLine(
          `${node} is fenced, and nothing proves yet that it has stopped: ${reason}`,
          `go and look that it is off; then roomfence confirm-dead --node ${node} --by NAME`,
        ),
      ),
  ]
}

/** Nodes that wait for the same are named together, also in the command. */
function returnLines(returns: AgentStatus['returns']): readonly string[] {
  const alike = Map.groupBy(returns, ({ node, waitingFor, command }) => `${waitingFor}\n${command.replace(node, '')}`)
  return [...alike.values()].flatMap((ones) => {
    const nodes = ones.map(({ node }) => node)
    const [{ node, waitingFor, command } = { node: '', waitingFor: '', command: '' }] = ones
    return waitLine(
      `${nodes.join(', ')} fenced, waiting for ${waitingFor}`,
      command.replace(node, nodes.join(command.startsWith('kubectl') ? ' ' : ',')),
    )
  })
}
