/** `kubectl roomfence ui` in a browser, while the room of its agent loses power. The agents are real, and `kubectl exec` is a script. */
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, inject, onTestFinished, test, vi } from 'vitest'
import { createControls, expectedVms } from '../../../src/testbed/demo/run/controls.ts'
import { createEndings } from '../../../src/testbed/demo/run/endings.ts'
import { allWrite, B, loseRoom, nodesIn, safeToUnfence } from '../../../src/testbed/demo/run/outcomes.ts'
import { startProgress } from '../../../src/testbed/demo/run/progress.ts'
import { KUBECONFIG, setUp } from '../../../src/testbed/demo/run/setup.ts'
import { openBrowser } from '../../support/browser.ts'

const { program, compileCache } = inject('bundle')
const SOON = { timeout: 120_000, interval: 500 }
const AGENT = { 'app.kubernetes.io/name': 'roomfence', 'app.kubernetes.io/component': 'agent' }

/** A pod has the name of its node. As with a real one, the connection to a node without power stays open and silent. */
function writeWorkstation(directory: string): string {
  const write = (folder: string, name: string, script: string): void => {
    mkdirSync(join(directory, folder), { recursive: true })
    writeFileSync(join(directory, folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
  }
  write('workstation', 'roomfence', `exec ${process.execPath} ${program} "$@"`)
  write('pod', 'roomfence', `command=$1; shift; exec ${process.execPath} ${program} "$command" --config ${directory}/$POD.yaml "$@"`)
  write(
    'workstation',
    'kubectl',
    `case $* in *can-i*) echo yes; exit ;; esac
until [ "$1" = -- ]; do POD=$1; shift; done; shift
unset ROOMFENCE_NODE
POD=$POD PATH=${directory}/pod:$PATH exec "$@"`,
  )
  return join(directory, 'workstation')
}

/** Starts a site, and opens its page through the plugin, which begins with the agent of `node`. */
async function openSite(node: string, storage: { readonly resyncMs?: number } = {}) {
  process.env['NODE_COMPILE_CACHE'] = compileCache
  const directory = mkdtempSync('/tmp/rf-')
  const endings = createEndings()
  onTestFinished(async () => {
    await endings.run()
    rmSync(directory, { recursive: true, force: true })
  })
  const site = { nodesARoom: 2, vmCount: 4, hasWitness: true, hasWatchdog: true, watchdogSeconds: 10, freeze: true, isIPv6: false }
  const run = { directory, rejoinAfterMs: 4_000, timeFactor: 2, broken: undefined, program: [process.execPath, program], print: () => {} }
  const demo = await setUp({ ...site, ...run, ...storage }, endings)
  const progress = startProgress(demo, { log: () => {}, story: () => {} })
  endings.add(async () => progress.stop())
  const controls = createControls(demo, progress)
  await allWrite(controls, expectedVms(controls), SOON.timeout)
  for (const name of demo.rooms.nodes.keys()) {
    demo.store.create('pods', {
      metadata: { name, namespace: 'roomfence', labels: AGENT },
      spec: { nodeName: name, tolerations: [{ operator: 'Exists' }], containers: [{ name: 'agent', image: 'roomfence' }] },
    })
  }

  const PATH = `${writeWorkstation(directory)}:${process.env['PATH']}`
  const env = { ...process.env, PATH, KUBECONFIG: join(directory, KUBECONFIG), ROOMFENCE_NODE: node, ROOMFENCE_UI_PORT: '0' }
  const ui = spawn(join(import.meta.dirname, '../../../deploy/kubectl-roomfence'), ['ui'], { env, stdio: ['pipe', 'pipe', 'inherit'] })
  endings.add(async () => void ui.stdin.end())
  let printed = ''
  ui.stdout.on('data', (chunk: Buffer) => (printed += chunk.toString()))
  const link = await vi.waitUntil(() => /^http\S+/m.exec(printed)?.[0], SOON)
  vi.stubEnv('TZ', 'Asia/Kolkata')
  onTestFinished(() => void vi.unstubAllEnvs())
  const browser = await openBrowser()
  endings.add(browser.close)
  const page = await browser.open(link, 1_280, 800)
  const shows = async (id: string, pattern: RegExp) =>
    vi.waitFor(async () => expect(await page.evaluate(`document.getElementById('${id}')?.innerText`)).toMatch(pattern), SOON)
  const keep = async (name: string): Promise<void> => {
    if (process.env['SCREENSHOTS']) writeFileSync(join(process.env['SCREENSHOTS'], `${name}.png`), await page.screenshot(1_600))
  }
  return { controls, page, shows, keep }
}

test('the page keeps answering, says that it has moved, and links the report', async () => {
  const { controls, page, shows, keep } = await openSite('b1')
  await shows('source', /As b1 sees it, .* UTC \(.*:\d\d local\)/)
  await shows('cluster', /\w/)
  await shows('spare', /room-a\s+room-b\s+✓ [\d.]+ GiB spare/)
  await keep('before-the-loss')

  await loseRoom(controls, B)
  await shows('notice', /The agent on b1 was lost at .* This page has moved to a\d\./)
  await shows('answer', /room-b is fenced/)
  await shows('history', /fence-\d+/)
  await keep('moved-to-another-agent')

  await page.navigate((await page.evaluate(`document.querySelector('#history a').href`)) as string)
  await shows('answer', /Incident report[^]*room-b was lost/)
  const isClipped = `[...document.querySelectorAll('.word, h1')].some((one) => one.scrollWidth > one.clientWidth)`
  expect(await page.evaluate(isClipped), 'the heading is clipped').toBe(false)
})

test('the page follows a slow resync', async () => {
  const { controls, page, shows, keep } = await openSite('a1', { resyncMs: 600_000 })
  const nodes = nodesIn(controls, B)
  // Until the VMs have written in room A, the returning replicas would be the sources, and the stand-in opens no target of a resync.
  await loseRoom(controls, B)
  await controls.powerOn(B)
  await safeToUnfence(controls, nodes)
  controls.unfence(nodes)
  await shows('resync', /resyncs?, with [\d.]+ GiB left\. At the present rate, .* in about \d+ min[^]*vms\/vm-\d+\s.* MiB\/s/)
  const progressOf = async () => page.evaluate(`document.querySelector('#resync tbody').innerText`)
  const earlier = await progressOf()
  await vi.waitFor(async () => expect(await progressOf()).not.toBe(earlier), SOON)
  await keep('slow-resync')
})
