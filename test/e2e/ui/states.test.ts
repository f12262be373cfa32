/**
 * Drives the demo through the states that an operator meets. In each, every agent's `status`, `check`, page and metrics must agree with the
 * independent observer, which knows only what the VMs wrote. `SCREENSHOTS=DIR` keeps pictures of the page, and `UPDATE_DOCS=1`
 * rewrites those of the manual.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, inject, onTestFinished, test, vi } from 'vitest'
import { parse } from 'yaml'
import type { AgentStatus } from '../../../src/app/agent/queries/status.ts'
import { readAgent } from '../../../src/app/agent/requests/client.ts'
import { statusText } from '../../../src/app/cli/status.ts'
import { fullName } from '../../../src/domain/failover/fence/names.ts'
import type { Incident } from '../../../src/domain/failover/outcome/losses.ts'
import type { CheckResult } from '../../../src/report/check.ts'
import type { Overview } from '../../../src/report/conditions/overview.ts'
import { type Controls, createControls, expectedVms, runCommand } from '../../../src/testbed/demo/run/controls.ts'
import { createEndings } from '../../../src/testbed/demo/run/endings.ts'
import {
  A,
  allWrite,
  B,
  bringBack,
  loseRoom,
  nodesIn,
  safeToUnfence,
  untilReturned,
  vmsOn,
} from '../../../src/testbed/demo/run/outcomes.ts'
import { startProgress } from '../../../src/testbed/demo/run/progress.ts'
import { type Demo, KUBECONFIG, setUp } from '../../../src/testbed/demo/run/setup.ts'
import { tableOf } from '../../../src/testbed/stand-ins/apiserver/tables.ts'
import { DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'
import { type Browser, openBrowser, type Page } from '../../support/browser.ts'
import { withoutAgent } from '../../support/metrics-page.ts'
import { scrape, type Scraping } from './scrape.ts'
import { statPanels, tableRows, timelineRows } from './stat-panels.ts'
import { linkOf } from './watch-page.ts'

const { program, compileCache } = inject('bundle')
const SOON = { timeout: 90_000, interval: 1_000 }
const WORDS = { ok: 'Yes', wait: 'Not yet', act: 'No', unknown: 'Unknown' } as const
const screenshots = process.env['SCREENSHOTS']
const directory = mkdtempSync('/tmp/rf-')
const endings = createEndings()
let demo: Demo
let controls: Controls
let scraping: Scraping
let browser: Browser
let page: Page
/** By node, the address of its page. */
const addresses = new Map<string, string>()
/** Shows those pages one after the other. */
let otherPage: Page
/** The name of the first incident. Other changes of the membership take epochs too, so its number varies. */
let firstLoss = ''

beforeAll(async () => {
  process.env['NODE_COMPILE_CACHE'] = compileCache
  const run = [process.execPath, program]
  const site = {
    nodesARoom: 2,
    vmCount: 8,
    hasWitness: true,
    hasWatchdog: true,
    watchdogSeconds: 5,
    freeze: true,
    layout: 'pairs',
  } as const
  demo = await setUp(
    { ...site, directory, isIPv6: false, rejoinAfterMs: 4_000, timeFactor: 2, broken: undefined, program: run, print: () => {} },
    endings,
  )
  const progress = startProgress(demo, { log: () => {}, story: () => {} })
  endings.add(async () => progress.stop())
  controls = createControls(demo, progress)
  scraping = await scrape(directory, [...demo.rooms.nodes.keys()])
  endings.add(scraping.end)
  browser = await openBrowser()
  endings.add(browser.close)
  const { link, end } = await linkOf(run, directory)
  endings.add(async () => end())
  page = await browser.open(link, 1_280, 800)
  otherPage = await browser.open('about:blank', 1_280, 800)
  await allWrite(controls, expectedVms(controls), 90_000)
  addresses.set('a1', new URL('/', link).href)
  for (const node of ['a2', 'b1', 'b2']) {
    const other = await linkOf(run, directory, node)
    endings.add(async () => other.end())
    await expectPage(other.link, ({ source }) => expect(source).toContain(node))
    addresses.set(node, new URL('/', other.link).href)
  }
})
afterAll(async () => {
  await endings.run()
  rmSync(directory, { recursive: true, force: true })
})

