/** Renders the overview as the parts of the status page, and an incident as those of a report. Pure. */
import type { Fence } from '../../../domain/failover/fence/fence.ts'
import { fullName } from '../../../domain/failover/fence/names.ts'
import type { Incident } from '../../../domain/failover/outcome/losses.ts'
import type { Outage } from '../../../domain/failover/outcome/outages.ts'
import type { Advice } from '../../../lib/problem.ts'
import { outageEffects, outageTable, outageText, outageTitle } from '../../../report/conditions/outage-lines.ts'
import { currentIncidents, type Overview } from '../../../report/conditions/overview.ts'
import type { Site, SiteVm } from '../../../report/conditions/site.ts'
import {
  countsText,
  downtimeText,
  drillResultText,
  incidentTitle,
  proofText,
  PROTECTION_WORDS,
  stallsText,
  timeText,
} from '../../../report/conditions/vm-lines.ts'
import { badge, type Html, html, type Look, table, VM_LOOKS } from './elements.ts'
import { sitePicture } from './site-picture.ts'
import { timeline } from './timeline.ts'

/** HTML by element id. Unchanged parts are not sent again. */
export type PageParts = Readonly<Record<'title' | 'source' | 'answer' | 'site' | 'incident' | 'later' | 'vms' | 'history', string>>

const MAX_LIVE_BARS = 200
const MAX_LARGE_WORD = 7
const QUESTION = 'May I go back to bed?'

const ANSWERS: Readonly<Record<Overview['answer'], readonly [tone: Look[0], word: string]>> = {
  ok: ['good', 'Yes'],
  wait: ['warn', 'Not yet'],
  act: ['bad', 'No'],
  unknown: ['idle', 'Unknown'],
}

const answerOf = ({ answer, exposure }: Overview): readonly [Look[0], string] =>
  exposure === undefined ? ANSWERS[answer] : ['warn', 'Running, but not protected']

const PROTECTION_LOOKS: Readonly<Record<NonNullable<SiteVm['protection']>, Look>> = {
  protected: ['good', '✓', PROTECTION_WORDS.protected],
  unprotected: ['warn', '✕', PROTECTION_WORDS.unprotected],
  unknown: ['idle', '?', PROTECTION_WORDS.unknown],
  off: ['idle', '○', PROTECTION_WORDS.off],
}

/** Prevents line breaks inside names, and inside options such as `--by`. */
const wordsOf = (text: string): readonly Html[] => text.split(' ').map((word) => html`<span>${word}</span> `)

const stepList = (steps: readonly Advice[]): Html =>
  html`<ol class="steps">${steps.map(({ reason, next }) => html`<li>${reason}<p class="next"><code>${wordsOf(next)}</code></p></li>`)}</ol>`

const banner = (question: string, [tone, word]: readonly [Look[0], string], body: Html): Html =>
  html`<section class="card answer ${tone}"><div class="word${word.length > MAX_LARGE_WORD ? ' long' : ''}"><p>${question}</p><h1>${word}</h1></div><div class="said">${body}</div></section>`

function countList(counts: Partial<NonNullable<Site['counts']>> | undefined, states: readonly SiteVm['state'][]): Html {
  const item = (state: SiteVm['state']): Html => {
    const [tone, symbol, word] = VM_LOOKS[state]
    return html`<li class="${counts?.[state] ? tone : 'zero'}"><b>${counts?.[state] ?? '?'}</b>${symbol} ${word}</li>`
  }
  return html`<ul class="counts" aria-label="VMs">${states.map(item)}</ul>`
}

function answerPart(overview: Overview): Html {
  const { answer, summary, steps, site } = overview
  const todo = html`<div><h2>${answer === 'act' ? 'Do this now' : 'If that does not change'}</h2>${stepList(steps)}</div>`
  const counts = countList(site.counts, ['running', 'starting', 'frozen', 'paused', 'unknown', 'down'])
  return banner(QUESTION, answerOf(overview), html`<p class="lead">${summary.join(' ')}</p>${steps.length === 0 ? html`` : todo}${counts}`)
}

