/** Whether a tired operator may go back to bed, by what one agent knows and what the Fence objects say. Pure. */
import type { FencesRead } from '../../agent/queries/fences-read.ts'
import type { AgentStatus } from '../../agent/queries/status.ts'
import type { Fence, OperatorNeed } from '../../failover/fence/fence.ts'

export interface Watched extends FencesRead {
  readonly status: AgentStatus
}

export interface OperatorAnswer {
  readonly answer: 'Yes' | 'Not yet' | 'No'
  readonly because: readonly string[]
  /** With "No": what to do now. */
  readonly now: readonly OperatorNeed[]
  /** What can wait until morning. */
  readonly later: readonly OperatorNeed[]
}

/** Of the time after which a room is fenced: who was heard later than that is not called silent. */
const SILENT_SHARE = 1 / 3

export interface Silence {
  /** A room, or a node whose room lives. */
  readonly name: string
  readonly isRoom: boolean
  readonly silentSeconds: number
  /** Until its fence at the latest. */
  readonly fencedInSeconds: number
}

export const present = (fences: readonly Fence[]): readonly Fence[] =>
  fences.filter(({ spec, status }) => status.phase !== 'Unfenced' && !spec.dryRun)

/** For how long nobody here has heard it; 0 for this agent itself. */
function silenceOf({ node: self, peers }: AgentStatus, node: string): number {
  if (node === self) return 0
  const peer = peers.find((one) => one.node === node)
  return peer ? Math.max(0, Math.min(peer.heardSecondsAgo, peer.storageSecondsAgo)) : Infinity
}

/** Nobody here has heard it for so long that its room may be fenced soon. */
export const isSilent = (status: AgentStatus, node: string): boolean =>
  silenceOf(status, node) > status.fencedAfterSeconds.room * SILENT_SHARE

/** Who is silent, and not fenced for that yet. */
export function silences(status: AgentStatus): readonly Silence[] {
  const { members, fencedAfterSeconds: after } = status
  const running = members.filter(({ standing, isInMaintenance }) => standing !== 'fenced' && !isInMaintenance)
  return [...Map.groupBy(running, ({ room }) => room)].flatMap(([room, nodes]) => {
    const silent = nodes.filter(({ node }) => isSilent(status, node))
    const isRoom = silent.length === nodes.length
    const within = isRoom ? after.room : after.node
    const named = isRoom ? [{ name: String(room), nodes: silent }] : silent.map((one) => ({ name: String(one.node), nodes: [one] }))
    return named.map(({ name, nodes: ofIt }) => {
      const silentSeconds = Math.min(...ofIt.map(({ node }) => silenceOf(status, node)))
      return { name, isRoom, silentSeconds, fencedInSeconds: Math.max(0, within - silentSeconds) }
    })
  })
}

function needsNow({ status, fences }: Watched): readonly OperatorNeed[] {
  const { node, operatorNeeds, brokenInvariant, hasConflict } = status
  // The other room goes on: what this node has no votes for is no matter.
  const isFencedElsewhere = present(fences).some(({ spec }) => spec.nodes.includes(node))
  const needs = [
    ...operatorNeeds.filter(({ wait }) => wait !== 'votes' || !isFencedElsewhere),
    ...present(fences).flatMap(({ name, status: { phase, operator, counts } }) => [
      ...(phase === 'NeedsOperator' ? [operator] : []),
      ...(phase === 'Finished' && counts.unplaced > 0
        ? [
            {
              waitingFor: `${counts.unplaced} pods find no node after ${name}`,
              next: `make room, or add nodes: kubectl get fence ${name} -o yaml`,
            },
          ]
        : []),
    ]),
    ...(brokenInvariant === null
      ? []
      : [{ waitingFor: `roomfence itself has an error on ${node}: ${brokenInvariant.text}`, next: 'save its log, then delete its pod' }]),
    ...(hasConflict
      ? [{ waitingFor: 'two memberships of one epoch exist', next: 'decide whose data stays: docs/operations.md, "Two memberships"' }]
      : []),
  ]
  return [...new Map(needs.map(({ waitingFor, next }) => [next, { waitingFor, next }])).values()]
}

const about = (seconds: number): string => `${Math.ceil(seconds)} s`

