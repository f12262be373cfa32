/** `roomfence drill ROOM --for-real`: the room consents to its fence as for maintenance, its VMs restart elsewhere, and it returns. No link is cut. */
import { createInterface } from 'node:readline'
import { firstNames } from '../../consensus/protocol/reasons.ts'
import type { RecordedDrill } from '../../domain/failover/fence/fence.ts'
import { fullName } from '../../domain/failover/fence/names.ts'
import type { Incident } from '../../domain/failover/outcome/losses.ts'
import { countsText, plural, incidentReportLines } from '../../report/conditions/vm-lines.ts'
import { DRY_RUN } from '../../report/room-loss/problems.ts'
import type { Explained } from '../agent/journal/explain.ts'
import type { Drill } from '../agent/queries/drill.ts'
import type { AgentStatus } from '../agent/queries/status.ts'
import { requestAndWait } from '../agent/requests/client.ts'
import { HOW_TO_RETURN } from '../agent/requests/membership-requests.ts'
import { drillExitCode, drillPlanText } from './drill.ts'
import { printLine } from './terminal.ts'
import { askAgent } from './read-agent.ts'
import { warnOfPlaceholder } from './requests.ts'

export interface RealDrill {
  readonly config: string
  readonly room: string
  readonly by?: string
}

const REJECTED = 1
const FAILED = 1
const STILL_OPEN = 3
const CHOSEN_TIMEOUT_MS = 60_000
const OVER_TIMEOUT_MS = 600_000
const LOOK_EVERY_MS = 1_000
/** A guest whose readiness probe failed before the drill never becomes ready. */
const READY_TIMEOUT_MS = 120_000

const RECORD_ATTEMPTS = 5
const RECORD_WAIT_MS = 300
const MAX_FAILURE_LENGTH = 1_024

const seconds = (ms: number): string => `${(ms / 1000).toFixed(0)} s`

/** @returns the exit code: docs/operations.md, "Exit codes". */
export async function drillForReal({ config, room, by = '' }: RealDrill): Promise<number> {
  if (by.trim() === '') throw new Error('--for-real needs --by NAME: it is recorded who did it')
  warnOfPlaceholder(by)
  const plan = async (): Promise<Drill> => (await askAgent(config, `/drill/${encodeURIComponent(room)}`)) as Drill
  const first = await plan()
  printLine(drillPlanText(first, false))
  const status = (await askAgent(config, '/status')) as AgentStatus
  if (status.isDryRun) return refuse(`${DRY_RUN.reason}; ${DRY_RUN.next}`)
  if (first.nodes.includes(status.node)) return refuse(`this is the agent of ${status.node}, which is in ${room}: ask one of another room`)
  if (!isSafe(first)) return refuse('the other rooms could not continue alone: fix the problems above first')
  const lines = createInterface({ input: process.stdin })
  try {
    const answers = lines[Symbol.asyncIterator]()
    printLine(`THE VMS AND WORKLOADS OF ${room} STOP NOW, and start elsewhere. To continue, type the name of the room:`)
    if (await isOther(answers, room)) return refuse('that is not its name')
    // A node or replica may have failed during the prompt.
    if (!isSafe(await plan())) return refuse('meanwhile the other rooms could not continue alone')
    const stopped = `${plural(first.vms.length, 'VM', 'VMs')} and ${plural(otherPodsOf(first), 'other pod', 'other pods')}`
    const known = first.measured
      ? `up to ${first.measured.toSeconds} s of downtime, by the times of ${first.measured.incident}`
      : 'a minute or more of downtime'
    printLine(`Once more: ${stopped} stop. Expect ${known}, and then the guests' boot. To continue, type "yes":`)
    if (await isOther(answers, 'yes')) return refuse('that is not "yes"')
  } finally {
    lines.close()
  }
  return perform({ config, room, by }, first)
}

/** The hosts stay on, so a control plane in that room does not prevent the drill. It does prevent a pass. */
const isControlPlane = ({ code }: Drill['obstacles'][number]): boolean => code === 'ControlPlaneLost'
const isSafe = (drill: Drill): boolean =>
  drillExitCode({
    ...drill,
    obstacles: drill.obstacles.filter((one) => !isControlPlane(one)),
    vms: drill.vms.filter(({ reason }) => reason?.code !== 'Room'),
  }) === 0

