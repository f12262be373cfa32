import { expect, test } from 'vitest'
import { counted } from '../../../../test/support/known.ts'
import { at, inventoryOf, lostFence } from '../../../../test/support/lost-vms.ts'
import { fencing, first } from '../../../../test/support/protocol-states.ts'
import { watched } from '../../../../test/support/watched.ts'
import { lossesOf } from '../../../domain/failover/outcome/losses.ts'
import { vmOutcomes } from '../../../domain/failover/outcome/vm-outcome.ts'
import { problem } from '../../../report/room-loss/problems.ts'
import { documentOf } from './document.ts'
import { partsOf, reportParts } from './parts.ts'
import { publishedSource } from './sources.ts'

const plain = (part: string): string =>
  part
    .replaceAll(/<[^>]+>/g, ' ')
    .replaceAll(/\s+/g, ' ')
    .trim()

const MARKUP = '<img src=x>"'
const fence = lostFence([
  { name: 'db', state: 'running', at: at(10), outcome: { state: 'running', newNode: 'a2', runningAt: at(14), readyAt: at(20) } },
  { name: MARKUP, state: 'held', reason: MARKUP },
])
const started = { ...fence, status: { ...fence.status, startedAt: at(7) } }
const losses = lossesOf([{ fence: started, outcomes: vmOutcomes({ fence: started, nowMs: Date.parse(at(60)) }) }])
const { overview } = watched({
  membership: fencing(first, 'b1', 'b2'),
  silentMs: { b1: 9_000, b2: 9_000 },
  shell: { losses, inventory: inventoryOf({ db: 'a2', [MARKUP]: 'b1' }) },
})

test('the picture and the table give every state in words', () => {
  const { title, site, vms } = partsOf(overview, '')
  expect(title).toBe('No: roomfence')
  expect(plain(site)).toMatch(/^a ● running a1 ● running no VMs a2 ● running ● db .* witness .* b ✕ fenced b1 ✕ fenced ✕ &lt;img/)
  expect(plain(vms)).toContain('shop/db ● running a2 ✕ NOT protected no other room runs')
})

test("a VM's bar is divided into detection, proof, restart and readiness", () => {
  const { incident } = partsOf(overview, '')
  expect(incident).toContain('aria-label="detection 7.0 s, proof 3.0 s, restart 4.0 s, readiness 6.0 s"')
  expect(incident).toContain('aria-label="detection 7.0 s, down 53.0 s"')
})

test("the timeline marks the fence and the operator's actions", () => {
  const incidents = overview.incidents.map((one) => ({
    ...one,
    fences: one.fences.map((summary) => ({ ...summary, confirmed: { at: at(13), by: 'ada' } })),
    unfenced: { at: at(19), by: 'bob' },
  }))
  const part = partsOf({ ...overview, incidents }, '').incident
  expect(part.match(/(?<=<text class="mark"[^>]*>)[^<]+/g)).toEqual(['fence', 'confirmed', 'un-fence'])
  expect(plain(part)).toMatch(/01:24:07 fence-1: b1, b2 fenced .* 01:24:13 ada confirmed that the nodes are off 01:24:19 un-fenced by bob$/)
})

test('the page and the report mark a suspension and its end, as the Fence records them', () => {
  const actions = [
    { kind: 'suspend', epoch: 1, by: MARKUP, at: at(-86_400) },
    { kind: 'resume', epoch: 2, by: 'bob', at: at(6) },
  ] as const
  const report = { down: 1, earlyVms: [], stalls: [], actions }
  const recorded = { ...started, spec: { ...started.spec, epoch: 3 }, status: { ...started.status, report } }
  const { incidents } = lossesOf([{ fence: recorded, outcomes: vmOutcomes({ fence: recorded, nowMs: Date.parse(at(60)) }) }])
  const file = incidents.map((incident) => documentOf(reportParts(incident, [recorded], overview, at(60)))).join()
  for (const part of [partsOf({ ...overview, incidents }, '').incident, file]) {
    expect(part.match(/(?<=<text class="mark"[^>]*>)[^<]+/g)).toEqual(['suspend', 'resume, fence'])
    expect(plain(part)).toMatch(
      /2026-12-21 01:24:00 &lt;img\S* \S+ suspended fencing 01:24:00 last sign of life 01:24:06 bob resumed fencing 01:24:07 fence-3/,
    )
  }
})

