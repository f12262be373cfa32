import { expect, test } from 'vitest'
import { healthy } from '../../../test/support/known.ts'
import { at, inventoryOf, lostFence } from '../../../test/support/lost-vms.ts'
import { fencing, first } from '../../../test/support/protocol-states.ts'
import { watched } from '../../../test/support/watched.ts'
import type { VmRecord } from '../../domain/failover/fence/fence.ts'
import { lossesOf } from '../../domain/failover/outcome/losses.ts'
import { vmOutcomes } from '../../domain/failover/outcome/vm-outcome.ts'
import { replyTo } from '../agent/requests/judge-request.ts'
import { drillFailures, drillProgress, drillResultLines, inDrill, progressText } from './real-drill.ts'

const planned = {
  nodes: ['b1', 'b2'],
  vms: ['db', 'web'].map((name) => ({ namespace: 'shop', name, node: 'b1', state: 'protected' }) as const),
}
const returned = { state: 'running', outcome: { state: 'running', runningAt: at(14) } } as const

function progressOf(records: readonly Partial<VmRecord>[], nodes: Readonly<Record<string, string>> = {}) {
  const fence = lostFence(records)
  const losses = lossesOf([{ fence, outcomes: vmOutcomes({ fence, nowMs: Date.parse(at(30)) }) }])
  return drillProgress(planned, watched({ membership: fencing(first, 'b1', 'b2'), shell: { losses, inventory: inventoryOf(nodes) } }))
}

function resultOf(records: readonly Partial<VmRecord>[], nodes: Readonly<Record<string, string>>): string {
  const progress = progressOf(records, nodes)
  return drillResultLines(progress.incident, drillFailures(planned, progress)).join('\n')
}

test('a drill passes if every VM runs again, and lists their downtime', () => {
  expect(resultOf([returned, { ...returned, name: 'web' }], { db: 'a1', web: 'a2' })).toMatch(
    /shop\/db +runs +14 s[^]*shop\/web[^]*\nPASSED/,
  )
})

test('a drill fails if a VM stays down, is in no record and does not run, or is still starting', () => {
  expect(resultOf([returned, { name: 'web', state: 'failed' }], { db: 'a1' })).toMatch(/FAILED: not running: shop\/web$/)
  expect(resultOf([returned], { db: 'a1' })).toMatch(/FAILED: not running: shop\/web$/)
  expect(resultOf([returned, { name: 'web', state: 'ordered' }], { db: 'a1' })).toMatch(/FAILED: .*did not end in time/)
})

test('a drill counts its VMs only once the fences list all of them', () => {
  const textOf = (...names: readonly string[]) =>
    progressText({ ...planned, room: 'b' }, progressOf(names.map((name) => ({ name, state: 'ordered' }))))
  expect([textOf('db'), textOf('db', 'web')]).toEqual(['b is stopping.', '0 of 2 VMs run again, 2 starting.'])
})

test('a drill asks for the end of its maintenance only if it is interrupted', () => {
  const { state, nowMs } = healthy().known
  const request = { kind: 'maintenance', rooms: ['b'], nodes: [], isOn: true, by: 'ada' }
  const reply = replyTo(state, request, nowMs, () => undefined)
  expect(inDrill(JSON.stringify(reply), 'b')).toContain('elsewhere. The drill then returns them. If you interrupt it: roomfence end-')
})
