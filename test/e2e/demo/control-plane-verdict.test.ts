/** The verdict on the control plane only informs. The demo's API server runs outside both rooms, so a fence can still be executed. */
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, inject, onTestFinished, test, vi } from 'vitest'
import type { AgentStatus } from '../../../src/app/agent/queries/status.ts'
import { createControls, expectedVms, runCommand } from '../../../src/testbed/demo/run/controls.ts'
import { createEndings } from '../../../src/testbed/demo/run/endings.ts'
import { makeGenesis } from '../../../src/testbed/demo/run/first-membership.ts'
import { allWrite, B, loseRoom } from '../../../src/testbed/demo/run/outcomes.ts'
import { startProgress } from '../../../src/testbed/demo/run/progress.ts'
import { KUBECONFIG, setUp } from '../../../src/testbed/demo/run/setup.ts'
import { updates } from '../../../src/testbed/demo/run/updates.ts'

const { program, compileCache } = inject('bundle')
const SOON = { timeout: 90_000, interval: 2_000 }
const SITE = { nodesARoom: 2, vmCount: 4, hasWitness: true, hasWatchdog: true, freeze: true, layout: 'pairs', isIPv6: false } as const

test('a control plane in one room prevents no init, upgrade, reboot or fence', { tags: 'extended' }, async () => {
  process.env['NODE_COMPILE_CACHE'] = compileCache
  const directory = mkdtempSync('/tmp/rf-')
  const endings = createEndings()
  onTestFinished(async () => {
    await endings.run()
    rmSync(directory, { recursive: true, force: true })
  })
  const run = { directory, program: [process.execPath, program], print: () => {} }
  const demo = await setUp(
    { ...SITE, ...run, controlPlane: B, hasVersionBefore: true, rejoinAfterMs: 4_000, timeFactor: 2, broken: undefined },
    endings,
  )
  const progress = startProgress(demo, { log: () => {}, story: () => {} })
  endings.add(async () => progress.stop())
  const controls = createControls(demo, progress)
  await allWrite(controls, expectedVms(controls), SOON.timeout)
  const expectVerdict = async (): Promise<void> =>
    vi.waitFor(async () => {
      const { roomLosses } = JSON.parse((await runCommand(demo, 'a1', ['status', '-o', 'json'])).lines.join('')) as AgentStatus
      const loss = roomLosses.find(({ room }) => room === B)
      expect([loss?.verdict, loss?.obstacles[0]?.code]).toEqual(['no', 'ControlPlaneLost'])
    }, SOON)

  await expectVerdict()
  await updates['update-and-back']?.run(controls)
  // The chart runs init again after each upgrade.
  const printed: string[] = []
  const print = (line: string): void => void printed.push(line)
  await makeGenesis({ directory, kubeconfig: join(directory, KUBECONFIG), namespace: 'roomfence', witness: undefined, agents: [], print })
  expect(printed.join()).toContain('exists already')

  await expectVerdict()
  expect(await runCommand(demo, 'a1', ['check-reboot', 'b1', '--wait', '30'])).toMatchObject({ exitCode: 0 })
  await loseRoom(controls, B)
  expect([controls.wrongs, [...controls.fenced()].sort()]).toEqual([[], ['b1', 'b2']])
})
