import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { counted, volume } from '../../../test/support/known.ts'
import { at, lostFence } from '../../../test/support/lost-vms.ts'
import { storageEntry } from '../../../test/support/storage-entry.ts'
import { agentOf, drillOf, type Manifest, type SiteOptions, type VmOptions, vmOf, ZONE } from '../../../test/support/vm-site.ts'
import { watched } from '../../../test/support/watched.ts'
import { forecastRoom, surveyOf } from '../../app/agent/queries/drill.ts'
import { showOverview, showProtection } from '../../app/agent/report/loss-gauges.ts'
import { drillExitCode, drillText } from '../../app/cli/drill.ts'
import { lossesOf } from '../../domain/failover/outcome/losses.ts'
import { protectionOf } from '../../domain/failover/outcome/protection.ts'
import { vmOutcomes } from '../../domain/failover/outcome/vm-outcome.ts'
import { createMetrics } from '../../lib/observe/metrics.ts'
import { type AgentFacts, roomLosses, vmProtection } from '../conditions/agent-facts.ts'
import { problem } from './problems.ts'
import { clusterProblems } from './survey.ts'

/** What `status` says of room b and of its VMs, and the exit code of `drill`. */
async function answers(site: readonly Manifest[], options?: SiteOptions) {
  const agent = agentOf(site, options)
  const survey = await surveyOf(agent, agent.known.state)
  const forecast = await forecastRoom('b', survey, agent)
  const problems = { b: clusterProblems('b', new Set(['b1', 'b2']), survey, forecast) }
  const known = { ...agent.known, count: counted({ problems, protection: protectionOf(new Map([['b', forecast.vms]]), '') }) }
  const { vms = [], rooms = [] } = vmProtection(known) ?? {}
  const drill = await drillOf(site, options)
  expect(drill.vms.map((vm) => ({ ...vm, room: 'b' }))).toEqual(vms)
  expect(rooms[0]?.counts.protected).toBe(vms.filter(({ state }) => state === 'protected').length)
  return {
    room: roomLosses(known)[1]?.verdict,
    vms: Object.fromEntries(vms.map(({ name, state }) => [name, state])),
    exitCode: drillExitCode(drill),
  }
}

const otherScheduler = { launcher: { schedulerName: 'linstor-scheduler' } }

const suspended = (known: AgentFacts): AgentFacts => {
  const { durable } = known.state
  return {
    ...known,
    state: { ...known.state, durable: { ...durable, membership: durable.membership && { ...durable.membership, fencingPausedBy: 'ada' } } },
  }
}

test('a VM that fits on no node does not fit under another scheduler either', async () => {
  expect(await answers(vmOf('db', { ...otherScheduler, memory: '200Gi' }))).toEqual({ room: 'no', vms: { db: 'unprotected' }, exitCode: 1 })
})

test('what another scheduler leaves open is unknown, unless the site says that it keeps the rules', async () => {
  const site = vmOf('db', otherScheduler)
  expect(await answers(site)).toEqual({ room: 'unknown', vms: { db: 'unknown' }, exitCode: 0 })
  const failover = { compatibleSchedulers: ['linstor-scheduler'] }
  expect(await answers(site, { failover })).toEqual({ room: 'yes', vms: { db: 'protected' }, exitCode: 0 })
})

