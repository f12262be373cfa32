/** A viewer's kubectl plugin derives its exit code from the published text. A released plugin must still get the right one. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import { StatusConfigMap } from '../../../src/app/agent/report/published-status.ts'
import { lossesOf } from '../../../src/domain/failover/outcome/losses.ts'
import type { AgentFacts } from '../../../src/report/conditions/agent-facts.ts'
import { checkAll } from '../../../src/report/conditions/catalogue.ts'
import { problem } from '../../../src/report/room-loss/problems.ts'
import { testEnv } from '../../support/env.ts'
import { counted, healthy, statusIn } from '../../support/known.ts'
import { fencing, first } from '../../support/protocol-states.ts'
import { releasedPath, releases } from './releases.ts'

const PLUGIN = 'deploy/kubectl-roomfence'

/** Publishes the status of this agent into a folder with a kubectl that prints its keys, and denies `exec`. */
async function publish(known: AgentFacts): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'roomfence-viewer-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const kubectl = `#!/bin/sh
case $* in *can-i*) echo no; exit 1 ;; esac
cat ${folder}/"$(printf %s "$*" | sed 's/.*{.data.//' | tr -d '\\\\}')"
`
  writeFileSync(join(folder, 'kubectl'), kubectl, { mode: 0o755 })
  const patchMerge = async (_path: string, { data }: { readonly data: Readonly<Record<string, string>> }) => {
    for (const [key, text] of Object.entries(data)) writeFileSync(join(folder, key), text)
  }
  const client = { get: async () => ({}), patchMerge } as never
  const env = testEnv({ client, configuration: { cluster: { namespace: 'roomfence' } }, isoTime: () => new Date().toISOString() })
  const { overview, conditions } = statusIn(known.state, known.nowMs, known)
  const count = known.count && { ...known.count, epoch: 0 }
  new StatusConfigMap(env).publish(() => ({ overview, conditions, checks: checkAll(known), losses: lossesOf([]), count }))
  await setImmediate()
  return folder
}

const against = (found: Parameters<typeof counted>[0] & object): AgentFacts => ({ ...healthy().known, count: counted(found) })

function inDryRun(): AgentFacts {
  const { known } = healthy()
  return { ...known, state: { ...known.state, brakes: { ...known.state.brakes, isDryRun: true } } }
}

const released = releases.map((release) => [release, releasedPath(release, PLUGIN)] as const).filter(([, file]) => existsSync(file))

describe.each([...released, ['this version', join(import.meta.dirname, '../../..', PLUGIN)] as const])('the plugin of %s', (_, plugin) => {
  test.each<[site: string, known: AgentFacts, check: number, drillOfA: number, drillOfB: number]>([
    ['a healthy site with lines that are not checked', healthy().known, 0, 0, 0],
    ['a VM that would stay down', against({ problems: { b: [problem('VmsStayDown', ['shop/db'], 1, 'no replica', 'b')] } }), 1, 0, 1],
    ['a VM whose restart is unknown', against({ problems: { b: [problem('VmsUnknown', ['shop/db'], 1, 'no volume', 'b')] } }), 0, 0, 0],
    ['a dry run that would be protected if armed', inDryRun(), 1, 1, 1],
    ['a fenced room', healthy(fencing(first, 'b1', 'b2')).known, 1, 1, 0],
  ])('exits as before for %s', async (_site, known, ...expected) => {
    const env = { PATH: `${await publish(known)}:${process.env['PATH']}` }
    const exitCodes = ['check', 'drill a', 'drill b', 'drill c', 'status', 'status -o json', 'explain'].map(
      (command) => spawnSync('sh', [plugin, ...command.split(' ')], { env }).status,
    )
    expect(exitCodes).toEqual([...expected, 2, 0, 0, 0])
  })
})

test('a released plugin is recorded', () => expect(released).not.toEqual([]))