async function surfacesOf(node: string) {
  const { stateDirectory, observe } = parse(readFileSync(join(directory, `${node}.yaml`), 'utf8'))
  return {
    status: (await readAgent(stateDirectory, '/status')) as AgentStatus,
    checks: (await readAgent(stateDirectory, '/check')) as readonly CheckResult[],
    metrics: withoutAgent(await (await fetch(`http://${observe.host}:${observe.port}/metrics`)).text()),
  }
}

const READ_PAGE = `document.querySelector('h1') && {
  word: document.querySelector('h1').textContent,
  source: document.getElementById('source').textContent,
  lead: document.querySelector('.lead').textContent,
  rows: [...document.querySelectorAll('#vms tbody tr')].map((row) => [...row.cells].map((cell) => cell.textContent)),
}`

interface Shown {
  readonly word: string
  readonly source: string
  readonly lead: string
  readonly rows: readonly (readonly string[])[]
}

/** The page is closed afterwards, because an open one asks its agent every second. */
async function expectPage(address: string, check: (shown: Shown) => void): Promise<void> {
  await otherPage.navigate(address)
  await vi.waitFor(async () => check((await otherPage.evaluate(READ_PAGE)) as Shown), { ...SOON, interval: 250 })
  await otherPage.navigate('about:blank')
}

/** At both widths and in both schemes, nothing is wider than the screen. */
async function expectLayout(shown: Page, name: string): Promise<void> {
  for (const width of [390, 1_280])
    for (const scheme of ['dark', 'light'] as const) {
      await shown.emulate({ width, scheme })
      expect(await shown.evaluate('document.documentElement.scrollWidth'), `${name} at ${width}`).toBeLessThanOrEqual(width)
      if (screenshots) writeFileSync(join(screenshots, `${name}-${width}-${scheme}.png`), await shown.screenshot(3_000))
    }
}

async function savePicture(name: string, width: number, height: number): Promise<void> {
  if (process.env['UPDATE_DOCS'] !== '1') return
  await page.emulate({ width, scheme: 'light' })
  writeFileSync(new URL(`../../../docs/images/${name}.png`, import.meta.url), await page.screenshot(height))
}

interface Expected {
  readonly answer: Overview['answer']
  readonly firstLine: RegExp
  readonly verdicts: readonly string[]
  /** The checks that fail. */
  readonly failing: readonly string[]
  /** The default is all. */
  readonly nodes?: readonly string[]
  readonly panels: Readonly<Record<string, readonly unknown[]>>
  /** The right edge of the dashboard's timeline, for the nodes that are not green. */
  readonly timeline?: Readonly<Record<string, string>>
  /** The VMs that have not returned. */
  readonly down?: readonly string[]
  /** Without a majority no agent coordinates, so none exports the fences or counts the VMs' protection. */
  readonly hasCoordinator?: false
}

const rowsOf = async (title: string) => (await tableRows(scraping.instant, title)).filter((row) => row['Cluster'] === 'demo')

async function expectTablesAndTimeline({ nodes = ['a1'], timeline = {}, down = [], hasCoordinator }: Expected): Promise<void> {
  const { losses, protection } = (await surfacesOf(nodes[0] ?? '')).status
  const cells = async (title: string, ...columns: readonly string[]) =>
    (await rowsOf(title)).map((row) => columns.map((column) => row[column]).join(' ')).sort()
  expect(await cells('VMs that have not returned', 'VM')).toEqual(down.map((name) => `${DEMO_NAMESPACE}/${name}`))
  expect(await cells('Fences', 'Fence', 'VMs restarted', 'VMs down')).toEqual(
    hasCoordinator === false ? [] : losses.fences.map(({ fence, counts }) => `${fence} ${counts.running} ${counts.down}`).sort(),
  )
  const unprotected = protection?.vms.filter(({ state }) => state === 'unprotected') ?? []
  if (hasCoordinator !== false) expect(await cells('VMs that would stay down', 'VM')).toEqual(unprotected.map(fullName).sort())
  const rows = await timelineRows(scraping.query, 'Nodes')
  for (const node of demo.rooms.nodes.keys())
    expect(rows[`demo room-${node[0]} ${node}`]?.at(-1), node).toBe(timeline[node] ?? 'votes (green)')
}