/** What is on its way by itself. */
function underWay(watched: Watched): readonly string[] {
  const { status, fences, problem } = watched
  const { node, members, epoch, permitRemainingSeconds, permitWait, proofs } = status
  if (epoch === null) return ['roomfence has not begun: roomfence init']
  const isFenced = members.some((one) => one.node === node && one.standing === 'fenced')
  const soon = proofs.flatMap(({ readyInSeconds }) => (readyInSeconds === null ? [] : [readyInSeconds]))
  return [
    ...silences(status).map(
      ({ name, silentSeconds, fencedInSeconds }) =>
        `${name} has been silent for ${about(silentSeconds)}. Unless it is heard again, it is fenced in ${about(fencedInSeconds)} at most.`,
    ),
    ...present(fences).flatMap(({ name, status: { phase, counts } }) =>
      phase === 'Finished' || phase === 'NeedsOperator' ? [] : [`${name} is under way: ${counts.running} of ${counts.vms} VMs run again.`],
    ),
    ...(soon.length === 0 ? [] : [`It will be certain in ${about(Math.max(...soon))} that the fenced nodes have stopped.`]),
    ...(isFenced
      ? [`${node} is fenced itself, and cannot tell. Open this page on a node that runs.`]
      : permitRemainingSeconds > 0
        ? []
        : [`${node} may run nothing at the moment: ${permitWait?.reason ?? 'it has no permit'}.`]),
    ...unseen(watched).map((name) => `${name} is chosen. What runs again is not known here yet.`),
    ...(problem !== '' && members.some(({ standing }) => standing === 'fenced')
      ? ['No API server answers, so nobody can see here what runs again.']
      : []),
  ]
}

/** Who waits for an operator to come back, and what keeps a room from being lost. */
function forTheMorning({ roomLosses, returns }: AgentStatus): readonly OperatorNeed[] {
  const alike = Map.groupBy(returns, ({ node, waitingFor, command }) => `${waitingFor} ${command.replace(node, '')}`)
  const spare = Map.groupBy(
    roomLosses.flatMap(({ room, obstacles }) => obstacles.map((one) => ({ room, ...one }))),
    ({ next }) => next,
  )
  return [
    ...[...alike.values()].flatMap((ones) => {
      const [first] = ones
      const nodes = ones.map(({ node }) => node)
      return first
        ? [
            {
              waitingFor: `${nodes.join(', ')} fenced, waiting for ${first.waitingFor}`,
              next: first.command.replace(first.node, nodes.join(' ')),
            },
          ]
        : []
    }),
    ...[...spare].map(([next, ones]) => ({
      waitingFor: `${[...new Set(ones.map(({ room }) => room))].join(' and ')} may not be lost now: ${ones.map(({ reason }) => reason).join('; ')}`,
      next,
    })),
  ]
}

/** Fences that were chosen, and of which no API server has said anything here yet. */
const unseen = ({ status: { members, isDryRun }, fences }: Watched): readonly string[] =>
  isDryRun
    ? []
    : [
        ...new Set(
          members.flatMap(({ standing, lastFence, isInMaintenance }) =>
            standing === 'fenced' && !isInMaintenance ? [`fence-${lastFence}`] : [],
          ),
        ),
      ].filter((name) => !fences.some((fence) => fence.name === name))

function allIsWell({ status, fences }: Watched): readonly string[] {
  const fenced = present(fences).map(({ name, spec: { rooms, nodes }, status: { counts } }) => {
    const who = rooms.length > 0 ? rooms.join(', ') : nodes.join(', ')
    return `${who} was lost and is fenced (${name}). ${counts.running} of ${counts.vms} VMs from there run elsewhere; no other has to.`
  })
  const isSpare = status.roomLosses.every(({ isSurvivable }) => isSurvivable)
  return fenced.length > 0 ? fenced : [isSpare ? 'All is well. Either room may be lost now.' : 'Nothing is down, and nothing waits.']
}

export function verdictOf(watched: Watched): OperatorAnswer {
  const now = needsNow(watched)
  const moving = underWay(watched)
  const alarms = watched.status.storage.alarms ?? []
  // In the moments of a failover there are some.
  const stopped =
    moving.length > 0
      ? []
      : [...Map.groupBy(alarms, ({ kind, peer }) => `${kind} ${peer}`).values()].flatMap(([first]) =>
          first ? [{ waitingFor: first.text, next: 'docs/runbook.md, "Storage"' }] : [],
        )
  const all = [...now, ...stopped]
  const later = forTheMorning(watched.status)
  if (all.length > 0) return { answer: 'No', because: moving, now: all, later: [] }
  return moving.length > 0
    ? { answer: 'Not yet', because: moving, now: [], later: [] }
    : { answer: 'Yes', because: allIsWell(watched), now: [], later }
}