const otherPodsOf = ({ moves }: Drill): number =>
  moves.flatMap(({ stage, workloads }) => (stage.startsWith('VM wave') ? [] : workloads)).length

async function isOther(answers: AsyncIterator<string>, expected: string): Promise<boolean> {
  const next = await answers.next()
  return next.done === true || next.value.trim() !== expected
}

function refuse(reason: string): number {
  printLine(`rejected: ${reason}. Nothing was changed.`)
  return REJECTED
}

/** A line of the maintenance that the drill requests, and also ends. */
export const inDrill = (line: string, room: string): string =>
  line.replace(HOW_TO_RETURN, `The drill then returns them. If you interrupt it: roomfence end-maintenance --room ${room} --by NAME`)

async function perform({ config, room, by }: Required<RealDrill>, planned: Drill): Promise<number> {
  const beganMs = performance.now()
  const request = (isOn: boolean): Promise<number> =>
    requestAndWait({
      config,
      request: { kind: 'maintenance', rooms: [room], nodes: [], isOn, by },
      waitMs: CHOSEN_TIMEOUT_MS,
      print: (line) => printLine(inDrill(line, room)),
      isInteractive: true,
    })
  const asked = await request(true)
  if (asked !== 0) return asked
  const result = await follow({ config, by }, planned, beganMs)
  const failures = [
    ...drillFailures(planned, result),
    ...planned.obstacles.filter(isControlPlane).map(({ reason }) => `in a real loss, ${reason}`),
  ]
  const verdict = { by, result: failures.length === 0 ? 'PASSED' : 'FAILED', failures } as const
  if (!result.incident || !(await record(config, result.incident, verdict)))
    printLine('warning: the result could not be recorded in the Fence, so keep this output. The CRDs may be outdated: docs/upgrade.md')
  const ended = await request(false)
  if (ended !== 0) printLine(`${room} stays in maintenance. To end that: roomfence end-maintenance --room ${room} --by NAME`)
  else printLine(`The drill is over. ${room} comes back by itself; to migrate its VMs home: roomfence rebalance --apply`)
  for (const line of drillResultLines(result.incident, failures)) printLine(line)
  return failures.length === 0 ? ended : result.isOver ? FAILED : STILL_OPEN
}

/** @returns whether the Fences have it. A failure must not keep the room in maintenance, so this never rejects. */
async function record(config: string, { id, fences }: Incident, drill: Omit<RecordedDrill, 'kind'>): Promise<boolean> {
  const failures = drill.failures.map((text) => text.slice(0, MAX_FAILURE_LENGTH))
  const request = { kind: 'record-drill', epochs: fences.map(({ epoch }) => epoch), ...drill, failures }
  const attempt = async (): Promise<boolean> => {
    await requestAndWait({ config, request, waitMs: 0, print: () => {} })
    await new Promise((resolve) => setTimeout(resolve, RECORD_WAIT_MS))
    const stored = ((await askAgent(config, `/explain/${id}`)) as Explained).incident?.drill
    return stored !== undefined && stored.result === drill.result
  }
  for (let attempts = 0; attempts < RECORD_ATTEMPTS; attempts++) if (await attempt().catch(() => false)) return true
  return false
}

/** Prints the progress until every VM is ready, or stays down. */
async function follow({ config, by }: Required<Omit<RealDrill, 'room'>>, planned: Drill, beganMs: number): Promise<DrillProgress> {
  let shown = ''
  let overAtMs: number | undefined
  let progress: DrillProgress = { isOver: false, isReady: false }
  while (performance.now() - beganMs < OVER_TIMEOUT_MS) {
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS))
    // The room must leave its maintenance again, also if one answer is late.
    const status = (await askAgent(config, '/status').catch(() => undefined)) as AgentStatus | undefined
    if (!status) continue
    const wasSeen = progress.incident !== undefined
    progress = drillProgress(planned, status)
    // An interrupted drill is then still known as one.
    if (progress.incident && !wasSeen) await record(config, progress.incident, { by, failures: [] })
    const line = progressText(planned, progress)
    if (line !== shown) printLine(`After ${seconds(performance.now() - beganMs)}: ${line}`)
    shown = line
    overAtMs = progress.isOver ? (overAtMs ?? performance.now()) : undefined
    if (overAtMs !== undefined && (progress.isReady || performance.now() - overAtMs > READY_TIMEOUT_MS)) break
  }
  return progress
}

