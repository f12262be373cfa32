/** The demo in freeze mode, with the shipped pod for each agent. */
import { globSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { runDemo } from '../../../src/testbed/demo/demo.ts'
import { until } from '../../support/timing.ts'
import { isFrozen } from './cgroups.ts'
import { openPodLab, type PodLab } from './lab.ts'

let lab: PodLab
/** The demo removes its own folder while the last containers still write there. */
let directory: string
beforeEach(() => {
  lab = openPodLab()
  directory = mkdtempSync(join(tmpdir(), 'rf-'))
  vi.stubEnv('TMPDIR', directory)
})
afterEach(async () => {
  vi.unstubAllEnvs()
  await lab.close()
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
})

async function expectGoodEnd(scenario: string): Promise<void> {
  const program = [process.execPath, join(import.meta.dirname, 'demo-agent.main.ts'), lab.name]
  const prints = { log: () => undefined, story: () => undefined }
  const { wrongs, lines } = await runDemo({ scenario, small: true, watchdog: true, freeze: true, program }, prints)
  if (wrongs.length > 0) console.log(lines.join('\n'))
  expect(wrongs).toEqual([])
}

test('the VMs of a room that loses power write in the other room, and the room returns', { tags: 'extended' }, async () => {
  await expectGoodEnd('room-power')
})

test('the agents of an isolated room find and stop its workloads', async () => {
  const workloads = () => ['b1', 'b2'].flatMap((node) => globSync(join(lab.cgroupOf(node).folder, 'kubepods/*/*/workload')))
  // The demo ends well without that, too: its volumes freeze, and its kubelets end what was deleted.
  const stopped = until('a pod stands still', 60_000, () => workloads().some(isFrozen)).catch((error: unknown) => error)
  await expectGoodEnd('link-cut')
  expect(await stopped).toBe(true)
})
