/** Renders the parts of the status page. No information depends on colour. Pure. */
import type { Fence, OperatorNeed } from '../../../domain/failover/fence/fence.ts'
import { fenceId, fullName } from '../../../domain/failover/fence/names.ts'
import type { Losses } from '../../../domain/failover/outcome/losses.ts'
import {
  countsText,
  currentFences,
  durationText,
  fenceText,
  forecastText,
  nodeText,
  PROTECTION_WORDS,
  protectionText,
  STATE_WORDS,
  timeText,
} from '../../../report/conditions/vm-lines.ts'
import type { AgentStatus } from '../../agent/queries/status.ts'
import { isSilent, lossesSeen, silences, type OperatorAnswer, verdictOf, type Watched } from './verdict.ts'

// HTML templates that escape their values, because names and reasons come from the cluster. Pure.

const ESCAPES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;', "'": '&#39;' }

/** HTML that is already escaped. */
export class Html {
  readonly text: string
  constructor(text: string) {
    this.text = text
  }
}

type Value = string | number | Html | readonly Html[]

function textOf(value: Value): string {
  if (value instanceof Html) return value.text
  if (typeof value === 'object') return value.map(textOf).join('')
  return String(value).replace(/[&<>"']/g, (character) => ESCAPES[character] ?? '')
}

export const html = (strings: TemplateStringsArray, ...values: readonly Value[]): Html =>
  new Html(strings.map((string, place) => string + (place < values.length ? textOf(values[place] ?? '') : '')).join(''))

/** HTML by element id. Unchanged parts are not sent again. */
export type PageParts = Readonly<Record<'title' | 'answer' | 'rooms' | 'evidence' | 'way' | 'history' | 'foot', string>>

const MAX_ROWS = 200
/** An agent caps durations at one hour. */
const NEVER_SECONDS = 3600

const ago = (seconds: number): string => (seconds >= NEVER_SECONDS ? 'never' : `${Math.max(0, seconds).toFixed(1)} s`)
const table = (head: readonly string[], rows: readonly (readonly (string | Html)[])[]): Html =>
  html`<div class="wide"><table><tr>${head.map((cell) => html`<th>${cell}</th>`)}</tr>${rows.map(
    (row) => html`<tr>${row.map((cell) => html`<td>${cell}</td>`)}</tr>`,
  )}</table></div>`

/** A reason has a row of its own, because on a phone a last column is out of sight and only makes its row tall. */
const vmTable = (
  head: readonly string[],
  rows: readonly { readonly cells: readonly (string | Html)[]; readonly reason: string | undefined }[],
): Html =>
  html`<div class="wide"><table><tr>${head.map((cell) => html`<th>${cell}</th>`)}</tr>${rows.map(
    ({ cells, reason }) =>
      html`<tbody><tr>${cells.map((cell) => html`<td>${cell}</td>`)}</tr>${
        reason === undefined ? html`` : html`<tr><td colspan="${head.length}"><p class="why">${reason}</p></td></tr>`
      }</tbody>`,
  )}</table></div>`

/** Prevents line breaks inside names, and inside options such as `--by`. */
const wordsOf = (text: string): readonly Html[] => text.split(' ').map((word) => html`<span>${word}</span> `)

const needList = (needs: readonly OperatorNeed[]): Html =>
  html`<ol>${needs.map(({ waitingFor, next }) => html`<li>${wordsOf(waitingFor)}<p class="next">${wordsOf(next)}</p></li>`)}</ol>`

const KINDS = { Yes: 'yes', 'Not yet': 'wait', No: 'no' } as const

function answerPart({ answer, because, now, later }: OperatorAnswer): Html {
  const reasons = html`${because.map((reason) => html`<p>${reason}</p>`)}`
  const morning = html`<h2>This can wait until morning</h2>${needList(later)}`
  return html`<div class="answer ${KINDS[answer]}"><p>May I go back to bed?</p><h1>${answer}</h1></div>${
    now.length > 0 ? html`<h2>Do this now</h2>${needList(now)}` : html``
  }${reasons}${later.length > 0 ? morning : html``}`
}

function roomsPart(status: AgentStatus): Html {
  const silent = silences(status)
  const rooms = Map.groupBy(status.members, ({ room }) => room)
  return html`${[...rooms].map(([room, members]) => {
    const out = members.filter(({ standing }) => standing === 'fenced')
    const heard = members.filter(({ node }) => !isSilent(status, node))
    const isRoomSilent = silent.some((one) => one.isRoom && one.name === room)
    const word = out.length === members.length ? 'FENCED' : isRoomSilent ? 'SILENT' : out.length > 0 ? 'RUNS IN PART' : 'RUNS'
    const loss = status.roomLosses.find((one) => one.room === room)
    const spare = loss === undefined || loss.isFenced ? 'Nothing runs there.' : `May be lost now: ${loss.isSurvivable ? 'yes' : 'NO'}.`
    return html`<section class="room"><h2>${room}: ${word}</h2><p>${heard.length} of ${members.length} nodes heard, ${out.length} fenced. ${spare}</p></section>`
  })}`
}

function evidencePart(status: AgentStatus): Html {
  const { node: self, members, peers, watchdog, api, witness } = status
  const paths = Object.keys(peers[0]?.pathSecondsAgo ?? {})
  const yesNo = (isSo: boolean | null): string => (isSo === null ? '?' : isSo ? 'yes' : 'NO')
  const rows = members.map(({ node, room, standing, isInMaintenance }) => {
    const state = isInMaintenance ? 'in maintenance' : standing === 'fenced' ? 'FENCED' : standing === 'voting' ? 'votes' : 'no vote yet'
    const peer = peers.find((one) => one.node === node)
    // What a silent node last reported says nothing about its state now.
    const heard = isSilent(status, node) ? undefined : peer
    const seen =
      node === self
        ? [...paths.map(() => 'here'), 'here', yesNo(api.isReachable), yesNo(watchdog.isArmed)]
        : [
            ...paths.map((path) => ago(peer?.pathSecondsAgo[path] ?? NEVER_SECONDS)),
            ago(peer?.storageSecondsAgo ?? NEVER_SECONDS),
            yesNo(heard?.isApiReachable ?? null),
            yesNo(heard === undefined ? null : heard.watchdogMs !== null),
          ]
    return [node, room, state, ...seen]
  })
  const third =
    witness.seat === null
      ? 'There is no witness.'
      : `Witness: ${witness.ackedSecondsAgo >= NEVER_SECONDS ? 'NOT heard' : `heard ${ago(witness.ackedSecondsAgo)} ago`}${witness.seat.isVoting ? '' : ', WITHOUT a vote'}.`
  return html`${table(['node', 'room', 'state', ...paths.map((path) => `path ${path}`), 'DRBD', 'API server', 'watchdog'], rows)}<p>${third}</p>`
}

function wayPart(losses: Losses): Html {
  const current = currentFences(losses)
  const [newest] = current
  if (!newest) return html`<p>No VM has been lost.</p>`
  const rows = losses.vms.map((vm) => ({
    cells: [
      vm.state === 'down' ? html`<b>${STATE_WORDS.down}</b>` : STATE_WORDS[vm.state],
      fullName(vm),
      durationText(vm.downSeconds),
      nodeText(vm),
    ],
    reason: vm.reason?.message,
  }))
  const more = Object.values(losses.counts).reduce((sum, count) => sum + count, 0) - rows.length
  return html`${current.map((summary) => html`<p>${fenceText(summary)}</p>`)}${
    rows.length === 0 ? html`` : vmTable(['now', 'VM', 'downtime', 'node'], rows)
  }${more > 0 ? html`<p>And ${more} more: roomfence explain ${newest.fence}</p>` : html``}`
}

function protectionPart({ protection }: AgentStatus): Html {
  if (!protection) return html``
  const rows = protection.vms
    .filter(({ state }) => state === 'unprotected' || state === 'unknown')
    .map((vm) => ({ cells: [PROTECTION_WORDS[vm.state], fullName(vm), vm.room], reason: forecastText(vm) }))
  return html`<p>${protectionText(protection)}</p>${rows.length === 0 ? html`` : vmTable(['state', 'VM', 'room'], rows)}`
}

function historyPart(fences: readonly Fence[], losses: Losses): Html {
  if (fences.length === 0) return html`<p>Nothing was ever fenced here.</p>`
  const rows = fences.slice(0, MAX_ROWS).map(({ name, createdAt, spec, status }) => {
    const summary = losses.fences.find(({ fence }) => fence === fenceId(spec.epoch))
    return [timeText(createdAt), name, spec.reason, `${status.phase}. ${summary ? countsText(summary) : ''}`]
  })
  return table(['when', 'fence', 'why', 'now'], rows)
}

/** @param time the time of day */
export function partsOf(watched: Watched, time: string): PageParts {
  const { status, fences, problem } = watched
  const verdict = verdictOf(watched)
  const losses = lossesSeen(watched)
  const old = problem === '' ? html`` : html`<p><b>This may be old:</b> ${problem}</p>`
  return {
    title: html`${verdict.answer}: roomfence`.text,
    answer: answerPart(verdict).text,
    rooms: roomsPart(status).text,
    evidence: evidencePart(status).text,
    way: html`${old}${wayPart(losses)}${protectionPart(status)}`.text,
    history: historyPart(fences, losses).text,
    foot: html`As ${status.node} sees it, epoch ${status.epoch ?? 'none'}, at ${time}. This page changes nothing: <code>roomfence status</code> says more.`
      .text,
  }
}

/** When the agent itself does not answer. */
export const unanswered = (reason: string): Pick<PageParts, 'title' | 'answer'> => ({
  title: '?: roomfence',
  answer:
    html`<div class="answer no"><p>May I go back to bed?</p><h1>Unknown</h1></div><p>${reason}</p><p>Open this page on another node. The data below is outdated.</p>`
      .text,
})