function vmsPart({ vms: all, counts }: Site): Html {
  if (!all) return html`<p>The VMs have not been read.</p>`
  const vms = all.map((vm): SiteVm => (vm.ifArmed ? { ...vm, protectionReason: '', ...vm.ifArmed } : vm))
  const heading = all.some(({ ifArmed }) => ifArmed) ? 'If armed, and its room were lost' : 'If its room were lost'
  const isExposed = ({ protection }: SiteVm): boolean => protection === 'unprotected' || protection === 'unknown'
  const rank = (vm: SiteVm): number => (vm.state === 'off' ? 3 : vm.state === 'running' ? (isExposed(vm) ? 1 : 2) : 0)
  const rows = vms
    .toSorted((a, b) => rank(a) - rank(b))
    .map((vm) => ({
      kinds: vm.state === 'running' ? (isExposed(vm) ? 'exposed' : '') : 'stopped',
      cells: [
        fullName(vm),
        badge(VM_LOOKS[vm.state]),
        vm.node,
        vm.protection ? badge(PROTECTION_LOOKS[vm.protection]) : '',
        vm.reason ?? vm.protectionReason ?? '',
      ],
    }))
  const more = Object.values(counts ?? {}).reduce((sum, count) => sum + count, 0) - vms.length
  return html`${table(['VM', 'State', 'Node', heading, 'Reason'], rows)}${more > 0 ? html`<p class="soft">And ${more} more.</p>` : html``}`
}

function outageRows(outage: Outage): Html {
  const { head, rows, more } = outageTable(outage)
  const list =
    rows.length === 0
      ? html``
      : table(
          head,
          rows.map((cells) => ({ cells, kinds: 'stopped exposed' })),
        )
  return html`${list}${more > 0 ? html`<p class="soft">And ${more} more.</p>` : html``}`
}

const outageCard = (outage: Outage): Html =>
  html`<section class="card"><div class="row"><h2>${outage.isOpen ? 'Incident' : 'Past incident'}</h2><span class="soft">${outage.id}</span></div><p>${outageText(outage)}</p><div class="scroll">${outageRows(outage)}</div></section>`

function historyPart({ incidents, outages = [] }: Overview): Html {
  const entries = [
    ...incidents.map((one) => ({
      ...one,
      texts: [
        incidentTitle(one),
        `${drillResultText(one)} ${countsText(one)}`.trim(),
        one.unfenced ? timeText(one.unfenced.at) : 'still fenced',
      ],
    })),
    ...outages.map((one) => {
      const end = one.isOpen ? 'not over' : timeText(new Date(Date.parse(one.startedAt) + 1_000 * one.seconds).toISOString())
      return { ...one, texts: [outageTitle(one), outageEffects(one), end] }
    }),
  ]
  const rows = entries
    .sort((a, b) => Date.parse(b.startedAt) - Date.parse(a.startedAt))
    .map(({ id, startedAt, texts }) => ({
      cells: [timeText(startedAt), ...texts, html`<a href="report/${encodeURIComponent(id)}" target="_blank">${id}</a>`],
    }))
  const list =
    rows.length === 0
      ? html`<p class="soft">There has been no incident.</p>`
      : table(['Start', 'Incident', 'VMs', 'End', 'Name'], rows, ['End'])
  return html`<section class="card"><h2>History</h2>${list}</section>`
}

/** @param source when the overview was made */
export function partsOf(overview: Overview, source: string): PageParts {
  const { node, site, later } = overview
  const { incidents, outages } = currentIncidents(overview)
  return {
    title: html`${answerOf(overview)[1]}: roomfence`.text,
    source: html`As ${node} sees it, ${source}. This page changes nothing.`.text,
    answer: answerPart(overview).text,
    site: sitePicture(overview).text,
    incident: html`${incidents.map((incident) => timeline(incident, MAX_LIVE_BARS))}${outages.map(outageCard)}`.text,
    later: later.length === 0 ? '' : html`<section class="card warn"><h2>This can wait until morning</h2>${stepList(later)}</section>`.text,
    vms: vmsPart(site).text,
    history: historyPart(overview).text,
  }
}

