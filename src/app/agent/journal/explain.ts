/** Describes one incident from its Fences and this agent's log. */
import type { Epoch, NodeId } from '../../../consensus/protocol/ids.ts'
import { type Membership, memberOf, newlyFenced } from '../../../consensus/protocol/membership.ts'
import type { Message } from '../../../consensus/protocol/messages.ts'
import type { NoteCode } from '../../../consensus/protocol/state.ts'
import type { Env } from '../../../domain/env.ts'
import { readFences } from '../../../domain/failover/fence/fence-object.ts'
import type { Fence, FenceEvidence } from '../../../domain/failover/fence/fence.ts'
import { fenceId } from '../../../domain/failover/fence/names.ts'
import type { Incident, FenceSummary } from '../../../domain/failover/outcome/losses.ts'
import { newestOutage, type Outage, withoutFenced } from '../../../domain/failover/outcome/outages.ts'
import type { VmOutcome } from '../../../domain/failover/outcome/vm-outcome.ts'
import { paths } from '../../../lib/kubernetes/resources.ts'
import { messageOf } from '../../../lib/problem.ts'
import type { Report } from '../report/report.ts'
import type { LogFile, LogLine } from './log-file.ts'

export interface Explained {
  /** The Fence that was asked for, or the first of the newest incident. */
  readonly fence: Fence | null
  /** Why the Fence could not be read, or empty. */
  readonly problem: string
  readonly events: readonly LogLine[]
  /** The API server has no such Fence. */
  readonly isMissing?: true
  /** The rest is absent without the Fence. `summary` and `vms` are those of that Fence alone. */
  readonly incident?: Incident
  /** All Fences of the incident. */
  readonly fences?: readonly Fence[]
  readonly summary?: FenceSummary
  readonly vms?: readonly VmOutcome[]
  /** Instead of all that: an incident without a Fence. */
  readonly outage?: Outage
}

const BEFORE_MS = 60_000
const AFTER_MS = 10_000
const MAX_OUTAGE_EVENTS = 100

/** Includes the lines that led to the fence: silences, attempts and vetoes. */
export function linesAbout(name: string, lines: readonly LogLine[]): readonly LogLine[] {
  const learned = lines.find(({ epoch, cause }) => cause !== undefined && fenceId(Number(epoch)) === name)
  const learnedAtMs = Date.parse(learned?.time ?? '')
  const isNear = ({ time }: LogLine): boolean => {
    const sinceMs = Date.parse(time) - learnedAtMs
    return sinceMs >= -BEFORE_MS && sinceMs <= AFTER_MS
  }
  return lines.filter((line) => line['fence'] === name || (line['fence'] === undefined && isNear(line)))
}

/** @param name a Fence of the incident, or empty for the newest incident */
export async function explain(name: string, { client, signal }: Env, logFile: LogFile, report: Report): Promise<Explained> {
  const reading = readFences(client, { signal }).catch(messageOf)
  const [all, log] = await Promise.all([reading, logFile.read(), report.refresh()])
  const incidents = typeof all === 'string' ? (report.facts().losses?.incidents ?? []) : report.incidentsOf(all)
  const outage = explainedOutage(name, report.outages(), incidents, log)
  if (outage) return outage
  if (typeof all === 'string') {
    const logged = name || log.map((line) => line['fence']).findLast((one) => typeof one === 'string') || ''
    return { fence: null, problem: `no API server gives it: ${all}`, events: linesAbout(logged, log) }
  }
  return explained(name, all, incidents, log)
}

/** Undefined unless the name, or else the newest incident, is one without a Fence. */
export function explainedOutage(
  name: string,
  all: readonly Outage[],
  incidents: readonly Incident[],
  log: readonly LogLine[],
): Explained | undefined {
  const outage = name === '' ? newestOutage(withoutFenced(all, incidents), incidents) : all.find(({ id }) => id === name)
  if (!outage) return undefined
  const startMs = Date.parse(outage.startedAt)
  const events = log.filter(({ time }) => Date.parse(time) >= startMs && Date.parse(time) <= startMs + 1_000 * outage.seconds + AFTER_MS)
  return { fence: null, problem: '', events: events.slice(0, MAX_OUTAGE_EVENTS), outage }
}

export function explained(name: string, all: readonly Fence[], incidents: readonly Incident[], log: readonly LogLine[]): Explained {
  const incident = incidents.find(({ fences }) => name === '' || fences.some((one) => one.fence === name))
  const names = incident?.fences.map((one) => one.fence) ?? [name]
  const fences = names.flatMap((one) => all.filter(({ spec }) => fenceId(spec.epoch) === one))
  const fence = fences.find(({ spec }) => name === '' || fenceId(spec.epoch) === name)
  const events = [...new Set(names.flatMap((one) => linesAbout(one, log)))].sort((a, b) => Date.parse(a.time) - Date.parse(b.time))
  const summary = incident?.fences.find((one) => one.epoch === fence?.spec.epoch)
  if (!fence || !incident || !summary) {
    const problem = name === '' ? 'there has been no incident' : `there is no Fence ${name}: kubectl get fences`
    return { fence: null, problem, events, isMissing: true }
  }
  return { fence, problem: '', events, incident, fences, summary, vms: incident.vms.filter((vm) => vm.fence === summary.fence) }
}