async function expectEverywhere(name: string, expected: Expected): Promise<void> {
  const { answer, firstLine, verdicts, failing, nodes, panels } = expected
  const banner = answer === 'ok' && verdicts.includes('no') ? 'Running, but not protected' : WORDS[answer]
  const isVm = (writer: string): boolean => demo.vms.some((vm) => vm.name === writer)
  await vi.waitFor(async () => {
    for (const node of nodes ?? demo.rooms.nodes.keys()) {
      const { status, checks, metrics } = await surfacesOf(node)
      const { overview } = status
      const text = statusText(status, false)
      const running = overview.site.vms?.filter(({ state }) => state === 'running').map((vm) => vm.name) ?? []
      if (screenshots) writeFileSync(join(screenshots, `${name}-${node}.txt`), text)
      expect(running.filter(isVm).sort(), text).toEqual([...controls.writing()].filter(isVm).sort())
      expect([overview.answer, overview.roomLosses.map(({ verdict }) => verdict)], text).toEqual([answer, verdicts])
      expect(text.split('\n')[0]).toMatch(firstLine)
      expect(text).not.toMatch(/\b(?:epoch|permit|proof|prove)[sd]?\b/)
      expect(
        checks.filter(({ outcome }) => outcome === 'fail').map(({ id }) => id),
        text,
      ).toEqual(failing)
      expect(metrics).toContain(`roomfence_vms{state="running"} ${running.length}\n`)
      expect(metrics.match(/(?<=^roomfence_room_survivable\S+ )\d/gm) ?? []).toEqual(
        verdicts.flatMap((one) => ({ yes: ['1'], no: ['0'] })[one] ?? []),
      )
    }
    expect(await page.evaluate('document.querySelector("h1").textContent')).toBe(banner)
    expect(await statPanels(scraping.instant)).toMatchObject(panels)
    await expectTablesAndTimeline(expected)
  }, SOON)
  for (const node of nodes ?? demo.rooms.nodes.keys())
    await expectPage(addresses.get(node) ?? '', ({ word, source, lead, rows }) => {
      const running = rows.flatMap(([vm = '', state = '']) => (state.endsWith('running') ? vm.replace(`${DEMO_NAMESPACE}/`, '') : []))
      expect([word, source]).toEqual([banner, expect.stringContaining(`As ${node} sees it`)])
      expect(`NOW: ${lead}`).toMatch(firstLine)
      expect(running.filter(isVm).sort(), `the page of ${node}`).toEqual([...controls.writing()].filter(isVm).sort())
    })
  await expectLayout(page, name)
  expect(controls.wrongs).toEqual([])
}

/** The column Down of the table that `kubectl get fences` prints. */
function downColumn(): readonly unknown[] {
  const { columnDefinitions, rows } = tableOf(demo.store.resource('fences') ?? expect.fail('no CRD'), {
    items: demo.store.list('fences'),
  }) as {
    readonly columnDefinitions: readonly { readonly name: string }[]
    readonly rows: readonly { readonly cells: readonly unknown[] }[]
  }
  return rows.map(({ cells }) => cells[columnDefinitions.findIndex(({ name }) => name === 'Down')])
}

const rooms = (a: string, b: string) => [`demo room-a: ${a}`, `demo room-b: ${b}`]
const NONE_STOPPED = { 'VMs not running': ['demo: 0 (green)'] }
const SOME_STOPPED = { 'VMs not running': [expect.stringMatching(/^demo: [1-9]\d* \(red\)$/)] }
const HEALTHY: Expected = {
  answer: 'ok',
  firstLine: /^NOW: All rooms run\. VMs: \d+ running/,
  verdicts: ['yes', 'yes'],
  failing: [],
  panels: { Rooms: rooms('runs (green)', 'runs (green)'), 'May it be lost now?': rooms('yes (green)', 'yes (green)'), ...NONE_STOPPED },
}
const B_FENCED = { b1: 'fenced (red)', b2: 'fenced (red)' }
const B_SILENT = { b1: 'SILENT (orange)', b2: 'SILENT (orange)' }
const FAILED_OVER: Expected = {
  timeline: B_FENCED,
  answer: 'ok',
  firstLine: /^NOW: room-b is fenced\. VMs: \d+ running/,
  verdicts: ['no', 'yes'],
  failing: ['RoomNotSurvivable'],
  panels: { Rooms: rooms('runs (green)', 'FENCED (red)'), 'May it be lost now?': ['demo room-a: no (orange)'], ...NONE_STOPPED },
}
const inA = (): readonly string[] => nodesIn(controls, A)
const PINNED = 'erp-database-production-frankfurt-01'