test('names and messages from the cluster stay text, on the page and in the report', () => {
  const report = overview.incidents.map((incident) => documentOf(reportParts(incident, [fence], overview, at(60)))).join()
  for (const text of [report, Object.values(partsOf(overview, '')).join()]) {
    expect(text).toContain('&lt;img src=x&gt;&quot;')
    expect(text).not.toMatch(/<img| style=/)
  }
  expect(report).toContain(`content="default-src 'none';`)
})

test('counts that are unknown are not shown as zero', () => {
  expect(plain(partsOf(watched({ shell: { inventory: undefined } }).overview, '').answer)).toMatch(/Unknown .*\? ● running .*\? ✕ down$/)
})

test('with many VMs on a node, tiles have no names, and the table has every VM', () => {
  const inventory = inventoryOf(Object.fromEntries(Array.from({ length: 1_000 }, (_, index) => [`vm-${index}`, 'a1'])))
  const { site, vms } = partsOf(watched({ shell: { inventory } }).overview, '')
  expect(plain(site)).not.toContain('vm-')
  expect(vms.match(/<tr class/g)).toHaveLength(1_000)
})

test('a viewer gets the page from the published status, unless that is outdated', async () => {
  const publishedAgo = async (seconds: number) => {
    const data = { 'status.json': JSON.stringify({ overview }), publishedAt: String(Date.now() / 1_000 - seconds) }
    return publishedSource({ client: { get: async () => ({ data }) } as never, namespace: 'roomfence' }).read()
  }
  expect(partsOf((await publishedAgo(30)).overview, '').site).toBe(partsOf(overview, '').site)
  await expect(publishedAgo(300)).rejects.toThrow('no coordinator has published')
})

test.each([
  [{ result: 'PASSED', failures: [] }, /answer good.*<h1>PASSED</],
  [{ result: 'FAILED', failures: ['no VM would restart'] }, /answer bad.*<h1>FAILED<.*no VM would restart/],
  [{ failures: [] }, /answer warn.*<h1>No result</],
] as const)('the report of a drill with %j has its result, operator, cluster and proofs', (result, heading) => {
  const returned = lostFence([{ state: 'running', proof: 'storage' }])
  const drilled = { ...returned, status: { ...returned.status, drill: { kind: 'consent', by: 'ada', ...result } as const } }
  const { incidents } = lossesOf([{ fence: drilled, outcomes: vmOutcomes({ fence: drilled, nowMs: Date.parse(at(60)) }) }])
  const [parts] = incidents.map((incident) => reportParts(incident, [drilled], { ...overview, cluster: 'clinic' }, at(60)))
  expect(parts?.answer).toMatch(heading)
  expect(plain(`${parts?.source} ${parts?.answer} ${parts?.vms}`)).toMatch(/in cluster clinic.* Drill report .* a drill by ada .* storage$/)
})

test('the banner is green only while either room could be lost', () => {
  expect(partsOf(watched().overview, '').answer).toMatch(/answer good.*<h1>Yes</)
  const suspended = watched({ membership: { ...first, fencingPausedBy: 'ada' } }).overview
  expect(partsOf(suspended, '').answer).toMatch(/answer warn.*<h1>Running, but not protected<.*suspended by ada/)
  const count = counted({ problems: { b: [problem('NoOtherReplica', ['db'])] } })
  expect(partsOf(watched({ shell: { count } }).overview, '').answer).toMatch(/answer warn.*not protected<.*room b may not be lost now/)
  const conditions = [{ id: 'MustStayOff', severity: 'warn', reason: 'b1 must stay off', next: '' }]
  expect(partsOf(watched({ shell: { conditions } }).overview, '').answer).toMatch(/answer warn.*not protected<.*b1 must stay off/)
})

test('the picture shows a VM that has no node', () => {
  const vms = [{ namespace: 'shop', name: 'cad', node: '', state: 'down' }] as const
  expect(plain(partsOf({ ...overview, site: { ...overview.site, vms } }, '').site)).toMatch(/Without a node ✕ cad$/)
})