// Judges a real drill: whether every VM that was to restart runs again. Pure.

interface DrillProgress {
  /** Absent until the agent has read the fences of all nodes. */
  readonly incident?: Incident
  /** The VMs that run outside the room, by `namespace/name`. */
  readonly running?: ReadonlySet<string>
  /** Nothing more happens by itself. */
  readonly isOver: boolean
  readonly isReady: boolean
}

type Planned = Pick<Drill, 'nodes' | 'vms'>

/** The VMs of the room, without those that stay off by their own policy. */
const expectedVms = ({ vms }: Planned): readonly string[] => vms.filter(({ state }) => state !== 'off').map(fullName)

export function drillProgress(planned: Planned, { members, overview }: Pick<AgentStatus, 'members' | 'overview'>): DrillProgress {
  const { nodes } = planned
  const epochs = members.flatMap(({ node, standing, lastFence }) =>
    nodes.includes(node) && standing === 'fenced' ? [Number(lastFence)] : [],
  )
  // A node that fails during the drill has an incident of its own.
  const incidents = overview.incidents.filter((one) => one.fences.some(({ epoch }) => epochs.includes(epoch)))
  const fences = incidents.flatMap((one) => one.fences)
  const incident = incidents.at(-1)
  const isRead = epochs.every((epoch) => fences.some((fence) => fence.epoch === epoch))
  if (epochs.length < nodes.length || !incident || !isRead) return { isOver: false, isReady: false }
  const { vms = [] } = overview.site
  const expected = new Set(expectedVms(planned))
  const isStarting = incident.counts.starting > 0 || vms.some((vm) => vm.state === 'starting' && expected.has(fullName(vm)))
  const isFinished = incident.counts.down > 0 || fences.every(({ phase }) => phase === 'Finished')
  return {
    incident,
    running: new Set(vms.filter(({ state, node }) => state === 'running' && !nodes.includes(node)).map(fullName)),
    isOver: fences.some(({ phase }) => phase === 'NeedsOperator') || (!isStarting && isFinished),
    isReady: incident.vms.every(({ state, readyAt }) => state !== 'running' || readyAt !== undefined),
  }
}

/** The fences of a room list their VMs one after another, so a count is shown only once it has all of them. */
export function progressText(planned: Planned & Pick<Drill, 'room'>, { incident, isOver, isReady }: DrillProgress): string {
  const listed = Object.values(incident?.counts ?? {}).reduce((sum, count) => sum + count, 0)
  if (!incident || (!isOver && listed < expectedVms(planned).length)) return `${planned.room} is stopping.`
  return `${countsText({ ...incident, longestDownSeconds: 0 })}${isOver && !isReady ? ' Waiting until they are ready.' : ''}`
}

/** Why the drill failed. Empty if it passed. */
export function drillFailures(planned: Planned, { incident, running, isOver }: DrillProgress): readonly string[] {
  // The replacement of an instance in a replica set has another name, so the incident's word counts too.
  const returned = new Set(incident?.vms.filter(({ state }) => state === 'running').map(fullName))
  const down = incident?.vms.filter(({ state }) => state === 'down').map(fullName) ?? []
  const missing = [...new Set([...expectedVms(planned).filter((name) => !returned.has(name) && running?.has(name) !== true), ...down])]
  return [
    ...(missing.length === 0 ? [] : [`not running: ${firstNames(missing)}`]),
    ...(incident?.fences.flatMap(({ operator }) => (operator ? [`an operator is needed: ${operator.waitingFor}`] : [])) ?? []),
    ...(isOver ? [] : ['it did not end in time: roomfence status says what it waits for']),
  ]
}

export const drillResultLines = (incident: Incident | undefined, failures: readonly string[]): readonly string[] => [
  '',
  ...(incident
    ? [
        ...incidentReportLines(incident).slice(1),
        countsText(incident),
        '',
        `As a report: roomfence explain ${incident.id} --html > drill.html`,
      ]
    : []),
  failures.length === 0 ? 'PASSED: every VM that was to restart runs again.' : `FAILED: ${failures.join('; ')}`,
]