test('every surface shows a healthy site', async () => {
  await expectEverywhere('healthy', { ...HEALTHY, firstLine: /Nothing to do\.$/ })
})

test('a normal failover calls no operator, and mentions no epoch, permit or proof', async () => {
  const texts = new Set<string>()
  const read = async (): Promise<unknown> => texts.add(statusText((await surfacesOf('a2')).status, false))
  const timer = setInterval(() => void read().catch(() => {}), 2_000)
  await loseRoom(controls, B).finally(() => clearInterval(timer))
  await expectEverywhere('failover', { ...FAILED_OVER, nodes: inA() })
  firstLoss = (await surfacesOf('a1')).status.overview.incidents[0]?.id ?? ''
  if (screenshots) writeFileSync(join(screenshots, 'during-failover.txt'), [...texts].join('\n'))
  expect([...texts].join()).toContain('Nothing to do.')
  expect([...texts].join()).not.toMatch(/OPERATOR IS NEEDED|epoch|permit|proof|proves|confirm-dead|[^-]room room-/)
  await savePicture('page-yes', 1_280, 890)
  await controls.powerOn(B)
  await bringBack(controls, B)
  await expectEverywhere('after-failover', HEALTHY)
})

test('a real drill ends with every VM of the room, and with PASSED', async () => {
  const lost = demo.vms.filter(({ name }) => vmsOn(controls, new Set(inA())).has(name))
  const { lines, exitCode } = await runCommand(demo, 'b2', ['drill', A, '--for-real', '--by', 'ada'], `${A}\nyes\n`)
  const text = lines.join('\n')
  if (screenshots) writeFileSync(join(screenshots, 'drill.txt'), text)
  expect([exitCode, lines.at(-1)], text).toEqual([0, expect.stringMatching(/^PASSED/)])
  expect(/first restart ordered about \d+ s[^]*By the times of (\S+), VMs run again after \d+ to \d+ s/.exec(text)?.[1], text).toBe(
    firstLoss,
  )
  for (const { name } of lost) expect(text).toMatch(new RegExp(`^vms/${name} +(?:runs +\\d+ s|off)`, 'm'))
  await untilReturned(controls, inA())
  await expectEverywhere('after-drill', HEALTHY)
  for (const node of demo.rooms.nodes.keys())
    expect((await surfacesOf(node)).status.overview.incidents[0]?.vms.length, node).toBe(lost.length)
})

test('every surface shows a node in maintenance', async () => {
  await controls.command('a1', ['maintenance', '--node', 'b2'], 'yes\n')
  await expectEverywhere('maintenance', {
    ...HEALTHY,
    nodes: ['a1', 'a2', 'b1'],
    timeline: { b2: 'in maintenance (blue)' },
    firstLine: /^NOW: b2 is in maintenance\./,
    verdicts: ['no', 'yes'],
    failing: ['RoomNotSurvivable'],
    panels: { Rooms: rooms('runs (green)', 'runs in part (yellow)'), ...NONE_STOPPED },
  })
  expect((await surfacesOf('b2')).status.overview.answer).toBe('unknown')
  await controls.command('a1', ['end-maintenance', '--node', 'b2'])
  await untilReturned(controls, ['b2'])
  await expectEverywhere('after-maintenance', HEALTHY)
})

test('every surface shows a silent room while fencing is suspended, and then the loss of the witness', async () => {
  await controls.command('a1', ['suspend'])
  await controls.powerOff(B)
  await expectEverywhere('silent', {
    nodes: inA(),
    answer: 'act',
    firstLine: /^NOW: room-b has been silent for \d+ s and is not fenced\. VMs: .*\d+ frozen, 0 running/,
    verdicts: ['no', 'no'],
    failing: ['PeerSilent', 'RoomNotSurvivable'],
    timeline: B_SILENT,
    panels: { Rooms: rooms('runs (green)', 'SILENT (red)'), ...SOME_STOPPED },
  })
  await demo.stopWitness()
  await expectEverywhere('witness-lost', {
    nodes: inA(),
    answer: 'act',
    firstLine: /^NOW: room-a is paused.* room-b has been silent .* The witness does not answer\. VMs: .*\d+ paused, 0 running/,
    verdicts: ['unknown', 'unknown'],
    failing: ['NoPermit', 'PeerSilent', 'WitnessUnavailable'],
    timeline: { a1: 'PAUSED (red)', a2: 'PAUSED (red)', ...B_SILENT },
    hasCoordinator: false,
    panels: {
      Rooms: rooms('PAUSED (red)', 'SILENT (red)'),
      'May it be lost now?': rooms('unknown (gray)', 'unknown (gray)'),
      ...SOME_STOPPED,
    },
  })
})

