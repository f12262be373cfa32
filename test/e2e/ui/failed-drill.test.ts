import { mkdtempSync, rmSync } from 'node:fs'
import { expect, inject, onTestFinished, test } from 'vitest'
import { at, textAt } from '../../../src/lib/kubernetes/reading.ts'
import { createControls, expectedVms, runCommand } from '../../../src/testbed/demo/run/controls.ts'
import { createEndings } from '../../../src/testbed/demo/run/endings.ts'
import { allWrite, B, nodesIn, untilReturned, vmsOn } from '../../../src/testbed/demo/run/outcomes.ts'
import { startProgress } from '../../../src/testbed/demo/run/progress.ts'
import { setUp } from '../../../src/testbed/demo/run/setup.ts'
import { DEMO_NAMESPACE } from '../../../src/testbed/stand-ins/cluster/fixtures.ts'

const { program, compileCache } = inject('bundle')
const SITE = { nodesARoom: 2, vmCount: 4, hasWitness: true, hasWatchdog: true, watchdogSeconds: 5, freeze: true, layout: 'pairs' } as const

test('a real drill in which a VM finds no node ends with FAILED, and the room returns', async () => {
  process.env['NODE_COMPILE_CACHE'] = compileCache
  const directory = mkdtempSync('/tmp/rf-')
  const endings = createEndings()
  onTestFinished(async () => {
    await endings.run()
    rmSync(directory, { recursive: true, force: true })
  })
  const options = { directory, isIPv6: false, rejoinAfterMs: 4_000, timeFactor: 2, broken: undefined, print: () => {} }
  const demo = await setUp({ ...SITE, ...options, program: [process.execPath, program] }, endings)
  const { store } = demo
  const progress = startProgress(demo, { log: () => {}, story: () => {} })
  endings.add(async () => progress.stop())
  const controls = createControls(demo, progress)
  await allWrite(controls, expectedVms(controls), 90_000)
  const inB = vmsOn(controls, new Set(nodesIn(controls, B)))
  const { name } = demo.vms.find((vm) => inB.has(vm.name)) ?? expect.fail('no VM runs in room B')
  await expect.poll(async () => (await runCommand(demo, 'a1', ['drill', B])).exitCode, { timeout: 90_000, interval: 2_000 }).toBe(0)

  // The forecast would refuse the drill, so the template changes only when the instance stops.
  const stop = store.onChange(({ plural, type, object }) => {
    if (plural !== 'virtualmachineinstances' || object.metadata.name !== name) return
    if (type !== 'DELETED' && textAt(object, 'status', 'phase') === 'Running') return
    stop()
    const vm = structuredClone(store.get('virtualmachines', DEMO_NAMESPACE, name))
    Object.assign(at(vm, 'spec', 'template', 'spec') as object, { nodeSelector: { rack: 'none' } })
    store.update('virtualmachines', vm)
  })
  const { lines, exitCode } = await runCommand(demo, 'a1', ['drill', B, '--for-real', '--by', 'ada'], `${B}\nyes\n`)
  const text = lines.join('\n')
  expect([exitCode, lines.at(-1)], text).toEqual([1, `FAILED: not running: ${DEMO_NAMESPACE}/${name}`])
  expect(text).toMatch(new RegExp(`^${DEMO_NAMESPACE}/${name} +DOWN`, 'm'))
  await untilReturned(controls, nodesIn(controls, B))
  const report = await runCommand(demo, 'a2', ['explain', '--html'])
  expect(report.lines.join()).toMatch(/<h1>FAILED<.*a drill by ada.*not running: /)
})