/** When there is no current overview. The old picture is removed, so that it cannot pass for the present. */
export const unanswered = (reason: string): Partial<PageParts> => ({
  title: 'Unknown: roomfence',
  answer: banner(
    QUESTION,
    ANSWERS.unknown,
    html`<p class="lead">${reason}</p><p>If this lasts, run <code>/var/lib/roomfence/roomfence status</code> on a node that is up.</p>`,
  ).text,
  site: '',
  later: '',
  vms: '',
})

function fenceRecords(fences: readonly Fence[]): Html {
  const rows = fences.map(({ name, spec, status }) => ({
    cells: [
      name,
      spec.reason,
      spec.evidence?.votes?.join(', ') ?? 'counted by another agent',
      status.nodes.map((node) => `${node.name}: ${node.proof || 'none'}`).join(', '),
      status.phase,
    ],
  }))
  return html`<section class="card"><h2>Fences</h2>${table(['Fence', 'Why', 'Votes', 'Proofs of the nodes', 'Phase'], rows, ['Votes', 'Proofs of the nodes'])}</section>`
}

function resultOf({ drill, counts }: Incident): readonly [Look[0], string] {
  if (drill) return drill.result === undefined ? ['warn', 'No result'] : [drill.result === 'PASSED' ? 'good' : 'bad', drill.result]
  if (counts.down > 0) return ['bad', 'VMs down']
  return counts.starting > 0 ? ['warn', 'Not over'] : ['good', 'Recovered']
}

const reportFrame = (
  id: string,
  title: string,
  overview: Overview,
  at: string,
): Pick<PageParts, 'title' | 'source' | 'site' | 'later'> => ({
  title: html`${id}: ${title}`.text,
  source:
    html`Report of ${id}${overview.cluster ? ` in cluster ${overview.cluster}` : ''}, made by ${overview.node} at ${timeText(at)}. All times are UTC.`
      .text,
  site: html`<p class="soft">The site at ${timeText(at)}</p>${sitePicture(overview)}`.text,
  later: '',
})

/** The report of an incident without a Fence. */
export const outageReportParts = (outage: Outage, overview: Overview, at: string): PageParts => ({
  ...reportFrame(outage.id, outageTitle(outage), overview, at),
  answer: banner(
    'Incident report',
    outage.isOpen ? ['bad', 'Not over'] : ['warn', 'Not fenced'],
    html`<p class="lead">${outageText(outage)}</p>`,
  ).text,
  incident: '',
  vms: outageRows(outage).text,
  history: '',
})

/** The report of one incident. Only its picture shows the present. @param at when it is made, in RFC 3339 */
export function reportParts(incident: Incident, fences: readonly Fence[], overview: Overview, at: string): PageParts {
  const { counts, vms, stalls, startedAt } = incident
  const lead = html`<p class="lead">${incidentTitle(incident)} at ${timeText(startedAt)}. ${drillResultText(incident)} ${countsText(incident)} ${stallsText(stalls)}</p>`
  const time = (value: string | undefined): string => value?.slice(11, 19) ?? ''
  const times = ['Downtime', 'Last seen', 'Ordered', 'Running', 'Ready', 'Proof']
  const rows = vms.map((vm) => ({
    kinds: vm.state === 'running' ? '' : 'stopped exposed',
    cells: [
      fullName(vm),
      badge(VM_LOOKS[vm.state]),
      vm.newNode === undefined ? vm.node : `${vm.node} → ${vm.newNode}`,
      downtimeText(vm),
      ...[vm.lastSeenAt, vm.orderedAt, vm.runningAt, vm.readyAt].map(time),
      proofText(vm),
    ],
  }))
  return {
    ...reportFrame(incident.id, incidentTitle(incident), overview, at),
    answer: banner(
      incident.drill ? 'Drill report' : 'Incident report',
      resultOf(incident),
      html`${lead}${countList(counts, ['running', 'starting', 'down', 'off'])}`,
    ).text,
    incident: timeline(incident, Infinity).text,
    vms: table(['VM', 'State', 'Node', ...times], rows, times).text,
    history: fenceRecords(fences).text,
  }
}
