/** Every state in which a failover can leave a VM, on every surface: the page, `status`, the exit code of `check`, and the alerts. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { showLosses } from '../../../src/app/agent/report/loss-gauges.ts'
import { statusText } from '../../../src/app/cli/status.ts'
import type { VmRecord } from '../../../src/domain/failover/fence/fence.ts'
import { lossesOf } from '../../../src/domain/failover/outcome/losses.ts'
import { vmOutcomes } from '../../../src/domain/failover/outcome/vm-outcome.ts'
import { createMetrics } from '../../../src/lib/observe/metrics.ts'
import { exitCodeOf } from '../../../src/report/check.ts'
import { checkAll } from '../../../src/report/conditions/catalogue.ts'
import { healthy } from '../../support/known.ts'
import { at, instanceOf, liveOf, lostFence, vmOf } from '../../support/lost-vms.ts'
import { fencing, first } from '../../support/protocol-states.ts'
import { watched } from '../../support/watched.ts'

const old = instanceOf({ nodeName: 'b1' }, 'old')
const oldFailed = instanceOf({ nodeName: 'b1', phase: 'Failed' }, 'old')
const having = (type: string, status: string, reason: string, phase = 'Scheduling') =>
  instanceOf({ phase, conditions: [{ type, status, reason }] })
const lone = { kind: 'VirtualMachineInstance', state: 'failed', reason: 'nothing starts it' } as const

type Row = readonly [title: string, record: Partial<VmRecord>, objects: readonly { kind: string }[], state: string, reason: string]

/** All are judged one minute after the loss, before any VM is late. */
const rows: readonly Row[] = [
  ['restarted', { state: 'running' }, [vmOf(), instanceOf()], 'runs', ''],
  ['moved by another controller', { state: 'moved' }, [vmOf(), instanceOf()], 'runs', ''],
  ['failed, and repaired since', { state: 'failed' }, [vmOf(), instanceOf()], 'runs', ''],
  ['paused by its user', { state: 'running' }, [vmOf(), having('Paused', 'True', 'PausedByUser', 'Running')], 'runs', ''],
  ['waiting for its proof', { state: 'waiting', reason: 'no proof yet' }, [vmOf(), old], 'starting', 'no proof yet'],
  ['being scheduled', { state: 'ordered' }, [vmOf(), instanceOf({ phase: 'Scheduling' })], 'starting', 'is Scheduling'],
  ['cleared, without a new instance', { state: 'cleared', reason: 'pod deleted' }, [vmOf()], 'starting', 'pod deleted'],
  ['failed', { state: 'failed', reason: 'its new instance failed' }, [vmOf('Manual'), oldFailed], 'DOWN', 'its new instance failed'],
  ['blocked by the data gate', { state: 'held', reason: 'no replica' }, [vmOf(), old], 'DOWN', 'no replica'],
  ['unschedulable', { state: 'ordered' }, [vmOf(), having('PodScheduled', 'False', 'Unschedulable')], 'DOWN', 'Unschedulable'],
  ['refused by a quota', { state: 'ordered' }, [vmOf(), having('Synchronized', 'False', 'FailedCreate')], 'DOWN', 'FailedCreate'],
  ['without its image', { state: 'ordered' }, [vmOf('Always', { printableStatus: 'ErrImagePull' })], 'DOWN', 'ErrImagePull'],
  [
    'paused for an I/O error',
    { state: 'running' },
    [vmOf(), having('Paused', 'True', 'PausedIOError', 'Running')],
    'DOWN',
    'PausedIOError',
  ],
  ['an instance without a VM', lone, [oldFailed], 'DOWN', 'nothing starts it'],
  ['an instance without a VM, deleted since', lone, [], 'off', 'was deleted'],
  ['runStrategy Once', { state: 'stopped', reason: 'runStrategy Once' }, [vmOf('Once'), oldFailed], 'off', 'runStrategy Once'],
  ['opted out', { state: 'skipped', reason: 'opted out' }, [vmOf(), old], 'off', 'opted out'],
  ['failed, and halted since', { state: 'failed' }, [vmOf('Halted')], 'off', 'Halted'],
  ['failed, and stopped since', { state: 'failed' }, [vmOf('Manual')], 'off', 'was stopped'],
  ['failed, and deleted since', { state: 'failed' }, [], 'off', 'was deleted'],
]

function surfacesOf([, record, objects]: Row) {
  const fence = lostFence([record])
  const losses = lossesOf([{ fence, outcomes: vmOutcomes({ fence, live: liveOf(...objects), nowMs: Date.parse(at(60)) }) }])
  const silentMs = { b1: 60_000, b2: 60_000 }
  return {
    losses,
    seen: watched({
      membership: fencing(first, 'b1', 'b2'),
      silentMs,
      shell: { losses, inventory: { ...liveOf(...objects), resources: new Map(), drbdResources: new Set() } },
    }),
  }
}

test.each(rows)('%s', (...row) => {
  const [, , , state, reason] = row
  const { losses, seen } = surfacesOf(row)
  expect(seen.overview.answer).toBe({ DOWN: 'act', starting: 'wait' }[state] ?? 'ok')
  const lines = statusText(seen, true).split('\n')
  expect(lines[0]).toMatch(/^NOW: b is fenced\./)
  expect(lines).toContainEqual(expect.stringMatching(new RegExp(`^shop/db +${state} .*${reason}`)))
  expect(lines.some((line) => line.startsWith('AN OPERATOR IS NEEDED'))).toBe(state === 'DOWN')
  expect(exitCodeOf(checkAll({ ...healthy().known, losses }))).toBe(state === 'DOWN' ? 1 : 0)
})

test('the critical alert names exactly the VMs that are down', async (context) => {
  const tests = []
  for (const row of rows) {
    const metrics = createMetrics()
    showLosses(metrics, surfacesOf(row).losses)
    const lines = (await metrics.registry.getSingleMetricAsString('roomfence_vm_down_since_timestamp_seconds')).split('\n')
    const samples = lines.filter((line) => line.startsWith('roomfence_')).map((line) => line.split(' '))
    const expr = 'count by (vm) (ALERTS{alertname="RoomfenceVmDown", alertstate="firing", severity="critical"})'
    tests.push({
      name: row[0],
      interval: '1m',
      input_series: samples.map(([series, value]) => ({ series, values: `${value}x2` })),
      promql_expr_test: [{ expr, eval_time: '1m', exp_samples: row[3] === 'DOWN' ? [{ labels: '{vm="shop/db"}', value: 1 }] : [] }],
    })
  }
  const folder = mkdtempSync(join(tmpdir(), 'final-states-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const rules = fileURLToPath(new URL('../../../deploy/alerts/roomfence.rules.yaml', import.meta.url))
  writeFileSync(join(folder, 'cases.json'), JSON.stringify({ rule_files: [rules], tests }))
  const run = spawnSync(process.env['PROMTOOL'] || 'promtool', ['test', 'rules', join(folder, 'cases.json')], { encoding: 'utf8' })
  context.skip(
    run.error !== undefined && process.env['PROMTOOL'] === undefined,
    'no promtool: apt-get install prometheus, or PROMTOOL=FILE',
  )
  expect(run.status, run.stdout + run.stderr).toBe(0)
})