test('a room or a VM that is only unknown has no series for an alert', async () => {
  const metrics = createMetrics()
  const unknown = { namespace: 'vms', name: 'db', node: 'b1', state: 'unknown' } as const
  const protection = protectionOf(new Map([['b', [unknown]]]), '')
  const count = counted({ problems: { b: [problem('VmsUnknown', ['vms/db'], 1, 'it uses another scheduler', 'b')] }, protection })
  showOverview(metrics, watched({ shell: { count } }).overview, undefined)
  showProtection(metrics, protection)
  const series = (await metrics.registry.metrics()).match(/^roomfence_(?:room_survivable|vm_unprotected)\{.*/gm)
  expect(series).toEqual([expect.stringMatching(/room="a".* 1$/)])
})

test('a VM that stays off spoils nothing, even without a replica or a node', async () => {
  const off = vmOf('batch', { vm: { runStrategy: 'Once' }, memory: '200Gi' })
  const written = [storageEntry('', { resource: 'batch', isPrimary: true })]
  const known = (facts: AgentFacts): AgentFacts => ({ ...facts, reported: (node) => (node === 'b1' ? written : []) })
  expect(await answers([...off, ...vmOf('db')], { onlyInRoomB: ['batch'], known })).toEqual({
    room: 'yes',
    vms: { batch: 'off', db: 'protected' },
    exitCode: 0,
  })
})

const TRAITS = {
  plain: [{}, 'protected'],
  pinned: [{ template: { nodeSelector: { [ZONE]: 'b' } } }, 'unprotected'],
  stale: [{}, 'unprotected'],
  receiver: [{ vm: { runStrategy: 'WaitAsReceiver' } }, 'unprotected'],
  scheduled: [otherScheduler, 'unknown'],
  once: [{ vm: { runStrategy: 'Once' } }, 'off'],
} as const satisfies Record<string, readonly [VmOptions, string]>

test('a room is as good as its worst VM, and only an obstacle of the whole room spreads to other VMs', async () => {
  const traits = fc.subarray(Object.keys(TRAITS) as (keyof typeof TRAITS)[], { minLength: 1 })
  await fc.assert(
    fc.asyncProperty(traits, fc.boolean(), async (names, isSuspended) => {
      const site = names.flatMap((name) => vmOf(name, TRAITS[name][0]))
      const { room, vms, exitCode } = await answers(site, { onlyInRoomB: ['stale'], ...(isSuspended && { known: suspended }) })
      const states = names.map((name) => (isSuspended && name !== 'once' ? 'unprotected' : TRAITS[name][1]))
      const isLost = isSuspended || states.includes('unprotected')
      expect(names.map((name) => vms[name])).toEqual(states)
      expect([room, exitCode]).toEqual([isLost ? 'no' : states.includes('unknown') ? 'unknown' : 'yes', Number(isLost)])
    }),
    { numRuns: 40 },
  )
})

test("a VM that waited for its room's return does not count for the expected downtime", async () => {
  const outcome = (newNode: string, second: number) => ({ state: 'running', newNode, runningAt: at(second) }) as const
  const fence = lostFence([
    { state: 'running', outcome: outcome('a1', 25) },
    { name: 'pinned', state: 'running', outcome: outcome('b1', 237) },
  ])
  const losses = lossesOf([{ fence, outcomes: vmOutcomes({ fence, nowMs: Date.parse(at(300)) }) }])
  expect((await drillOf(vmOf('db'), { known: (known) => ({ ...known, losses }) })).measured?.toSeconds).toBe(25)
})

test('the downtime after a drill includes the wait for the proof, and a faster loss is named as such', async () => {
  const after = async (consented: readonly string[]) => {
    const lost = lostFence([{ state: 'running', outcome: { state: 'running', newNode: 'a1', runningAt: at(2) } }])
    const fence = { ...lost, spec: { ...lost.spec, consented } }
    const losses = lossesOf([{ fence, outcomes: vmOutcomes({ fence, nowMs: Date.parse(at(300)) }) }])
    // Without freeze mode, the restart waits for a watchdog.
    const volumes = [{ ...volume, resource: 'db', hasFreezeMode: false }]
    return drillOf(vmOf('db'), { known: (known) => ({ ...known, losses, storage: { ...known.storage, volumes } }) })
  }
  const drilled = await after(['b1', 'b2'])
  expect(drilled.startSeconds).toBeGreaterThan(drilled.fenceSeconds)
  expect(drilled.measured?.fromSeconds).toBe(Number(drilled.startSeconds) + 2)
  expect(drillText(drilled, false)).not.toContain('faster')
  expect(drillText(await after([]), false)).toContain('after 2 to 2 s, because that failover was faster than this forecast.')
})