export interface Veto {
  readonly at: string
  /** Includes the epoch, if known. */
  readonly text: string
}

type VerdictsEnv = Pick<Env, 'configuration' | 'state' | 'nowMs' | 'isoTime' | 'log'>

/** Collects the evidence for and against a fence. */
export class Verdicts {
  lastVeto: Veto | undefined
  readonly #env: VerdictsEnv
  /** When each peer was last heard on each path, by `peer path`. */
  readonly #heardOnMs: ReadonlyMap<string, number>
  /** When this agent learned that a node is in maintenance. */
  readonly #maintenanceAt = new Map<NodeId, string>()
  #votes: { readonly epoch: Epoch | undefined; readonly from: Set<string> } = { epoch: undefined, from: new Set() }

  constructor(env: VerdictsEnv, heardOnMs: ReadonlyMap<string, number>) {
    this.#env = env
    this.#heardOnMs = heardOnMs
  }

  onMessage(from: NodeId, message: Message): void {
    if (message.kind === 'accepted') {
      if (this.#votes.epoch !== message.epoch) this.#votes = { epoch: message.epoch, from: new Set() }
      this.#votes.from.add(from)
    }
    if (message.kind !== 'refusal' || message.reason.code !== 'veto') return
    const text = `${from} vetoes epoch ${message.epoch}: ${message.reason.text}`
    this.onNote('veto', text)
    this.#env.log.info({ note: 'vetoed', peer: from }, text)
  }

  onNote(code: NoteCode, text: string): void {
    if (code === 'veto') this.lastVeto = { at: this.#env.isoTime(), text }
  }

  /** The evidence for an epoch's log entry and Fence. Undefined if it fences no node. */
  about(membership: Membership, before: Membership | undefined): FenceEvidence | undefined {
    // A new epoch makes earlier vetoes irrelevant.
    this.lastVeto = undefined
    for (const { node, isInMaintenance } of membership.members) {
      if (!isInMaintenance) this.#maintenanceAt.delete(node)
      else if (before && memberOf(before, node)?.isInMaintenance === false) this.#maintenanceAt.set(node, this.#env.isoTime())
    }
    const fenced = before ? newlyFenced(before, membership) : []
    if (fenced.length === 0) return undefined
    const own = this.#env.state()
    const others = this.#votes.epoch === membership.epoch ? [...this.#votes.from] : []
    // Only the proposer knows the votes.
    const counted = others.length === 0 ? {} : { votes: [own.self.node, ...others, ...(own.epoch.hasWitnessVote ? ['the witness'] : [])] }
    const lastHeard = Object.fromEntries(fenced.map((node) => [node, this.#lastHeard(node)]))
    const seen = fenced.flatMap((node) => this.#lastSeenAt(node))
    const began = fenced.flatMap((node) => this.#maintenanceAt.get(node) ?? []).sort()
    const times = {
      ...(seen.length > 0 && { lastSeenAt: Object.fromEntries(seen) }),
      ...(began[0] !== undefined && began.length === fenced.length && { maintenanceAt: began[0] }),
    }
    return { seenBy: own.self.node, ...counted, lastHeard, ...times }
  }

  /** Path by path: `node 5.1 s ago, DRBD never`. */
  #lastHeard(node: NodeId): string {
    const { configuration, state, nowMs } = this.#env
    const ago = (atMs = -Infinity): string => (atMs === -Infinity ? 'never' : `${((nowMs() - atMs) / 1000).toFixed(1)} s ago`)
    const onPaths = configuration.paths.map(({ name }) => `${name} ${ago(this.#heardOnMs.get(`${node} ${name}`))}`)
    return [...onPaths, `DRBD ${ago(state().process.contacts.get(node)?.storageAtMs)}`].join(', ')
  }

  #lastSeenAt(node: NodeId): readonly (readonly [string, string])[] {
    const { configuration, nowMs, isoTime } = this.#env
    const atMs = Math.max(...configuration.paths.map(({ name }) => this.#heardOnMs.get(`${node} ${name}`) ?? -Infinity))
    const time = new Date(Date.parse(isoTime()) - (nowMs() - atMs))
    return Number.isNaN(time.getTime()) ? [] : [[node, time.toISOString()]]
  }
}

/** Everything that this agent reports, for remote support. None of it contains keys or tokens. */
export async function supportReport({ client, signal }: Env, logFile: LogFile, reporter: { status(): unknown; check(): Promise<unknown> }) {
  const fences = client.list(paths.fences, { project: (object) => object, signal }).then(
    ({ items }) => items,
    (error: unknown) => `no API server gives them: ${messageOf(error)}`,
  )
  return { status: reporter.status(), check: await reporter.check(), fences: await fences, events: await logFile.read() }
}