test('after fencing is resumed, the incident has the whole stall of the surviving VMs', async () => {
  await demo.startWitness()
  await controls.until('a permit', () => (controls.progress.statuses().get('a1')?.permitRemainingSeconds ?? 0) > 0, 30_000)
  await controls.command('a1', ['resume'])
  await expectEverywhere('resumed', { ...FAILED_OVER, nodes: inA() })
  for (const node of inA()) {
    const { status, metrics } = await surfacesOf(node)
    const [incident] = status.overview.incidents
    expect(Math.max(...(metrics.match(/(?<=^roomfence_vm_stall_seconds\S+ )\S+/gm) ?? []).map(Number)), node).toBeGreaterThan(15)
    expect(Math.max(...(incident?.stalls.map(({ seconds }) => seconds) ?? [])), node).toBeGreaterThan(15)
  }
  const marks = /suspended fencing[^]*last sign of life[^]*resumed fencing[^]*fence-\d+: b1, b2 fenced/
  await expect.poll(async () => page.evaluate('document.querySelector(".events").textContent'), SOON).toMatch(marks)
  for (const words of [[], ['--published', '--kubeconfig', join(directory, KUBECONFIG)]])
    await expect.poll(async () => (await runCommand(demo, 'a2', ['explain', '--html', ...words])).lines.join(), SOON).toMatch(marks)
  await controls.powerOn(B)
  // This is the room's second loss within minutes, so an un-fence without --force would wait for the flapping back-off.
  const nodes = nodesIn(controls, B)
  await safeToUnfence(controls, nodes)
  await controls.command('a1', ['unfence', '--node', nodes.join(), '--force'], 'yes\n')
  await untilReturned(controls, nodes)
})

test('every surface shows a room that is short of capacity', async () => {
  const spec = { nodeSelector: { 'topology.kubernetes.io/zone': B }, domain: { devices: {}, memory: { guest: '128Mi' } } }
  demo.store.create('virtualmachines', {
    metadata: { name: PINNED, namespace: DEMO_NAMESPACE },
    spec: { runStrategy: 'Always', template: { spec } },
  })
  await expectEverywhere('short', {
    ...HEALTHY,
    verdicts: ['yes', 'no'],
    failing: ['RoomNotSurvivable'],
    panels: { 'May it be lost now?': rooms('yes (green)', 'no (orange)'), 'VMs not protected': [expect.stringMatching(/\(orange\)$/)] },
  })
  await expect
    .poll(async () => rowsOf('VMs that would stay down'), SOON)
    .toEqual([{ Cluster: 'demo', VM: `${DEMO_NAMESPACE}/${PINNED}`, Room: B, Reason: 'NoPlace' }])
})

test('every surface shows a VM that stays down', async () => {
  await loseRoom(controls, B)
  await expectEverywhere('down', {
    nodes: inA(),
    answer: 'act',
    firstLine: /^NOW: room-b is fenced\. VMs: 1 DOWN, \d+ running/,
    verdicts: ['no', 'yes'],
    failing: ['VmDown', 'RoomNotSurvivable'],
    timeline: B_FENCED,
    down: [PINNED],
    panels: { 'VMs not running': ['demo: 1 (red)'] },
  })
  await savePicture('page-no', 390, 1_500)
  await expect.poll(downColumn, SOON).toContain(1)
  await page.evaluate('document.getElementById("kind").value = "stopped"; document.getElementById("search").value = "erp down"; filter()')
  expect(
    await page.evaluate('[...document.querySelectorAll("#vms tbody tr:not([hidden])")].map((row) => row.cells[0].textContent)'),
  ).toEqual([`${DEMO_NAMESPACE}/${PINNED}`])
})

test('the dashboard keeps two clusters apart', async () => {
  const panels = await statPanels(scraping.instant, '.*')
  const ofDemo = [...rooms('runs (green)', 'FENCED (red)'), 'demo: 1 (red)']
  expect([...(panels['Rooms'] ?? []), ...(panels['VMs not running'] ?? [])].sort()).toEqual(
    [...ofDemo, ...ofDemo.map((value) => value.replace('demo', 'twin'))].sort(),
  )
})

test("the dashboard's tables name the VM that is down, and its fence", async () => {
  const down = await rowsOf('VMs that have not returned')
  expect(down).toMatchObject([{ VM: `${DEMO_NAMESPACE}/${PINNED}`, State: 'down', Reason: 'Unschedulable' }])
  const fences = await rowsOf('Fences')
  expect(fences.filter((row) => row['VMs down'] === 1)).toMatchObject([{ Fence: down[0]?.['Fence'], 'Room or nodes': B, Cause: 'loss' }])
  expect(fences.filter((row) => row['Fence'] === firstLoss)).toMatchObject([{ 'VMs down': 0, 'Un-fenced': expect.any(Number) }])
})

test("the dashboard's timeline has each node's states in order, also for two clusters", async () => {
  const rows = await timelineRows(scraping.query, 'Nodes')
  const [votes, fenced, silent, maintenance] = ['votes (green)', 'fenced (red)', 'SILENT (orange)', 'in maintenance (blue)']
  const paused = 'PAUSED (red)'
  // A scrape can miss the seconds without a vote, the silence before a prompt fence, and the fence that outlasts a maintenance.
  const lasting = (name: string) =>
    rows[name]
      ?.filter((state) => ![silent, paused, 'no vote yet (yellow)'].includes(state))
      .filter((state, index, all) => state !== all[index - 1])
      .filter((state, index, all) => state !== fenced || all[index - 1] !== maintenance)
  expect(lasting('demo room-a a2')).toEqual([votes, maintenance, votes])
  expect(rows['demo room-a a2']).toContain(paused)
  expect(lasting('demo room-b b1')).toEqual([votes, fenced, votes, fenced, votes, fenced])
  expect(lasting('demo room-b b2')).toEqual([votes, fenced, votes, maintenance, votes, fenced, votes, fenced])
  expect([rows['demo room-b b1']?.includes(silent), rows['demo room-a a2']?.includes(silent)]).toEqual([true, false])
  expect(rows['twin room-b b1']?.at(-1)).toBe(fenced)
})

test('a viewer gets the same incidents as an operator, the report and the page', async () => {
  const published = ['--published', '--kubeconfig', join(directory, KUBECONFIG)]
  const vmsOf = async (...words: readonly string[]) => {
    const { vms } = JSON.parse((await runCommand(demo, 'a2', ['explain', '-o', 'json', ...words])).lines.join('')).incident as Incident
    return vms.map(({ name, state, newNode, runningAt }) => ({ name, state, newNode, runningAt }))
  }
  for (const name of [[], [firstLoss]])
    await vi.waitFor(async () => expect(await vmsOf(...name, ...published)).toEqual(await vmsOf(...name)), SOON)
  expect((await runCommand(demo, 'a2', ['explain', firstLoss, '--html', ...published])).lines.join()).toContain('<h1>Recovered</h1>')
  const { link, end } = await linkOf(demo.options.program, directory, 'a1', published)
  onTestFinished(end)
  await expectPage(link, ({ word, source }) => expect([word, source]).toEqual(['No', expect.stringContaining('published at')]))
})

test('explain exits with 1 for a Fence that does not exist', async () => {
  expect((await runCommand(demo, 'a2', ['explain', 'fence-999'])).exitCode).toBe(1)
})

test('the report of the newest incident is one file that loads nothing, and its policy allows its style', async () => {
  const file = join(screenshots ?? directory, 'report.html')
  writeFileSync(file, (await runCommand(demo, 'a2', ['explain', '--html'])).lines.join('\n'))
  const report = await browser.open(`file://${file}`, 1_280, 800)
  await expect.poll(async () => report.evaluate('document.querySelector("h1")?.textContent'), SOON).toBe('VMs down')
  expect(await report.evaluate('performance.getEntriesByType("resource").length')).toBe(0)
  expect(await report.evaluate('getComputedStyle(document.querySelector("main")).display')).toBe('grid')
  await expectLayout(report, 'report')
  await report.emulate({ width: 720, scheme: 'dark', media: 'print' })
  expect(await report.evaluate('getComputedStyle(document.querySelector(".card")).backgroundColor')).toBe('rgb(255, 255, 255)')
  if (screenshots) writeFileSync(join(screenshots, 'report-print.png'), await report.screenshot(3_000))
})
